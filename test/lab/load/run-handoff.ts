// npm run lab -- handoff [--megabytes 200] [--rate 1000|half] [--one]: what clients feel while half of the shards move. A
// group holds all data, another one joins, and leaves again; puts of random keys go on all the time. In between
// some shards move there and back while both groups serve, and then one that gets all puts.
// With --speed, all shards move back and forth, without a client and beside one.
//
// Compare only rows in which a similar share of the CPU time was stolen.

import { columns } from '../../../ops/cluster-state/cluster-view.ts'
import { CONFIG_POLL_MS } from '../../../server/base/limits.ts'
import type { ShardmasterClient } from '../../../server/client/clerk.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import type { Change, Plan } from '../../../server/shardmaster/operation.ts'
import { costOf } from '../../support/cluster/process-cost.ts'
import { inTransit } from '../../support/cluster/settled.ts'
import type { ChaosCluster } from '../chaos/cluster.ts'
import { eventually } from '../chaos/command.ts'
import { coresFromNow, coresHead, diskPace } from './headroom.ts'
import { memoryOf } from './memory.ts'
import { GIVE_UP_MS, onCluster } from './on-cluster.ts'
import { OpenPuts, putsHead, putsOptions } from './open-puts.ts'

const WARM_UP_MS = 10_000
/** Long enough to hold some of the store's rounds and collections of garbage, as a move does. */
const QUIET_MS = 30_000
const SETTLE_MS = 3_600_000
/** Each look costs a node a connection and its status, which clients feel: rows without a move look as often. */
const LOOK_MS = 1_000
/** With --speed, where a move may take only seconds. */
const SPEED_LOOK_MS = 100
const HOT_SHARD = 0
const SOME_SHARDS = 8
/** More than a disk's cache takes at once. */
const DISK_MB = 2_000
const MACHINE_HEAD = [...coresHead, 'largest node, MB', 'one grows, MB']
const HEAD = [...putsHead, ...MACHINE_HEAD, 'MB/s', 'CPU ms/MB', 'forecast s', 'pause ms']

const options = putsOptions('npm run lab -- handoff')

type Row = readonly string[]
type Bench = {
  readonly cluster: ChaosCluster
  readonly masters: ShardmasterClient
  readonly load: OpenPuts
}

/** Until it is over: what clients feel, what the cores have left, the most that a node holds, and the most by which one has grown. */
async function rowUntil(
  { cluster, load }: Bench,
  name: string,
  isOver: () => Promise<boolean>,
): Promise<Row> {
  const before = cluster.members.map(({ pid }) => ({ pid, megabytes: memoryOf(pid) }))
  const cores = coresFromNow()
  let largest = 0
  let grown = 0
  const look = (): Promise<boolean> => {
    for (const { pid, megabytes } of before) {
      const now = memoryOf(pid)
      largest = Math.max(largest, now)
      grown = Math.max(grown, now - megabytes)
    }
    return isOver()
  }
  const lookMs = options.isSpeed ? SPEED_LOOK_MS : LOOK_MS
  if (!(await eventually(look, SETTLE_MS, lookMs))) throw new Error('the shards do not arrive')
  return [...load.row(name), ...cores(), largest.toFixed(0), grown.toFixed(0)]
}

/** No further than to the first that is not: to ask all at once would take the cores for longer than a put lasts. */
async function haveSettled({ cluster }: Bench, config: number): Promise<boolean> {
  for (const member of cluster.members.filter(({ gid }) => gid > 0)) {
    const [{ status }] = await cluster.views([member])
    if (status?.machine.config !== config || inTransit(status.machine).length > 0) return false
  }
  return true
}

function quietRow(bench: Bench, name: string): Promise<Row> {
  const endsAt = performance.now() + QUIET_MS
  return rowUntil(bench, name, async () => {
    await bench.cluster.views(bench.cluster.group(1).slice(0, 1))
    return performance.now() >= endsAt
  })
}

function cpuMsOf({ cluster }: Bench): number {
  return cluster.members.reduce((sum, { pid }) => sum + 10 * (costOf(pid)?.ticks ?? 0), 0)
}

