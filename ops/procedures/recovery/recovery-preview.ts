// Previews a forced recovery: the replica to recover from, the outcome for each shard, and the
// replicas to switch off. A pure function of the nodes' statuses and the configurations.

import type { ConfigView } from '../../../server/client/shardmaster/config-decode.ts'
import { isSupersededBy } from '../../../server/paxos/forced-recovery.ts'
import { groupUrlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { MachineRecord } from '../../../server/shardmaster/fleet/registry.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import { strengthOf } from '../../cluster-state/model/strength.ts'
import { ownName } from '../../cluster-state/names.ts'
import type { NodeStatus } from '../../cluster-state/node-status.ts'
import { type ShardOutcomes, shardOutcomes } from './shard-outcomes.ts'

/** A reachable replica with data, from which the group could be recovered. */
export type Survivor = {
  readonly url: string
  readonly replica: number
  readonly name: string
  /** The last slot that the replica knows to be decided. */
  readonly decided: number
  /** The last slot in its log. */
  readonly accepted: number
  readonly formation: string
  /** The number of voters in the group, according to this replica. */
  readonly voters: number
}

export type Unresponsive = {
  readonly replica: number
  readonly url: string
  /** The name of its machine, if that is registered, and neither its agent nor a replica responds. */
  readonly machine?: string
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
  readonly switchOff: readonly Unresponsive[]
  /** Whether an agent runs `chosen`, and so restarts it. */
  readonly isManaged: boolean
  readonly shards: ShardOutcomes
  /** The groups without a reachable leader on which `shards.waiting` depends. */
  readonly waitsFor: readonly number[]
  /** Shards, of any group, with transactions in progress. */
  readonly unfinished: readonly number[]
}

export type RecoveryRefusal = {
  readonly type: 'refused'
  readonly detail: string
  /** The group has a majority. */
  readonly isUnneeded?: true
  /** The shardmasters must be recovered first. */
  readonly isBlocked?: true
  /** No replica is reachable with data. */
  readonly isEmpty?: true
}

export type RecoveryInputs = {
  readonly gid: number
  /** The id or name of the replica to recover from; default: the most up to date. */
  readonly from?: string | undefined
  readonly places: readonly string[]
  /** Recent configurations, in any order. They should reach back to before the survivor's. */
  readonly configs: readonly ConfigView[]
  /** The nodes of all groups, including groups that have left. */
  readonly views: readonly NodeView[]
  /** The registered machines that are not retired. */
  readonly machines?: readonly MachineRecord[]
  /** The ids of the machines whose agent responds although none of their replicas does. */
  readonly awake?: readonly string[]
  /** The survivors of other groups that are about to be recovered too. */
  readonly survivors?: readonly NodeStatus[]
}

type Candidate = { readonly survivor: Survivor; readonly status: NodeStatus }

export function previewRecovery(inputs: RecoveryInputs): RecoveryPreview | RecoveryRefusal {
  const { gid, from, places, views, machines = [], survivors = [] } = inputs
  const candidates = candidatesIn(gid, views)
  const voters = candidates.filter(({ status }) => status.role !== 'stranger')
  const best =
    from === undefined
      ? voters[0]
      : candidates.find(({ survivor }) => [String(survivor.replica), survivor.name].includes(from))
  if (best === undefined) {
    const isEmpty = from === undefined && candidates.length === 0
    const detail = whyNoSurvivor(inputs, candidates)
    return { type: 'refused', detail, ...(isEmpty && { isEmpty }) }
  }
  const detail = whyUnnecessary(inputs, voters)
  if (detail !== null) return { type: 'refused', detail, isUnneeded: true }
  const statuses = views.flatMap(({ status }) => status ?? [])
  const leading = statuses.filter(
    one => one.role === 'leader' && !isFenced(one) && !one.machine.isDataMissing,
  )
  const leaders = [...leading, ...survivors].filter(one => one.gid !== gid)
  const configs = gid === 0 ? [] : inputs.configs.toSorted((one, other) => one.num - other.num)
  const held = [best.status, ...leaders].flatMap(({ machine }) => machine.shards)
  const ids = new Set([
    ...best.status.members.map(({ replica }) => replica),
    ...places.flatMap((url, id) => (url ? [id] : [])),
  ])
  const responds = (id: number): boolean =>
    views.some(({ url, status }) => {
      return status?.gid === gid && status.replica === id && !isSuperseded(url, id, inputs)
    })
  return {
    ...{ type: 'preview', gid, places, chosen: best.survivor },
    left: [...new Set([...voters, best])].map(({ survivor }) => survivor),
    switchOff: [...ids].filter(id => !responds(id)).map(id => unresponsive(id, inputs)),
    isManaged: machines.some(machine => groupUrlAt(machine, gid, machines) === best.survivor.url),
    ...shardOutcomes({ survivor: best.status, leaders, configs }),
    unfinished: [...new Set(held.flatMap(({ shard, unfinished }) => (unfinished ? [shard] : [])))],
  }
}

function unresponsive(
  replica: number,
  { gid, places, views, machines = [], awake = [] }: RecoveryInputs,
): Unresponsive {
  const url = places[replica] ?? ''
  const machine = machines.find(one =>
    url === '' ? runs(one, gid, replica) : groupUrlAt(one, gid, machines) === url,
  )
  const isUp = views.some(
    view => view.status && machine && view.url === groupUrlAt(machine, view.status.gid, machines),
  )
  if (machine === undefined || isUp || awake.includes(machine.id)) return { replica, url }
  return { replica, url, machine: machine.name }
}

function runs({ replicas }: MachineRecord, gid: number, replica: number): boolean {
  return replicas.some(one => one.gid === gid && one.replica === replica && one.order === 'run')
}

/** Whether the replica is on a registered machine, and its id now belongs to another. */
function isSuperseded(url: string, replica: number, inputs: RecoveryInputs): boolean {
  return Boolean(inputs.places[replica]) && isUnlisted(url, inputs)
}

/** Whether an agent runs a replica there that the configuration does not list. */
function isUnlisted(url: string, { gid, places, machines = [] }: RecoveryInputs): boolean {
  return (
    !places.includes(url) && machines.some(machine => groupUrlAt(machine, gid, machines) === url)
  )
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
      {
        status,
        survivor: {
          url,
          replica,
          name: ownName(status),
          decided,
          accepted,
          formation,
          voters: members.length,
        },
      },
    ]
  })
  return candidates.sort(({ survivor: one }, { survivor: other }) => {
    if (isSupersededBy(one.formation, other.formation)) return 1
    return isSupersededBy(other.formation, one.formation) ? -1 : other.accepted - one.accepted
  })
}

