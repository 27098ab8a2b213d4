// Forecasts the outcome of a forced recovery for each shard, from the configurations and the nodes'
// statuses. The forecast only informs the operator: the groups reconcile their shards themselves
// (server/shardkv/recovery/).

import { isRecord } from '../../../server/base/json.ts'
import type { ConfigView } from '../../../server/client/shardmaster/config-decode.ts'
import type { HeldShard, NodeStatus } from '../../cluster-state/node-status.ts'

export type ShardOutcomes = {
  /**
   * Shards that continue from the survivor's copy, here or at their next owner. Later writes are
   * lost.
   */
  readonly kept: number[]
  /** Shards that another group has installed. Nothing is lost. */
  readonly dropped: number[]
  /** Shards still held by their source. Only writes accepted since the handoff are lost. */
  readonly fetched: number[]
  /** Shards that no group holds. */
  readonly lost: number[]
  /** Shards whose outcome depends on a group without a reachable leader. */
  readonly waiting: number[]
}

type Inputs = {
  /** The replica from which the group is recovered. */
  readonly survivor: NodeStatus
  /** The leaders of the other groups. */
  readonly leaders: readonly NodeStatus[]
  /** The configurations, oldest first. */
  readonly configs: readonly ConfigView[]
}

/** The configuration that a group has adopted, and the shards that it holds. */
type Holdings = { readonly adopted: number; readonly shards: ReadonlyMap<number, HeldShard> }
/** From configuration `config` on, the shard belongs to group `gid`. */
type Assignment = { readonly config: number; readonly gid: number }

/** Sorts the affected shards by outcome. `waitsFor` lists the groups that `waiting` depends on. */
export function shardOutcomes({ survivor, leaders, configs }: Inputs): {
  readonly shards: ShardOutcomes
  readonly waitsFor: readonly number[]
} {
  const shards: ShardOutcomes = { kept: [], dropped: [], fetched: [], lost: [], waiting: [] }
  const waitsFor = new Set<number>()
  const { gid } = survivor
  const own = holdingsOf(survivor)
  const others = new Map(leaders.map(leader => [leader.gid, holdingsOf(leader)]))
  const cancelled = configs.map(cancelledBy)
  for (const shard of configs.at(-1)?.shards.keys() ?? []) {
    const held = own.shards.get(shard)
    const route = routeOf(shard, configs, cancelled)
    const ahead = assignmentsAhead(route, gid, held, own.adopted)
    if (!hasFullCopy(held) && ahead.length === 0) continue
    const isFirstOwner = held === undefined && ahead[0] === route[0] && configs[0]?.num === 0
    const source = route.findLast(({ config }) => config < (ahead[0]?.config ?? 0))?.gid ?? gid
    const involved = [source, ...ahead.map(assignment => assignment.gid)]
    const unreachable = involved.filter(other => other !== gid && !others.has(other))
    const hasCopy = hasFullCopy(held) || isFirstOwner
    const outcome =
      outcomeOf({ shard, gid, hasCopy, ahead, others }) ??
      (unreachable.length > 0 ? 'waiting' : 'lost')
    shards[outcome === 'kept' && held?.isLost ? 'lost' : outcome].push(shard)
    if (outcome === 'waiting') for (const other of unreachable) waitsFor.add(other)
  }
  return { shards, waitsFor: [...waitsFor].sort((one, other) => one - other) }
}

/** Returns one shard's outcome, or null if no responding group has the shard's current data. */
function outcomeOf(inputs: {
  readonly shard: number
  readonly gid: number
  readonly hasCopy: boolean
  readonly ahead: readonly Assignment[]
  readonly others: ReadonlyMap<number, Holdings>
}): keyof ShardOutcomes | null {
  const { shard, gid, hasCopy, ahead, others } = inputs
  const exit = ahead.find(assignment => assignment.gid !== gid)
  if (hasCopy && (exit === undefined || isPending(shard, exit, others))) return 'kept'
  const since = hasCopy ? (exit?.config ?? 0) : 0
  const holder = [...others.values()]
    .map(({ shards }) => shards.get(shard))
    .find(held => hasFullCopy(held) && held.config >= since)
  if (holder === undefined) return null
  if (holder.isLost) return 'lost'
  const isIncoming = ahead.some(
    assignment => assignment.gid === gid && assignment.config >= holder.config,
  )
  return isIncoming ? 'fetched' : 'dropped'
}

/** Whether the shard's next owner responds and has not installed the shard yet. */
function isPending(
  shard: number,
  exit: Assignment,
  others: ReadonlyMap<number, Holdings>,
): boolean {
  const destination = others.get(exit.gid)
  if (destination === undefined) return false
  const held = destination.shards.get(shard)
  return (
    destination.adopted < exit.config || (held?.phase === 'awaited' && held.config <= exit.config)
  )
}

/** The shard's assignments that the survivor has not completed; empty if none involves it. */
function assignmentsAhead(
  route: readonly Assignment[],
  gid: number,
  held: HeldShard | undefined,
  adopted: number,
): readonly Assignment[] {
  const isMoving = held?.phase === 'awaited' || (hasFullCopy(held) && held.peer !== 0)
  const from = held !== undefined && isMoving ? held.config : adopted + 1
  const ahead = route.filter(({ config }) => config >= from)
  if (hasFullCopy(held)) return ahead
  const arrival = ahead.findIndex(assignment => assignment.gid === gid)
  return arrival < 0 ? [] : ahead.slice(arrival)
}

/** The shard's owners in order, without cancelled moves. */
function routeOf(
  shard: number,
  configs: readonly ConfigView[],
  cancelled: readonly ReadonlyMap<number, number>[],
): readonly Assignment[] {
  let route: Assignment[] = []
  for (const [index, { num, shards }] of configs.entries()) {
    const cancelledFrom = cancelled[index]?.get(shard)
    if (cancelledFrom !== undefined) route = route.filter(({ config }) => config < cancelledFrom)
    const gid = shards[shard] ?? 0
    if (gid !== 0 && gid !== route.at(-1)?.gid) route.push({ config: num, gid })
  }
  return route
}

/** shard → the first configuration whose move of that shard is cancelled. */
function cancelledBy({ cause }: ConfigView): ReadonlyMap<number, number> {
  const handoffs = cause.op === 'cancelled' && Array.isArray(cause.handoffs) ? cause.handoffs : []
  return new Map(handoffs.filter(isRecord).map(one => [Number(one.shard), Number(one.config)]))
}

function holdingsOf({ machine }: NodeStatus): Holdings {
  const shards = new Map(machine.shards.map(held => [held.shard, held]))
  return { adopted: machine.config ?? -1, shards }
}

function hasFullCopy(
  held: HeldShard | undefined,
): held is HeldShard & { phase: 'serving' | 'leaving' } {
  return held?.phase === 'serving' || held?.phase === 'leaving'
}
