// What an operator's action would do, worked out with the controller's own placement. The machines
// that a preview names may differ from those that are chosen when the replicas move.

import { GID_MAX } from '../../base/limits.ts'
import { needOf, nodeName } from './controller-move.ts'
import { heirsOf } from './controller-repair.ts'
import {
  type ControllerInputs,
  type Group,
  groupName,
  type Machine,
  type Seat,
  type Survey,
  survey,
} from './controller-survey.ts'
import { countActive, GROUP_SIZE, inheritedGrowth } from './growth.ts'
import { NO_FREE_PORT } from './limits.ts'
import { fits, type Need, Placement, sharing, whyNoMachine } from './placement.ts'
import { freePortIndex, GROUP_PORTS, portOf } from './ports.ts'
import type { ActionResult } from './step.ts'

export type Preview =
  | ({ readonly type: 'allowed' } & ActionResult)
  | { readonly type: 'refused'; readonly reason: string }

/** `seats`: the machine ids for the step `found`. */
export type GroupPlan = Preview & { readonly seats?: readonly string[] }

const LOST_TRACES = ', except for the ordinary traces on the silent machine'

export function previewDecommission(inputs: ControllerInputs, name: string): Preview {
  const surveyed = survey(inputs)
  const placement = new Placement(surveyed)
  const [effects, warnings]: [string[], string[]] = [[], []]
  for (const { group, seat } of seatsOn(surveyed, name)) {
    const subject = groupName(group.gid)
    if (!group.isManaged || group.seats.length === 1) {
      const why = group.isManaged ? 'has only one replica' : 'has replicas without an agent'
      return { type: 'refused', reason: `${subject} ${why}: move it with shardctl members` }
    }
    const need = withReservations(placement, group, seat)
    const heir = heirsOf({ survey: surveyed }, seat).find(
      one => one.record.name !== name && fits(one, need),
    )
    const target = heir ?? placement.choose({ ...need, accepts: one => one.record.name !== name })
    if (target === null) {
      const reason = `${name} has a replica of ${subject}, but ${whyNoMachine(placement, need)}`
      return { type: 'refused', reason }
    }
    target.load += 1
    const { zone } = target.record
    effects.push(`${nodeName(group.gid, seat)} moves to ${target.record.name}`)
    if (group.leader === null)
      warnings.push(`${subject} has no leader: its replica cannot move yet`)
    if (sharing(zone, need.staying) > sharing(seat.machine?.record.zone ?? '', need.staying)) {
      warnings.push(`${subject} will have more than one replica in zone ${zone}`)
    }
  }
  for (const { record, report } of named(surveyed, name)) {
    for (const service of record.services) {
      const isCopied =
        report === null ? inputs.hostsOf(service).length > 1 : inputs.serviceCopies > 1
      const history = `${isCopied ? 'with' : 'without'} its history`
      const loss = isCopied && report === null && service === 'archive' ? LOST_TRACES : ''
      effects.push(`the ${service} starts on another machine, ${history}${loss}`)
    }
  }
  effects.push(`${name} is then retired, and locked out until shardctl machine readmit`)
  const { pausedBy } = inputs.registry
  if (pausedBy !== null) warnings.push('nothing moves until shardctl repair resume')
  return { type: 'allowed', effects, warnings, gid: null }
}

/** The seat's need, without the machines that the group needs for its other leaving replicas. */
function withReservations(placement: Placement, group: Group, seat: Seat): Need {
  const need = needOf(group, seat)
  const staying = need.staying.filter(({ record }) => record.state === 'active')
  const accepts = ({ address }: Machine): boolean => address !== seat.machine?.address
  for (let leaving = need.staying.length - staying.length; leaving > 0; leaving--) {
    const reserved = placement.choose({ ...need, staying, accepts })
    if (reserved !== null) staying.push(reserved)
  }
  return { ...need, staying }
}

