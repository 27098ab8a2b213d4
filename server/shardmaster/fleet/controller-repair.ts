// Replaces replicas that are lost, and moves replicas off machines that are being decommissioned.

import type { Loss } from './controller-losses.ts'
import { type Move, machineName, move, needOf, nodeName } from './controller-move.ts'
import type { Round } from './controller-round.ts'
import {
  type Group,
  groupName,
  isAtFullStrength,
  isRunAs,
  type Machine,
  otherDiskOf,
  type Seat,
} from './controller-survey.ts'
import { fits, isAvailable, whyNoMachine } from './placement.ts'
import type { Purpose } from './step.ts'

/** A machine on which a copy failed is avoided for this many times `repair after`. */
const AVOIDED_FOR = 10

type Wanted = Omit<Move, 'target'>

/** Takes at most one step for the group. `losses` is in the order of its seats. */
export function repair(round: Round, group: Group, losses: readonly Loss[]): void {
  const { gid, seats, leader } = group
  const stateOf = (seat: Seat) => losses[seats.indexOf(seat)]?.state
  const isGone = (seat: Seat): boolean =>
    stateOf(seat) === 'lost' ||
    stateOf(seat) === 'stalled' ||
    (isLeaving(seat) && (stateOf(seat) === 'down' || !seat.isVoter)) ||
    (stateOf(seat) === 'down' && hasOtherDisk(round, seat))
  const gone = seats.filter(isGone)
  if (leader === null) {
    const reason = `${groupName(gid)} has no leader with a majority, and is left alone: if its disks are lost, run shardctl recover ${gid}`
    if (gone.length > 0) round.report('blocked', 'repair', gid, reason)
    else round.report('waiting', 'repair', gid, `${groupName(gid)} reports no leader`)
    return
  }
  if (isChanging(round, group, seat => !isGone(seat) && stateOf(seat) === 'alive')) return
  // A failed learner goes first: a voter that it was to replace may be waiting for it.
  const seat = gone.find(({ isVoter }) => !isVoter) ?? gone[0]
  if (seat !== undefined) {
    const purpose = isLeaving(seat) ? 'decommission' : 'repair'
    return replace(round, {
      group,
      seat,
      purpose,
      cause: causeOf(round, group, seat, stateOf(seat)),
    })
  }
  for (const [index, down] of seats.entries()) {
    if (stateOf(down) !== 'down') continue
    const seconds = Math.ceil((losses[index]?.remaining ?? 0) / 1e6)
    const until = down.machine?.isDrained
      ? 'its machine is drained'
      : round.placement.choose(needOf(group, down)) === null
        ? `repair is due in ${seconds} s, but no other machine can take the replica`
        : `repair begins in ${seconds} s`
    const reason = `${nodeName(gid, down)} is down: ${until}`
    round.report('waiting', 'repair', gid, reason)
  }
}

/** Moves a working replica off a machine that is being decommissioned. */
export function decommission(round: Round, group: Group): void {
  const { gid, seats } = group
  const seat = seats.find(isLeaving)
  if (seat === undefined || round.changed.has(gid)) return
  const cause = `${machineName(seat)} is being decommissioned`
  if (!group.isManaged || seats.length === 1) {
    const why = group.isManaged ? 'has only one replica' : 'has replicas without an agent'
    const reason = `${cause}, but ${groupName(gid)} ${why}: move it with shardctl members`
    return round.report('blocked', 'decommission', gid, reason)
  }
  if (round.isCurrent(group) && isAtFullStrength(group)) {
    return replace(round, { group, seat, purpose: 'decommission', cause })
  }
  const reason = `${cause}, which waits until ${groupName(gid)} is at full strength`
  round.report('waiting', 'decommission', gid, reason)
}

/** Whether a copy of the group has recently failed on the machine. */
export function hasFailedOn(round: Round, gid: number, { record }: Machine): boolean {
  return failuresOf(round, gid).some(({ id }) => id === record.id)
}

type Failure = { readonly id: string; readonly at: number }

/** Must be called for every group in every round, which keeps the list. */
export function failuresOf(round: Round, gid: number): readonly Failure[] {
  const failures = round.recall<readonly Failure[]>(`failed ${gid}`) ?? []
  const recent = failures.filter(({ at }) => round.now - at < AVOIDED_FOR * round.repairAfter)
  return recent.length === 0 ? recent : round.remember(`failed ${gid}`, recent)
}

/** Reports a change of the group that is under way. There is one at a time. */
function isChanging(round: Round, group: Group, isAlive: (seat: Seat) => boolean): boolean {
  const { gid, seats } = group
  const learner = seats.find(
    seat => !seat.isVoter && (isAlive(seat) || isStarting(round, gid, seat)),
  )
  const isCurrent = round.isCurrent(group)
  const isRemoving =
    seats.every(({ isVoter }) => isVoter) && group.leader?.members.length !== seats.length
  if (isCurrent && learner === undefined && !isRemoving) return false
  const purpose = round.first<Purpose>(`purpose ${gid}`, 'follow')
  const reason = !isCurrent
    ? `${groupName(gid)} has yet to adopt its newest configuration`
    : learner === undefined
      ? `${groupName(gid)} is removing a voter`
      : `${nodeName(gid, learner)} is catching up`
  round.report('running', purpose, gid, reason)
  return true
}

