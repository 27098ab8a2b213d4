// Combines the configuration and the nodes' statuses into one view per group: its leader, its
// responding replicas and its shards. The pages' JSON exposes these field names.

import { leaderOf, newestStatusOf, respondingIn } from '../../ops/cluster-state/model/leader.ts'
import { leaversOf } from '../../ops/cluster-state/model/pending-removals.ts'
import { strengthOf } from '../../ops/cluster-state/model/strength.ts'
import { type HeldShard, keysOf, type Transfer } from '../../ops/cluster-state/node-status.ts'
import { type ConfigView, placesOf } from '../../server/client/clerk.ts'
import type { ClusterView } from './cluster-view.ts'
import type { NodeView } from './node-status.ts'

export type GroupView = {
  /** The group's id; 0 for the shardmasters. */
  readonly gid: number
  readonly name: string
  /** Whether the group's members and shards are known, which requires a configuration. */
  readonly isPlaced: boolean
  /** Whether the group is in the latest configuration. */
  readonly isMember: boolean
  /** Whether the group has left in a recent configuration, as opposed to being a spare. */
  readonly hasLeft: boolean
  /** The configured replicas plus `leavers`; if none is configured, the nodes with this gid. */
  readonly replicas: readonly NodeView[]
  /** Base URLs of replicas that are pending removal and still vote. */
  readonly leavers: readonly string[]
  /** The replicas' base URLs by replica id; '' for an unused id. */
  readonly places: readonly string[]
  readonly leader: NodeView | null
  /** The number of replicas that respond. */
  readonly answering: number
  /** The number of voters that work. */
  readonly voting: number
  /** The quorum size. A new replica counts only once it has been promoted to voter. */
  readonly majority: number
  /** How many more voters may fail; negative without a directly connected majority. */
  readonly spare: number
  /** The shards that the configuration assigns to the group. */
  readonly assigned: readonly number[]
  /** The shards held, according to the leader or else the replica that has applied the most. */
  readonly held: readonly HeldShard[]
  /** The handoffs that the group reports, with their progress. */
  readonly transfers: readonly Transfer[]
  /** The configuration that the group has adopted; null while no replica responds. */
  readonly configNum: number | null
  /** The number of keys that the group stores; null while no replica responds. */
  readonly keys: number | null
  /** The size of the group's data; null while no replica responds. */
  readonly bytes: number | null
  /** Slots by which the slowest responding replica is behind. */
  readonly lag: number | null
  /** The highest decided slot; null while no replica responds. */
  readonly decided: number | null
  readonly isSafeToStop: boolean
}

/** Each poll has many readers, and its view never changes. */
const byView = new WeakMap<ClusterView, readonly GroupView[]>()

export function groupsOf(view: ClusterView): readonly GroupView[] {
  return byView.getOrInsertComputed(view, () => groupsIn(view))
}

function groupsIn(view: ClusterView): readonly GroupView[] {
  const gids = new Set<number>([0])
  for (const gid of Object.keys(view.config?.groups ?? {})) gids.add(Number(gid))
  for (const { status } of view.nodes) if (status !== null) gids.add(status.gid)
  const byUrl = new Map(view.nodes.map(node => [node.url, node]))
  const byGid = new Map<number, NodeView[]>()
  for (const node of view.nodes) {
    const gid = node.status?.gid
    if (gid === undefined) continue
    const known = byGid.get(gid)
    if (known === undefined) byGid.set(gid, [node])
    else known.push(node)
  }
  const assigned = assignedOf(view.config)
  const left = new Set(
    view.recent.filter(({ cause }) => cause.op === 'leave').map(({ cause }) => cause.gid),
  )
  return [...gids]
    .sort((one, other) => one - other)
    .map(gid => {
      const urls = view.config === null ? undefined : urlsOf(view.config, gid)
      const known = byGid.get(gid) ?? []
      const leavers = leaversOf(gid, { ...view, nodes: known })
      const named = urls?.concat(leavers).map(url => byUrl.get(url) ?? unknownNode(url))
      return groupOf(gid, named ?? mastersOf(gid, view, known), {
        leavers,
        places: placesFrom(view.config, gid, known),
        isPlaced: gid === 0 || view.config !== null,
        isMember: gid === 0 || urls !== undefined,
        hasLeft: gid !== 0 && urls === undefined && left.has(gid),
        assigned: assigned.get(gid) ?? [],
      })
    })
}