async function rowOf(bench: Bench, name: string, change: Change): Promise<Row> {
  const { masters } = bench
  const { moves = [], forecast }: Partial<Plan> = await masters.plan(change)
  const cpuBefore = cpuMsOf(bench)
  const startedAt = performance.now()
  const { num } = await masters.change(change)
  const row = await rowUntil(bench, name, () => haveSettled(bench, num))
  const bytes = moves.reduce((sum, move) => sum + (move.bytes ?? 0), 0)
  const pace = bytes / 1_000 / (performance.now() - startedAt)
  const cpu = (cpuMsOf(bench) - cpuBefore) / (bytes / 1e6)
  const told = [forecast?.seconds, forecast?.pauseMs].map(figure => String(figure ?? ''))
  return [...row, pace.toFixed(1), cpu.toFixed(0), ...told]
}

/** A join and a leave also change how many replicas share the cores; these moves do not. */
async function someRows(bench: Bench): Promise<readonly Row[]> {
  const { shards } = await bench.masters.query()
  const some = [...shards.keys()].filter(shard => shards[shard] === 1).slice(0, SOME_SHARDS)
  const rows: Row[] = []
  for (const gid of [2, 1]) {
    const change = { op: 'moves', moves: some.map(shard => ({ shard, gid })), pin: null } as const
    rows.push(await rowOf(bench, `${some.length} shards move to group ${gid}`, change))
  }
  return [...rows, await quietRow(bench, 'two groups again')]
}

/** The longest wait of these puts is the pause of their shard. */
async function hotRows(bench: Bench): Promise<readonly Row[]> {
  const { masters, load } = bench
  const { shards, partitioner } = await masters.query()
  const { draw } = load
  load.draw = () => {
    let key = draw()
    while (shardOf(key, partitioner, shards.length) !== HOT_SHARD) key = draw()
    return key
  }
  const rows = [await quietRow(bench, 'all puts on one shard')]
  for (const gid of shards[HOT_SHARD] === 1 ? [2, 1] : [1, 2]) {
    rows.push(await rowOf(bench, `it moves to group ${gid}`, { op: 'move', shard: HOT_SHARD, gid }))
  }
  load.draw = draw
  return rows
}

function joinRow(bench: Bench): Promise<Row> {
  return rowOf(bench, 'group 2 joins', { op: 'join', gid: 2, servers: bench.cluster.urls(2) })
}

async function speedRows(bench: Bench): Promise<readonly Row[]> {
  const { masters, load } = bench
  const { shards } = await masters.query()
  const moveAll = async (gid: number, name: string): Promise<Row> => {
    const moves = shards.map((_, shard) => ({ shard, gid }))
    await load.during(2 * CONFIG_POLL_MS, 'the sizes are reported')
    return rowOf(bench, `to group ${gid}, ${name}`, { op: 'moves', moves, pin: null })
  }
  const rows = [
    await load.during(WARM_UP_MS, 'no move'),
    await joinRow(bench),
    await moveAll(2, 'the rest'),
  ]
  for (const isPaused of [true, false]) {
    load.isPaused = isPaused
    for (const gid of [1, 2]) rows.push(await moveAll(gid, isPaused ? 'idle' : 'beside puts'))
  }
  return rows
}

async function latencyRows(bench: Bench): Promise<readonly Row[]> {
  await bench.load.during(WARM_UP_MS, 'warm up')
  const rows = [
    await quietRow(bench, 'one group'),
    await joinRow(bench),
    await quietRow(bench, 'two groups'),
  ]
  if (options.isOne) return rows
  if (bench.load.rate > 0) rows.push(...(await someRows(bench)), ...(await hotRows(bench)))
  return [...rows, await rowOf(bench, 'group 2 leaves', { op: 'leave', gid: 2 })]
}

async function measure(cluster: ChaosCluster, folder: string): Promise<void> {
  const load = await OpenPuts.begin(cluster.clerk(GIVE_UP_MS), options)
  console.log(`${(options.keys * options.value.length) / 1e6} MB, ${load.rate} puts a second`)
  const bench = { cluster, masters: cluster.shardmasters(GIVE_UP_MS), load }
  const rows = await (options.isSpeed ? speedRows(bench) : latencyRows(bench))
  await load.stop()
  console.log(columns([HEAD, ...rows]))
  for (const [reason, count] of load.reasons) console.log(`${count} failed: ${reason}`)
  if (load.reasons.size > 0) process.exitCode = 1
  if (options.isSpeed) return
  console.log(`the disk writes ${(await diskPace(folder, DISK_MB)).toFixed(0)} MB/s`)
}

await onCluster(measure, [3, 3, 3], options.delayMs)
