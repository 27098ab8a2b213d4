// Spreads each group over the zones, and evens out the machines' numbers of replicas. Both end:
// spreading lowers the number of replicas that share a zone, and evening out never raises it.

import { type Move, machineName, move, needOf } from './controller-move.ts'
import { hasFailedOn } from './controller-repair.ts'
import type { Round } from './controller-round.ts'
import { type Group, groupName, isAtFullStrength, type Machine } from './controller-survey.ts'
import { hasRoom, sharing } from './placement.ts'

/** A machine must have responded for this long, or for `repair after`, before it is filled, µs. */
const STEADY_MICROS = 10_000_000
/** Copies that may run at once when no replica is missing. They compete with clients. */
const COPIES_MAX = 4

export function balance(round: Round): void {
  const { placement, survey } = round
  const filled = placement.machines.filter(one => one.record.isFilled && hasRoom(one, 0))
  const steady = new Set(filled.filter(machine => isSteady(round, machine)))
  // Repairs and decommissioning go first, unless they are blocked.
  const isBusy = round.work.some(one => one.state === 'waiting' && one.purpose !== 'clean-up')
  if (isBusy) return
  let copies = round.work.filter(({ state }) => state === 'running').length
  const groups = [...survey.groups.values()].filter(
    group =>
      group.isManaged &&
      !group.hasLeft &&
      group.seats.length > 1 &&
      round.isCurrent(group) &&
      isAtFullStrength(group),
  )
  const candidates = { filled: new Set(filled), steady, leastLoads: leastLoadsOf(filled) }
  for (const improve of [spread, evenOut]) {
    for (const group of groups) {
      if (copies >= COPIES_MAX) return
      if (round.changed.has(group.gid) || !improve(round, group, candidates)) continue
      copies += 1
      candidates.leastLoads = leastLoadsOf(filled)
    }
    if (round.work.some(({ purpose }) => purpose === 'spread')) return
  }
}

/** Must be asked in every round in which the machine responds, since it keeps the timer. */
export function isSteady(round: Round, { record }: Machine): boolean {
  return round.heldFor(`up ${record.id}`) >= Math.min(STEADY_MICROS, round.repairAfter)
}

type Candidates = {
  readonly filled: ReadonlySet<Machine>
  readonly steady: ReadonlySet<Machine>
  /** Each zone with the lowest load of its machines in `filled`. */
  readonly leastLoads: readonly (readonly [zone: string, load: number])[]
}

function leastLoadsOf(machines: readonly Machine[]): Candidates['leastLoads'] {
  const zones = Map.groupBy(machines, ({ record }) => record.zone)
  return [...zones].map(([zone, own]) => [zone, Math.min(...own.map(({ load }) => load))])
}

function spread(round: Round, group: Group, candidates: Candidates): boolean {
  for (const seat of busiestFirst(group)) {
    const zone = seat.machine?.record.zone ?? ''
    const need = needOf(group, seat)
    const shared = sharing(zone, need.staying)
    if (shared === 0 || !round.placement.hasZoneBelow(shared, need.staying)) continue
    const isBetter = ({ record }: Machine) => sharing(record.zone, need.staying) < shared
    const cause = `${groupName(group.gid)} has ${shared + 1} replicas in zone ${zone}`
    if (tryMove(round, { group, seat, purpose: 'spread', cause }, candidates, isBetter)) return true
  }
  return false
}

/** Programs name the shardmasters' addresses, so those never move just to even out. */
function evenOut(round: Round, group: Group, candidates: Candidates): boolean {
  if (group.gid === 0) return false
  for (const seat of busiestFirst(group)) {
    const from = seat.machine
    if (from === null || !from.record.isFilled) continue
    const lighter = candidates.leastLoads.filter(([, load]) => load + 2 <= from.load)
    if (lighter.length === 0) continue
    const { staying } = needOf(group, seat)
    const shared = sharing(from.record.zone, staying)
    // Zones can stay uneven for ever. Without this, each round would search all machines for each seat.
    if (lighter.every(([zone]) => sharing(zone, staying) > shared)) continue
    const isBetter = ({ record, load }: Machine) =>
      load + 2 <= from.load && sharing(record.zone, staying) <= shared
    const cause = `${machineName(seat)} has ${from.load} replicas, at least two more than another machine`
    if (tryMove(round, { group, seat, purpose: 'even-out', cause }, candidates, isBetter))
      return true
  }
  return false
}

/** True if the replica moves, or will once its target is ready. */
function tryMove(
  round: Round,
  wanted: Omit<Move, 'target'>,
  { filled, steady }: Candidates,
  isBetter: (machine: Machine) => boolean,
): boolean {
  const { group, seat, purpose, cause } = wanted
  const accepts = (machine: Machine): boolean =>
    filled.has(machine) && isBetter(machine) && !hasFailedOn(round, group.gid, machine)
  const target = round.placement.choose({ ...needOf(group, seat), accepts })
  if (target === null) return false
  if (steady.has(target) && !target.isReceiving) move(round, { ...wanted, target })
  else {
    const why = target.isReceiving
      ? 'is receiving another replica'
      : 'must first stay up for a while'
    round.report('waiting', purpose, group.gid, `${cause}; ${target.record.name} ${why}`)
  }
  return true
}

function busiestFirst({ seats }: Group): Group['seats'] {
  return seats.toSorted((one, other) => (other.machine?.load ?? 0) - (one.machine?.load ?? 0))
}
