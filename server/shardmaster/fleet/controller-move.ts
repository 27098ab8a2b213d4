// Builds the step that moves one replica to another machine. It is the change that
// `shardctl members replace` makes: the group promotes the learner, and keeps the old replica as a
// voter until then if it responds (paxos/promotion.ts).

import { assert, isStrict } from '../../base/assert.ts'
import { withReplica } from '../members/member-changes.ts'
import type { Round } from './controller-round.ts'
import type { Group, Machine, Seat } from './controller-survey.ts'
import type { Need } from './placement.ts'
import { processName, urlAt } from './ports.ts'
import type { Purpose } from './step.ts'

/** Replica ids run from 0 to 8. */
const IDS = [0, 1, 2, 3, 4, 5, 6, 7, 8]

export type Move = {
  readonly group: Group
  readonly seat: Seat
  readonly target: Machine
  readonly purpose: Purpose
  /** Why the replica moves, as a clause. */
  readonly cause: string
  /** The id that the replica has on the target already. */
  readonly replica?: number
}

export function needOf({ gid, portIndex, seats, leader }: Group, leaving: Seat): Need {
  const staying = seats.flatMap(seat => (seat === leaving ? [] : (seat.machine ?? [])))
  return { gid, portIndex, bytes: leader?.bytes ?? 0, staying }
}

export function move(round: Round, { group, seat, target, purpose, cause, ...given }: Move): void {
  const { gid, portIndex } = group
  assert(portIndex !== null, 'a group whose leader an agent reports has a port', gid)
  // At the same address the id stays, and the learner replaces its earlier incarnation.
  const isInPlace = seat.machine?.address === target.address
  const replica = given.replica ?? (isInPlace ? seat.replica : freeId(round, group))
  if (replica === undefined) {
    const reason = `${nodeName(gid, seat)} cannot move, as its group has no free replica id: run shardctl members remove on one`
    return round.report('blocked', purpose, gid, reason)
  }
  const edited = (list: readonly string[], added: string): readonly string[] =>
    withReplica(list.with(seat.replica, ''), replica, added)
  const servers = edited(group.servers, urlAt(target.record, portIndex))
  const seats = edited(machineIdsOf(group), target.record.id)
  if (isStrict)
    assert(group.leader !== null, 'no replica of a group without a leader is moved', gid)
  if (isStrict)
    assert(
      replica === seat.replica || !group.servers[replica],
      "a move takes no other replica's id",
      gid,
    )
  if (isStrict) assert(target.report !== null, 'no replica is moved to a silent machine', gid)
  if (isStrict)
    assert(
      seats.indexOf(target.record.id) === seats.lastIndexOf(target.record.id),
      'a machine has one seat in a group',
      gid,
    )
  const effect = isInPlace
    ? `${nodeName(gid, seat)} is rebuilt in place`
    : `${processName(gid, target.record.name)} replaces ${nodeName(gid, seat)}`
  round.take({ op: 'place', gid, servers, seats }, purpose, `${cause}, so ${effect}`)
  round.report('running', purpose, gid, effect)
  round.remember(`purpose ${gid}`, purpose)
  target.load += 1
  target.isReceiving = true
  if (seat.machine !== null) seat.machine.load -= 1
}

/** Machine ids by replica id, with '' for an unused id or an unmanaged seat. */
export function machineIdsOf({ servers, seats }: Group): readonly string[] {
  return servers.map((_, id) => seats.find(({ replica }) => replica === id)?.machineId ?? '')
}

/**
 * An id without a seat or a vote. Prefers one that no directory has, since a machine that returns
 * starts its old replicas until it hears from the shardmasters.
 */
export function freeId({ survey }: Round, { gid, servers, leader }: Group): number | undefined {
  const free = IDS.filter(id => !servers[id] && !leader?.members.some(one => one.replica === id))
  const entries = survey.entries.get(gid) ?? []
  return free.find(id => !entries.some(({ replica }) => replica === id)) ?? free[0]
}

export function machineName({ machine, machineId }: Seat): string {
  return machine?.record.name ?? `the unknown machine ${machineId}`
}

/** The process name of the replica in a seat, or its id if the machine is unknown. */
export function nodeName(gid: number, seat: Seat): string {
  const machine = machineName(seat)
  return seat.machine ? processName(gid, machine) : `replica ${gid}/${seat.replica} on ${machine}`
}