function whyNoSurvivor({ from }: RecoveryInputs, [learner]: readonly Candidate[]): string {
  if (from !== undefined) return `replica ${from} is unreachable, or has no data`
  if (learner === undefined) return 'none of its replicas is reachable with its data'
  return `only learners are reachable: to recover from one, add --from ${learner.survivor.name}`
}

function whyUnnecessary(inputs: RecoveryInputs, voters: readonly Candidate[]): string | null {
  const { gid, places, views } = inputs
  const newest = voters[0]?.survivor
  // An unlisted replica has been removed, or is counted below as pending removal.
  const peers = voters.filter(({ status, survivor }) => {
    return status.formation === newest?.formation && !isUnlisted(survivor.url, inputs)
  })
  if (newest === undefined || peers.some(({ status }) => isFenced(status))) return null
  const strength = strengthOf({ gid, places, replicas: views })
  // Without a leader, a replica that seems to be pending removal may have been removed.
  const reachable = peers.length + (strength.voters === null ? 0 : strength.leavers.length)
  if (reachable * 2 <= newest.voters) return null
  const election = strength.voters === null ? ', they will elect a leader' : ''
  return `${reachable} of ${newest.voters} replicas are reachable: nothing is lost${election}`
}

/** Whether the replica knows that a recovery has replaced its log. */
function isFenced({ machine }: NodeStatus): boolean {
  return machine.recovery?.isFenced === true
}
