// Two losses that generated incidents do not cause, or too rarely.

import { ByteWriter } from '../../../server/base/bytes.ts'
import { probe, writeEntry } from '../../../server/shardkv/restore/batch.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import type { Contents } from '../../lab/history/backups.ts'
import type { Random } from '../../support/random.ts'
import type { Scenario } from '../backup/scenario.ts'
import type { Cluster } from '../cluster.ts'
import { ailmentOf } from '../operator/health.ts'
import { Ledger } from '../operator/ledger.ts'
import { Recoveries } from '../operator/recoveries.ts'
import type { Site } from '../operator/site.ts'
import { Terminal } from '../operator/terminal.ts'
import { Violation } from '../world.ts'

const BACKUP = '0'.repeat(64)
const WITHIN_MS = 30_000

/** Loads a backup into an empty cluster, with one batch for each group. */
export async function restore(
  scenario: Scenario,
  contents: Contents,
  version: number,
): Promise<void> {
  const { cluster, tasks } = scenario
  const step = (name: string) =>
    scenario.change({ op: 'restore', step: name, backup: BACKUP, version })
  await step('begin')
  const since = Math.max(...cluster.shards.configs.keys())
  const { shards, groups } = cluster.shards.configs.get(since)!
  const place = cluster.newPlace()
  for (const gid of Object.keys(groups).map(Number)) {
    const writer = new ByteWriter()
    for (const [key, { value }] of contents) {
      if (shards[shardOf(key, 'first-byte', shards.length)] === gid)
        writeEntry(writer, { key, value: Buffer.from(value, 'latin1'), ttlMs: 0 })
    }
    const request = { ...probe(since), type: 'restore', gid, upTo: 1, entries: writer.done() }
    const send = done => cluster.call(place, cluster.leader(gid) ?? undefined, request, done)
    for (let attempts = 0; (await tasks.promise(send))?.status?.position !== 1; attempts++) {
      if (attempts > 100) throw new Violation(`group ${gid} loads a backup`)
      await tasks.sleep(100)
    }
  }
  await step('finish')
}

/**
 * Group 1 loses its majority while it owes `shard` to group 2, and its survivor has missed writes.
 * Group 2 hears nothing of the recovery until it has received the shard and served it for a while.
 */
export async function moveToLaggingGroup(
  site: Site,
  shard: number,
  random: Random,
  start: () => void,
): Promise<void> {
  const { cluster, time } = site
  const terminal = new Terminal(site)
  const recoveries = new Recoveries(site, terminal, new Ledger(site.world))
  const must = async (claim: string, holds: () => boolean): Promise<void> => {
    if (!(await time.until(holds, WITHIN_MS))) throw new Violation(`${claim}: ${ailmentOf(site)}`)
  }
  const isWell = () => must('the cluster is healthy', () => ailmentOf(site) === null)
  site.install(0)
  for (const gid of [1, 2]) {
    site.install(gid)
    await terminal.change({ op: 'join', gid, servers: cluster.servers(gid) })
    await isWell()
  }
  await terminal.change({ op: 'move', shard, gid: 1 })
  await isWell()
  start()
  await time.sleep(random.between(1_000, 2_000))
  const [survivor, ...lost] = random.shuffled(cluster.group(1))
  site.switchOff([survivor])
  await time.sleep(random.between(1_000, 2_000))
  const healGroups = site.partition(placesOf(cluster, 1), placesOf(cluster, 2))
  const { num } = await terminal.change({ op: 'move', shard, gid: 2 })
  const configOf = (gid: number) => cluster.leader(gid)?.status()?.machine.config
  await must('group 2 awaits the shard', () => configOf(2) === num)
  const healMasters = site.partition(placesOf(cluster, 0), placesOf(cluster, 2))
  site.destroy(lost)
  site.switchOn([survivor])
  site.damaged.set(1, 'majority')
  for (let attempts = 0; !(await recoveries.recoverGroup(1)); attempts++) {
    if (attempts > 30) throw new Violation('group 1 is recovered')
    await time.sleep(500)
  }
  healGroups()
  const isServed = () =>
    cluster.group(2).some(node => site.invariants.servedBy(node).includes(shard))
  if ((await time.until(isServed, 10_000)) && configOf(2) === num) {
    site.world.count('keyspace: moved to a lagging group')
    await time.sleep(2_000)
  }
  healMasters()
  await isWell()
}

function placesOf(cluster: Cluster, gid: number): readonly number[] {
  return cluster.group(gid).map(({ place }) => place)
}
