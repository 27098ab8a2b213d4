// A cluster of its own for a measurement: three shardmasters, a group that has all shards, and one that may join.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { settled } from '../../support/cluster/settled.ts'
import { CLIENT } from '../../support/network/faulty-proxy.ts'
import { ChaosCluster } from '../chaos/cluster.ts'

/** Of clients, and of what must come before one measures. */
export const GIVE_UP_MS = 30_000

/** `folder` is there for as long as the cluster is. `delayMs` is added each way between nodes. */
export async function onCluster(
  measure: (cluster: ChaosCluster, folder: string) => Promise<void>,
  sizes: readonly number[] = [3, 3, 3],
  delayMs = 0,
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-load-'))
  const room = { folder, id: String(process.pid), isOwn: false }
  const cluster = await ChaosCluster.start({
    room,
    layout: { doors: delayMs > 0 },
    sizes,
    joining: [1],
  })
  try {
    await settled(cluster, { gids: [1] })
    for (const door of cluster.doors.values())
      door.delayMs = (from, to) => (from === CLIENT || to === CLIENT ? 0 : delayMs)
    await measure(cluster, folder)
  } finally {
    await cluster.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}