/** The learner's agent responds, and has had less than `repair after` to start it. */
function isStarting(round: Round, gid: number, seat: Seat): boolean {
  if (seat.observed !== null || seat.machine === null || !isAvailable(seat.machine)) return false
  return round.heldFor(`starting ${gid}/${seat.replica} ${seat.machineId}`) < round.repairAfter
}

function replace(round: Round, wanted: Wanted): void {
  const { group, seat, purpose, cause } = wanted
  const { gid } = group
  const returned = returnedDisk(round, wanted)
  if (returned !== null) return move(round, { ...wanted, target: returned })
  const need = needOf(group, seat)
  const heirs = heirsOf(round, seat).filter(heir => fits(heir, need))
  const accepts = (machine: Machine): boolean => !hasFailedOn(round, gid, machine)
  const target = heirs.find(accepts) ?? round.placement.choose({ ...need, accepts })
  if (target?.isReceiving === true) {
    const reason = `${cause}; ${groupName(gid)} waits for another copy to ${target.record.name}`
    return round.report('waiting', purpose, gid, reason)
  }
  const next = target === null ? (keptVoter(round, wanted) ?? secondTry(round, wanted)) : { target }
  if (next === null) {
    const healthy = group.seats.filter(({ isResponding }) => isResponding).length
    const state = `${groupName(gid)} has ${healthy} of ${group.seats.length} replicas`
    const reason = `${purpose === 'repair' ? state : cause}, but ${whyNoMachine(round.placement, need)}`
    return round.report('blocked', purpose, gid, reason)
  }
  if (!seat.isVoter) {
    const failure: Failure = { id: seat.machineId, at: round.now }
    round.remember(`failed ${gid}`, [...failuresOf(round, gid), failure])
  }
  move(round, { ...wanted, ...next })
}

/** The machines that should get the replica if they can: its successor, or its own new disk. */
export function heirsOf(
  { survey }: Pick<Round, 'survey'>,
  { machine }: Pick<Seat, 'machine'>,
): readonly Machine[] {
  if (machine === null) return []
  const successor = survey.machines.get(machine.record.successor ?? '')
  return [successor, otherDiskOf(machine, survey)].flatMap(heir => heir ?? [])
}

/** The disk that the seat's machine had before, if it is back and still runs this very replica. */
function returnedDisk({ survey }: Round, { group, seat }: Wanted): Machine | null {
  const disk = seat.machine && otherDiskOf(seat.machine, survey)
  const entries = disk !== null && isAvailable(disk) ? disk.record.replicas : []
  return entries.some(entry => entry.gid === group.gid && isRunAs(entry, seat.replica))
    ? disk
    : null
}

/** The voter that a failed learner was to replace, which takes its seat back. */
function keptVoter(
  { survey }: Round,
  { group, seat }: Wanted,
): Pick<Move, 'target' | 'replica'> | null {
  const { gid, servers, leader } = group
  if (seat.isVoter) return null
  const entry = survey.entries.get(gid)?.find(({ order, replica, machine }) => {
    const votes = leader?.members.some(member => member.replica === replica) === true
    return order === 'run' && votes && !servers[replica] && machine.report !== null
  })
  return entry === undefined ? null : { target: entry.machine, replica: entry.replica }
}

/** A machine on which a copy has failed is better than none for a group that lacks a replica. */
function secondTry(round: Round, { group, seat }: Wanted): Pick<Move, 'target'> | null {
  if (seat.isResponding) return null
  const target = round.placement.choose(needOf(group, seat))
  return target === null || target.isReceiving ? null : { target }
}

function isLeaving({ machine }: Seat): boolean {
  return machine?.record.state === 'decommissioning'
}

/** The new disk was admitted only after the old one had been silent for `repair after`. */
function hasOtherDisk({ survey, now, repairAfter }: Round, { machine }: Seat): boolean {
  const isSilent = machine !== null && now - machine.heardAt >= repairAfter
  return isSilent && otherDiskOf(machine, survey) !== null
}

function causeOf(
  round: Round,
  { gid }: Group,
  seat: Seat,
  state: Loss['state'] | undefined,
): string {
  const name = machineName(seat)
  if (isLeaving(seat)) return `${name} is being decommissioned`
  if (hasOtherDisk(round, seat)) return `${name} has lost its disk`
  if (state === 'stalled') return `the copy of ${groupName(gid)} to ${name} makes no progress`
  return `${nodeName(gid, seat)} has been down for ${round.repairAfter / 1e6} s`
}
