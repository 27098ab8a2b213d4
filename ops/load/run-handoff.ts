// npm run handoff -- [--megabytes 200] [--rate 1000|half] [--one]: what clients feel while half of the shards move. A
// group holds all data, another one joins, and leaves again; puts of random keys go on all the time. In between
// all puts go to one shard, which moves there and back.

import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { shardOf } from '../../server/shardmaster/config.ts'
import type { Change, Plan } from '../../server/shardmaster/operation.ts'
import type { ChaosCluster } from '../chaos/cluster.ts'
import { eventually } from '../chaos/command.ts'
import { columns } from '../cluster-view.ts'
import { memoryOf } from './memory.ts'
import { GIVE_UP_MS, onCluster } from './on-cluster.ts'
import { OpenPuts, putsHead, putsOptions } from './open-puts.ts'
import { areSettled } from './settled.ts'

const QUIET_MS = 10_000
const SETTLE_MS = 3_600_000
/** Each look costs all nodes a connection and their status. */
const LOOK_MS = 1_000
const HOT_SHARD = 0
const HOT_KEYS = 100
const HEAD = [...putsHead, 'MB/s', 'forecast s', 'pause ms', 'a node grows, MB']

const options = putsOptions('npm run handoff')

type Row = readonly string[]
type Bench = {
  readonly cluster: ChaosCluster
  readonly masters: ShardmasterClient
  readonly load: OpenPuts
}

async function rowOf(
  { cluster, masters, load }: Bench,
  name: string,
  change: Change,
): Promise<Row> {
  const { moves = [], forecast }: Partial<Plan> = await masters.plan(change)
  const before = cluster.members.map(({ pid }) => ({ pid, megabytes: memoryOf(pid) }))
  let grown = 0
  const startedAt = performance.now()
  const { num } = await masters.change(change)
  const look = async (): Promise<boolean> => {
    grown = Math.max(grown, ...before.map(({ pid, megabytes }) => memoryOf(pid) - megabytes))
    return areSettled(await cluster.views(cluster.members.filter(({ gid }) => gid > 0)), num)
  }
  if (!(await eventually(look, SETTLE_MS, LOOK_MS))) throw new Error('the shards do not arrive')
  const bytes = moves.reduce((sum, move) => sum + (move.bytes ?? 0), 0)
  const pace = bytes / 1_000 / (performance.now() - startedAt)
  const told = [forecast?.seconds, forecast?.pauseMs].map(figure => String(figure ?? ''))
  return [...load.row(name), pace.toFixed(1), ...told, grown.toFixed(0)]
}

/** The longest wait of these puts is the pause of their shard. */
async function hotRows(bench: Bench): Promise<readonly Row[]> {
  const { masters, load } = bench
  const { shards, partitioner } = await masters.query()
  const keys = Array.from(
    { length: HOT_KEYS * shards.length },
    (_, index) => `key ${index}`,
  ).filter(key => shardOf(key, partitioner, shards.length) === HOT_SHARD)
  const { draw } = load
  load.draw = () => keys[Math.floor(Math.random() * keys.length)] ?? ''
  const rows = [await load.during(QUIET_MS / 2, 'all puts on one shard')]
  for (const gid of shards[HOT_SHARD] === 1 ? [2, 1] : [1, 2]) {
    rows.push(await rowOf(bench, `it moves to group ${gid}`, { op: 'move', shard: HOT_SHARD, gid }))
  }
  load.draw = draw
  return rows
}

await onCluster(async cluster => {
  const load = await OpenPuts.begin(cluster.clerk(GIVE_UP_MS), options)
  console.log(`${options.keys / 1_000} MB, ${load.rate} puts a second`)
  const bench = { cluster, masters: cluster.shardmasters(GIVE_UP_MS), load }
  await load.during(QUIET_MS, 'warm up')
  const rows = [
    await load.during(QUIET_MS, 'one group'),
    await rowOf(bench, 'group 2 joins', { op: 'join', gid: 2, servers: cluster.urls(2) }),
    await load.during(QUIET_MS, 'two groups'),
  ]
  if (!options.isOne) {
    rows.push(
      ...(await hotRows(bench)),
      await rowOf(bench, 'group 2 leaves', { op: 'leave', gid: 2 }),
    )
  }
  load.stop()
  console.log(columns([HEAD, ...rows]))
  for (const [reason, count] of load.reasons) console.log(`${count} failed: ${reason}`)
})