/** The group's configured base URLs; undefined if the configuration names none. */
function urlsOf(config: ConfigView, gid: number): readonly string[] | undefined {
  const isNamed = gid === 0 || Object.hasOwn(config.groups, String(gid))
  return isNamed ? placesOf(config, gid)?.filter(Boolean) : undefined
}

/** Base URLs by replica id: from the configuration, or else from the replicas' statuses. */
function placesFrom(
  config: ConfigView | null,
  gid: number,
  known: readonly NodeView[],
): readonly string[] {
  const named = config === null ? null : placesOf(config, gid)
  if (named !== null) return named
  const places: string[] = []
  for (const { url, status } of known) if (status !== null) places[status.replica] = url
  return Array.from(places, url => url ?? '')
}

/**
 * Returns `known`, and for group 0 also the shardmasters that never responded, which are recognized
 * by their names (`sm1`, …).
 */
function mastersOf(gid: number, view: ClusterView, known: readonly NodeView[]) {
  if (gid !== 0) return known
  const unresponsive = view.nodes.filter(node => node.status === null && /^sm\d/.test(node.name))
  return [...known, ...unresponsive]
}

function assignedOf(config: ConfigView | null): ReadonlyMap<number, readonly number[]> {
  const assigned = new Map<number, number[]>()
  for (const [shard, gid] of (config?.shards ?? []).entries()) {
    const shards = assigned.get(gid)
    if (shards === undefined) assigned.set(gid, [shard])
    else shards.push(shard)
  }
  return assigned
}

function unknownNode(url: string): NodeView {
  return {
    url,
    name: url.replace(/^https?:\/\//, ''),
    status: null,
    seenAt: null,
    error: 'not polled yet',
  }
}

function groupOf(
  gid: number,
  replicas: readonly NodeView[],
  placement: Pick<
    GroupView,
    'leavers' | 'places' | 'isPlaced' | 'isMember' | 'hasLeft' | 'assigned'
  >,
): GroupView {
  const live = respondingIn(gid, replicas)
  const newest = newestStatusOf(gid, live)
  const { healthy, majority, spare } = strengthOf({ gid, places: placement.places, replicas })
  const machine = newest?.machine ?? null
  const held = machine?.shards ?? []
  const decided = newest?.slots.decided ?? null
  const lags = live.map(node => Math.max(0, (decided ?? 0) - appliedOf(node)))
  return {
    gid,
    name: groupName(gid),
    ...placement,
    replicas,
    leader: leaderOf(gid, live) ?? null,
    answering: live.length,
    voting: healthy.length,
    majority,
    spare,
    held,
    transfers: machine?.handoffs ?? [],
    configNum: machine?.config ?? null,
    keys: machine && sumOf(held, keysOf),
    bytes: machine && sumOf(held, ({ bytes }) => bytes),
    lag: lags.length === 0 ? null : Math.max(...lags),
    decided,
    isSafeToStop: live.length > 0 && live.every(({ status }) => status?.machine.isSafeToStop),
  }
}

/** Describes a group that is not known to be in the configuration. */
export function memberText({ isPlaced, hasLeft, isSafeToStop }: GroupView): string {
  if (!isPlaced) return 'not known yet'
  if (!hasLeft) return 'a spare'
  return isSafeToStop ? 'left; safe to stop' : 'left; do not stop yet'
}

/** The number of assigned shards; null until a configuration has been read. */
export function shardsOf({ isPlaced, assigned }: GroupView): number | null {
  return isPlaced ? assigned.length : null
}

export function groupName(gid: number): string {
  return gid === 0 ? 'shardmasters' : `group ${gid}`
}

function sumOf(held: readonly HeldShard[], sizeOf: (shard: HeldShard) => number): number {
  return held
    .filter(({ phase }) => phase === 'serving' || phase === 'leaving')
    .reduce((sum, shard) => sum + sizeOf(shard), 0)
}

export function appliedOf(node: NodeView): number {
  return node.status?.slots.applied ?? 0
}

export { isOutgoing } from '../../ops/cluster-state/model/change.ts'
