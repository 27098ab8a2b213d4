// A continuous backup beside an operator's run. Recoveries take writes back, so its cuts fit no single history; but
// whatever it has been through, its last cut must equal the repaired cluster.

import { CaptureError } from '../../../ops/procedures/backup/capture/port.ts'
import { prefixRange } from '../../../server/base/store.ts'
import { dataKey, decodeVersioned } from '../../../server/shardkv/layout.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import type { Cluster } from '../cluster.ts'
import type { Site } from '../operator/site.ts'
import { Terminal } from '../operator/terminal.ts'
import { Violation } from '../world.ts'
import { BackupProcess } from './process.ts'

/** Returns the final check, for a settled cluster without clients. */
export function followThroughDisasters(site: Site): () => Promise<void> {
  const { cluster, time: tasks, world } = site
  const terminal = new Terminal(site)
  const latest = () => terminal.latest()
  const { place } = terminal
  const backup = new BackupProcess({ cluster, tasks, name: 'backup', place, latest })
  let isOver = false
  const follow = async (): Promise<void> => {
    while (!isOver) {
      const outcome = await backup.cut().then(() => 'cut', causeOf)
      world.count(`outcome: backup ${outcome}`)
      await backup.capture.follow(500)
    }
  }
  const following = follow()
  following.catch(() => undefined) // the check reports it
  return async () => {
    isOver = true
    await following
    const { contents } = await backup.cut()
    const saved = [...contents].flatMap(([key, { value, ttlMs }]) =>
      ttlMs === null ? `${key}=${value}` : [],
    )
    const stored = permanentKeys(cluster, (await latest())!)
    const wrong = [...saved, ...stored].find(one => saved.includes(one) !== stored.includes(one))
    if (wrong !== undefined) throw new Violation(`the backup and the cluster differ in ${wrong}`)
  }
}

function causeOf(error: unknown): string {
  if (!(error instanceof CaptureError)) throw error
  return error.message.includes('--allow-lost') ? 'refused over a lost shard' : 'gave up'
}

function permanentKeys(cluster: Cluster, { shards }: Config): readonly string[] {
  return shards.flatMap((gid, shard) => {
    const prefix = dataKey(shard, '')
    return [...cluster.leader(gid)!.store.range(prefixRange(prefix))].flatMap(([key, stored]) => {
      const { value, dueAt } = decodeVersioned(stored)
      return dueAt === 0
        ? `${key.slice(prefix.length)}=${Buffer.from(value).toString('latin1')}`
        : []
    })
  })
}