/** Warns of each group that would have no majority without the machine. */
export function previewDrain(inputs: ControllerInputs, name: string): Preview {
  const places = seatsOn(survey(inputs), name)
  const warnings = places.flatMap(({ group, seat }) => {
    const voters = group.leader?.members.length ?? group.seats.length
    // A drain has just moved leadership, and the new leader's report may be a second away.
    const isUp = (one: Seat): boolean =>
      group.leader === null ? one.observed !== null : one.isResponding
    const others = group.seats.filter(other => other !== seat && isUp(other))
    return others.length * 2 > voters
      ? []
      : `${groupName(group.gid)} has no majority without ${name}`
  })
  const effects = [`repair leaves the ${places.length} replicas of ${name} where they are`]
  return { type: 'allowed', effects, warnings, gid: null }
}

/** Picks an unused id and the machines for a new group. */
export function planGroup(
  inputs: ControllerInputs,
  wanted: { readonly gid: number | null; readonly size: number | null },
): GroupPlan {
  const { registry, config } = inputs
  const surveyed = survey(inputs)
  const used = [...Object.keys(config.groups), ...Object.keys(config.addresses ?? {})].map(Number)
  // A high id of a group without agents does not use up the ids below it.
  const possible = [...used.filter(id => id <= GROUP_PORTS), ...surveyed.entries.keys()]
  const lastGid = Math.max(registry.lastGid, ...possible)
  let gid = wanted.gid ?? lastGid + 1
  while (wanted.gid === null && used.includes(gid)) gid += 1
  if (gid <= lastGid || used.includes(gid))
    return { type: 'refused', reason: `group id ${gid} has been used or skipped: ids only rise` }
  if (gid > GID_MAX) {
    return {
      type: 'refused',
      reason: `group ids end at ${GID_MAX}, and none is used twice`,
    }
  }
  const portIndex = freePortIndex(gid, registry.machines, config.groups)
  if (portIndex === null) return { type: 'refused', reason: NO_FREE_PORT }
  const size = wanted.size ?? defaultSize(inputs, surveyed)
  const placement = new Placement(surveyed)
  const staying: Machine[] = []
  while (staying.length < size) {
    const need = { gid, portIndex, bytes: 0, staying }
    const next = placement.choose(need)
    if (next === null) {
      const reason = `a group of ${size} replicas needs ${size} machines, but ${whyNoMachine(placement, need)}`
      return { type: 'refused', reason }
    }
    staying.push(next)
  }
  const names = staying.map(({ record }) => record.name).join(', ')
  const effects = [`group ${gid} starts on ${names}`, 'it then joins, and shards move to it']
  if (gid > GROUP_PORTS)
    effects.push(
      `it listens on the base port + ${portOf({ basePort: 0 }, portIndex)}, which must be open on every machine`,
    )
  const warnings =
    size < GROUP_SIZE ? ['a group of fewer than 3 replicas tolerates no failure'] : []
  return { type: 'allowed', effects, warnings, gid, seats: staying.map(({ record }) => record.id) }
}

/** As large as the newest group, or as large as that one is about to be. */
function defaultSize({ growth, config, registry }: ControllerInputs, { groups }: Survey): number {
  const newest = [...groups.values()].findLast(group => group.gid > 0 && !group.hasLeft)
  const size = newest?.seats.length
  if (growth === null || inheritedGrowth(growth, config) !== true) return size ?? GROUP_SIZE
  const machines = countActive(registry.machines)
  return machines < GROUP_SIZE ? (size ?? Math.max(1, machines)) : Math.max(size ?? 0, GROUP_SIZE)
}

function named({ machines }: Survey, name: string): readonly Machine[] {
  return [...machines.values()].filter(({ record }) => record.name === name)
}

function seatsOn({ groups }: Survey, name: string): readonly { group: Group; seat: Seat }[] {
  return [...groups.values()].flatMap(group =>
    group.seats.filter(seat => seat.machine?.record.name === name).map(seat => ({ group, seat })),
  )
}
