// The record that a machine gets when it is admitted. admission.ts decides when that is.

import type { Rules } from '../../base/rules.ts'
import { placesOf } from '../config/config.ts'
import type { Application, FleetCommandOf } from './command.ts'
import { choicesOfFolder, withGrowth } from './growth.ts'
import { type AssignedReplica, type MachineRecord, SERVICES } from './registry.ts'
import type { Edit, FleetState } from './state.ts'
import { isAt, runningOf, type Scene } from './step-effects.ts'

/** An edit with the sentence for its history entry; null for an edit that gets none. */
export type Explained = { readonly edit: Edit; readonly reason: string | null }

/** The effect of the command; null if it has none, as when the registry has changed meanwhile. */
export function effectOfAdmit(
  { machine, silent }: FleetCommandOf<'admit'>,
  scene: Scene,
  rules: Rules,
): Explained | null {
  const { fleet } = scene
  if (fleet.isRetired(machine.id)) return null
  const known = fleet.get(machine.id)
  if (known !== undefined) return relabel(known, machine, fleet)
  if (fleet.barOn(machine, rules) !== undefined) return null
  const predecessors = predecessorsOf(machine, fleet)
  if (fleet.liveCount >= rules.machinesMax || predecessors.some(({ id }) => !silent.includes(id)))
    return null
  const { id, name, host, basePort, zone, isFilled, firstStart } = machine
  const replicas = firstEntries(machine, predecessors, scene)
  const record: MachineRecord = {
    ...{ name, host, basePort, zone, id, state: 'active', isFilled, successor: null },
    ...{ drainedUntil: 0, replicas, epoch: 0, revision: 0 },
    services: SERVICES.filter(
      one => firstStart?.services.includes(one) && fleet.hostsOf(one).length === 0,
    ),
  }
  const replaced = predecessors
    .filter(old => old.name === firstStart?.replaces)
    .map((old): MachineRecord => ({ ...old, state: 'decommissioning', successor: id }))
  const lastGid = Math.max(fleet.settings.lastGid, ...replicas.map(({ gid }) => gid))
  const settings = { lastGid, ...withGrowth(fleet, choicesOfFolder(fleet, record), rules) }
  const edit = { records: [record, ...replaced], settings, confirms: id }
  return { edit, reason: `machine ${name} is admitted${circumstances(machine, predecessors)}` }
}

/** The live machines that have the applicant's name or address, or that it is to replace. */
export function predecessorsOf(machine: Application, fleet: FleetState): readonly MachineRecord[] {
  const replaces = machine.firstStart?.replaces ?? null
  return [
    ...new Set([...fleet.alike(machine), ...(replaces === null ? [] : fleet.named(replaces))]),
  ]
}

function circumstances({ firstStart }: Application, predecessors: readonly MachineRecord[]) {
  const replaces = firstStart?.replaces ?? null
  if (replaces === null) return predecessors.length === 0 ? '' : ' with a new disk'
  const isKnown = predecessors.some(({ name }) => name === replaces)
  return isKnown ? ` and replaces ${replaces}` : `; there is no machine ${replaces} to replace`
}

/**
 * The entries for the replicas of a first start. The agent may have started them already, so one
 * that has no claim to its seat is not left out, but stopped.
 */
export function firstEntries(
  machine: Application,
  predecessors: readonly MachineRecord[],
  { latest, formerServers }: Scene,
): readonly AssignedReplica[] {
  const byGid = new Map(machine.firstStart?.replicas.map(one => [one.gid, one]))
  return [...byGid.values()].map(({ gid, replica, founders }) => {
    const listed = placesOf(latest, gid) ?? formerServers(gid)
    const seat = latest.seats?.[gid]?.[replica] ?? ''
    const isTaken =
      seat === '' ? predecessors.some(old => runningOf(old, gid)) : seat !== machine.id
    const isOwn = !isTaken && (listed === null || isAt(listed[replica], machine, gid))
    const isFounding = gid !== 0 && listed === null
    const order = isOwn ? 'run' : 'stop'
    return { gid, replica, since: 0, order, founders: isFounding ? founders : null }
  })
}

/** The labels that an operator has changed in the machine's folder; null if there are none. */
export function relabel(
  known: MachineRecord,
  machine: Application,
  fleet: FleetState,
): Explained | null {
  const { zone, isFilled } = machine
  const name = fleet.named(machine.name).length === 0 ? machine.name : known.name
  const changes = [
    ...(name === known.name ? [] : [`is now called ${name}`]),
    ...(zone === known.zone ? [] : [zone === '' ? 'now has no zone' : `is now in zone ${zone}`]),
    ...(isFilled === known.isFilled ? [] : [`is ${isFilled ? 'now' : 'no longer'} filled evenly`]),
  ]
  if (changes.length === 0) return null
  const edit = { records: [{ ...known, name, zone, isFilled }] }
  return { edit, reason: `machine ${known.name} ${changes.join(' and ')}` }
}
