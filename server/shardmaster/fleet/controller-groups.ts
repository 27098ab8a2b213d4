// Carries out what operators have ordered for groups, which goes on while the controller is paused:
// joins a founded group, and lets the assignments follow a change of members.

import { machineIdsOf, machineName } from './controller-move.ts'
import type { Round } from './controller-round.ts'
import {
  type Entry,
  type Group,
  groupName,
  isRunAs,
  leaderAmong,
  observationOf,
  runs,
} from './controller-survey.ts'
import { processName } from './ports.ts'

/** The least time that the replicas of an added group get to find each other, µs. */
const FOUNDING_MICROS_MIN = 60_000_000

/** Names the machine of each seat, and assigns it the replica. */
export function follow(round: Round, group: Group): void {
  const { gid, servers } = group
  const lacking = group.seats.filter(
    ({ machine, replica }) =>
      machine !== null &&
      !machine.record.replicas.some(entry => entry.gid === gid && isRunAs(entry, replica)),
  )
  // A machine runs one replica of a group, so its former one must be stopped first.
  if (lacking.some(({ machine }) => machine !== null && runs(machine.record, gid))) return
  const seats = machineIdsOf(group)
  const named = round.inputs.config.seats?.[gid] ?? []
  const isUnnamed = group.isManaged && seats.some((id, replica) => id !== (named[replica] ?? ''))
  if (lacking.length === 0 && !isUnnamed) return
  const reason =
    lacking.length === 0
      ? `the controller takes charge of ${groupName(gid)}, as every replica runs under an agent`
      : `the configuration puts a replica of ${groupName(gid)} on ${lacking.map(machineName).join(' and ')}, so it is started there`
  round.take({ op: 'place', gid, servers, seats }, 'follow', reason)
}

/** The base URLs of a group that has been founded and has not joined; else null. */
export function foundersOf(entries: readonly Entry[]): readonly string[] | null {
  const running = entries.filter(({ order }) => order === 'run')
  return running.every(({ founders }) => founders !== null) ? (running[0]?.founders ?? null) : null
}

/** Joins a founded group once it has a leader, so that no shard is assigned to one that never ran. */
export function join(round: Round, gid: number, entries: readonly Entry[]): void {
  const servers = foundersOf(entries)
  if (servers === null || gid === 0) return
  const present = round.survey.groups.get(gid)
  if (present !== undefined && present.servers.join() !== servers.join()) return
  if (present !== undefined && entries.some(({ founders, since }) => founders && since > 0))
    return endRefounding(round, present, entries)
  const seats = servers.map(
    (_, id) => entries.find(one => isRunAs(one, id))?.machine.record.id ?? '',
  )
  const waited = round.heldFor(`founding ${gid}`)
  const isComplete = !seats.includes('') || waited >= round.repairAfter
  const leader = leaderAmong(entries)
  if (isComplete && leader !== null) {
    return round.take(
      { op: 'join', gid, servers, seats },
      'group',
      `group ${gid} has started, so it joins`,
    )
  }
  // The machines of a first start may be started hours apart, so only an added group is given up.
  const isAdded = present === undefined && entries.every(({ since }) => since > 0)
  // Agents start added groups one at a time, so each join renews the wait of the others.
  const stalled = round.heldFor(`founding ${gid} beside ${round.survey.groups.size}`)
  const isOverdue = stalled >= Math.max(round.repairAfter, FOUNDING_MICROS_MIN)
  // A group needs all of its founders to start, and a replaced machine does not come back.
  const hasLostFounder = entries.some(
    ({ machine }) => machine.report === null && machine.record.successor !== null,
  )
  if (!isAdded || !(isOverdue || hasLostFounder)) {
    const reason = `group ${gid} joins once all of its replicas have started`
    return round.report('waiting', 'group', gid, reason)
  }
  for (const { machine, since, order } of entries) {
    if (order !== 'run') continue
    const reason = `group ${gid} is given up, as not all of its replicas have started, so ${processName(gid, machine.record.name)} is stopped: add another group`
    round.take({ op: 'stop', machine: machine.record.id, gid, since }, 'group', reason)
  }
}

/** Clears `founders` once a group that was founded again has a log, so that it is founded once. */
function endRefounding(round: Round, group: Group, entries: readonly Entry[]): void {
  if (!entries.some(entry => entry.order === 'run' && observationOf(entry)?.formation)) return
  const { gid, servers } = group
  const step = { op: 'place', gid, servers, seats: machineIdsOf(group) } as const
  round.take(step, 'group', `group ${gid} has started again, so its founding is closed`)
}
