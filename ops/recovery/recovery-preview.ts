// Previews a forced recovery: the replica to recover from, the outcome for each shard, and the
// replicas to switch off. A pure function of the nodes' statuses and the configurations.

import type { ConfigView } from '../../server/client/config-decode.ts'
import { isSupersededBy } from '../../server/paxos/forced-recovery.ts'
import { voterStateOf } from '../shardctl/voters.ts'
import type { NodeView } from '../views/cluster-view.ts'
import type { NodeStatus } from '../views/node-status.ts'
import { type ShardOutcomes, shardOutcomes } from './shard-outcomes.ts'

/** A reachable replica with data, from which the group could be recovered. */
export type Survivor = {
  readonly url: string
  readonly replica: number
  /** The last slot that the replica knows to be decided. */
  readonly decided: number
  /** The last slot in its log. */
  readonly accepted: number
  readonly formation: string
  /** The number of voters in the group, according to this replica. */
  readonly voters: number
}

export type RecoveryPreview = {
  readonly type: 'preview'
  readonly gid: number
  /** Base URLs of the group by replica id, '' where there is none. */
  readonly places: readonly string[]
  /** The replica to recover from. */
  readonly chosen: Survivor
  /** The reachable replicas with data, including `chosen`. */
  readonly left: readonly Survivor[]
  /**
   * Unresponsive voters. If still running, they acknowledge writes until they learn of the
   * recovery.
   */
  readonly switchOff: readonly { readonly replica: number; readonly url: string }[]
  readonly shards: ShardOutcomes
  /** The groups without a reachable leader on which `shards.waiting` depends. */
  readonly waitsFor: readonly number[]
  /** Shards, of any group, with transactions in progress. */
  readonly unfinished: readonly number[]
  /**
   * Whether the group will reconcile its shards with the other groups. False for the shardmasters,
   * and below cluster version 3, where key versions may be issued again and lost shards stay
   * awaited.
   */
  readonly reconciles: boolean
}

export type RecoveryRefusal = { readonly type: 'refused'; readonly detail: string }

export type RecoveryInputs = {
  readonly gid: number
  /** The id of the replica to recover from; default: the most up to date. */
  readonly from?: string | undefined
  readonly places: readonly string[]
  /** Recent configurations, in any order. They should reach back to before the survivor's. */
  readonly configs: readonly ConfigView[]
  /** The nodes of all groups, including groups that have left. */
  readonly views: readonly NodeView[]
}

type Candidate = { readonly survivor: Survivor; readonly status: NodeStatus }

export function previewRecovery(inputs: RecoveryInputs): RecoveryPreview | RecoveryRefusal {
  const { gid, from, places, views } = inputs
  const candidates = candidatesIn(gid, views)
  const voters = candidates.filter(({ status }) => status.role !== 'stranger')
  const best =
    from === undefined
      ? voters[0]
      : candidates.find(({ status }) => String(status.replica) === from)
  if (best === undefined) return { type: 'refused', detail: whyNoSurvivor(inputs, candidates) }
  const detail = whyUnnecessary(inputs, voters)
  if (detail !== null) return { type: 'refused', detail }
  const statuses = views.flatMap(({ status }) => status ?? [])
  const leaders = statuses.filter(
    one => one.role === 'leader' && one.gid !== gid && !isFenced(one) && !one.machine.isDataMissing,
  )
  const configs = gid === 0 ? [] : inputs.configs.toSorted((one, other) => one.num - other.num)
  const held = [best.status, ...leaders].flatMap(({ machine }) => machine.shards)
  const ids = new Set([
    ...best.status.members.map(({ replica }) => replica),
    ...places.flatMap((url, id) => (url ? [id] : [])),
  ])
  const unresponsive = [...ids].filter(
    id => !statuses.some(one => one.gid === gid && one.replica === id),
  )
  return {
    ...{ type: 'preview', gid, places, chosen: best.survivor },
    left: [...new Set([...voters, best])].map(({ survivor }) => survivor),
    switchOff: unresponsive.map(replica => ({ replica, url: places[replica] ?? '' })),
    ...shardOutcomes({ survivor: best.status, leaders, configs }),
    unfinished: [...new Set(held.flatMap(({ shard, unfinished }) => (unfinished ? [shard] : [])))],
    reconciles: gid !== 0 && statuses.some(({ rules }) => (rules?.current ?? 0) >= 3),
  }
}

/** Replicas with data, best first: by most recent recovery, then by longest log. */
function candidatesIn(gid: number, views: readonly NodeView[]): readonly Candidate[] {
  const candidates = views.flatMap(({ url, status }) => {
    if (status?.gid !== gid || status.formation === null) return []
    const { replica, slots, log, members, formation } = status
    const { decided } = slots
    if (status.role === 'stranger' && decided === 0) return []
    const accepted = Math.max(decided, slots.first + log.entries - 1)
    return [
      { status, survivor: { url, replica, decided, accepted, formation, voters: members.length } },
    ]
  })
  return candidates.sort(({ survivor: one }, { survivor: other }) => {
    if (isSupersededBy(one.formation, other.formation)) return 1
    return isSupersededBy(other.formation, one.formation) ? -1 : other.accepted - one.accepted
  })
}

function whyNoSurvivor({ gid, from }: RecoveryInputs, [learner]: readonly Candidate[]): string {
  if (from !== undefined) return `replica ${from} is unreachable, or has no data`
  if (learner === undefined) return 'none of its replicas is reachable with its data'
  return `only learners are reachable: to recover from one, add --from ${gid}/${learner.status.replica}`
}

function whyUnnecessary(
  { gid, places, views }: RecoveryInputs,
  voters: readonly Candidate[],
): string | null {
  const newest = voters[0]?.survivor
  const peers = voters.filter(({ status }) => status.formation === newest?.formation)
  if (newest === undefined || peers.some(({ status }) => isFenced(status))) return null
  const reachable = peers.length + voterStateOf(String(gid), places, views).leavers.length
  if (reachable * 2 <= newest.voters) return null
  return `${reachable} of ${newest.voters} replicas are reachable: nothing is lost, they will elect a leader`
}

/** Whether the replica knows that a recovery has replaced its log. */
function isFenced({ machine }: NodeStatus): boolean {
  return machine.recovery?.isFenced === true
}
