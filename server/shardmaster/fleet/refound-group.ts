// The action `refoundGroup`: starts a group that has lost all its disks on empty directories, since
// the controller never touches a group without a majority. The group then serves nothing until an
// operator accepts the loss (../incarnations.ts). Directories that turn up are set aside and kept.

import { placesOf } from '../config/config.ts'
import { RETRY_HINT } from '../recovery/guard.ts'
import { heirsOf } from './controller-repair.ts'
import {
  type ControllerInputs,
  type Entry,
  type Machine,
  observationOf,
  survey,
} from './controller-survey.ts'
import { NO_FREE_PORT, NO_HIGH_GIDS_YET } from './limits.ts'
import { fits, isAvailable, Placement, whyNoMachine } from './placement.ts'
import { findPortIndex, freePortIndex, GROUP_PORTS, processName, urlAt } from './ports.ts'
import type { GroupPlan } from './previews.ts'
import type { AssignedReplica, MachineRecord } from './registry.ts'
import type { Edit } from './state.ts'
import { runningOf, type StepScene, withNewEntry } from './step-effects.ts'

/** Chooses a machine for each of the group's replicas: the same one, its heir, or any that fits. */
export function planRefounding(inputs: ControllerInputs, gid: number): GroupPlan {
  const surveyed = survey(inputs)
  const group = gid === 0 ? undefined : surveyed.groups.get(gid)
  if (group === undefined || group.hasLeft)
    return refused(`there is no group ${gid}, or it has left`)
  if (!group.isManaged) return refused(`group ${gid} has replicas without an agent`)
  const entries = surveyed.entries.get(gid) ?? []
  const objection = entries.flatMap(entry => objectionOf(entry) ?? [])[0]
  if (objection !== undefined) return refused(objection)
  const placement = new Placement(surveyed)
  const chosen = group.seats.map(({ machine }) =>
    machine && isAvailable(machine) ? machine : null,
  )
  for (const [index, seat] of group.seats.entries()) {
    const need = {
      gid,
      portIndex: group.portIndex,
      bytes: 0,
      staying: chosen.filter(one => one !== null),
    }
    const heir = heirsOf({ survey: surveyed }, seat).find(one => fits(one, need))
    chosen[index] ??= heir ?? placement.choose(need)
    if (chosen[index] === null) {
      return refused(
        `group ${gid} needs ${chosen.length} machines to begin empty, but ${whyNoMachine(placement, need)}`,
      )
    }
  }
  const machines = chosen.filter(one => one !== null)
  const silent = entries.filter(({ order, machine }) => order === 'run' && machine.report === null)
  const lost = [...new Set(silent.map(({ machine }) => machine))]
  const gone = lost.filter(({ address }) => !machines.some(one => one.address === address))
  return {
    ...{ type: 'allowed', gid, seats: machines.map(({ record }) => record.id) },
    effects: [`group ${gid} starts with empty directories on ${namesOf(machines)}`],
    warnings:
      gone.length === 0
        ? []
        : [
            `switch off ${namesOf(gone)} for good, and afterwards run shardctl machine decommission`,
          ],
  }
}

/** Why the replica shows that the group may still have data; null if it does not. */
function objectionOf(entry: Entry): string | null {
  const { gid, order, machine } = entry
  if (order !== 'run' || machine.report === null) return null
  const name = processName(gid, machine.record.name)
  const observed = observationOf(entry)
  if (observed === null) {
    return `${name} does not respond: move its directory away if it is damaged; ${RETRY_HINT}`
  }
  const hasLog =
    observed.decided > 0 || (observed.formation !== null && observed.role !== 'stranger')
  return hasLog ? `${name} has a log: run shardctl recover ${gid} for a new preview` : null
}

/** `machines`: their ids, in the order of the group's replica ids. Returns why it fails, if so. */
export function refound(gid: number, machines: readonly string[], scene: StepScene): Edit | string {
  const { fleet, latest } = scene
  const places = placesOf(latest, gid) ?? []
  const ids = [...places.keys()].filter(id => places[id] !== '')
  const records = machines.flatMap(id => fleet.live(id) ?? [])
  if (records.length !== ids.length) return `group ${gid} or its machines have changed: try again`
  if (gid > GROUP_PORTS && !scene.rules.recordsPorts) return NO_HIGH_GIDS_YET
  const all = fleet.registry.machines
  const portIndex = findPortIndex(gid, all) ?? freePortIndex(gid, all, latest.groups)
  if (portIndex === null) return NO_FREE_PORT
  const recordAt = places.map((_, id) => records[ids.indexOf(id)])
  const servers = recordAt.map(record => (record === undefined ? '' : urlAt(record, portIndex)))
  const seats = recordAt.map(record => record?.id ?? '')
  const result = scene.change({ op: 'address', gid, servers, seats })
  if (result.type === 'refused') return result.detail
  const former = all.filter(record => runningOf(record, gid))
  const changed = new Map(former.map(record => [record.id, withStopped(record, gid)]))
  for (const [replica, record] of recordAt.entries()) {
    if (record === undefined) continue
    const entry = { gid, replica, founders: servers, portIndex }
    const assigned = withNewEntry(changed.get(record.id) ?? record, entry, fleet)
    if (typeof assigned === 'string') return assigned
    changed.set(record.id, assigned)
  }
  const config = result.type === 'config' && { config: result.config }
  return { records: [...changed.values()], ...config }
}

function withStopped(record: MachineRecord, gid: number): MachineRecord {
  const running = runningOf(record, gid)
  const replicas = record.replicas.map(
    (entry): AssignedReplica => (entry === running ? { ...entry, order: 'stop' } : entry),
  )
  return { ...record, replicas }
}

function namesOf(machines: readonly Machine[]): string {
  return machines.map(({ record }) => record.name).join(', ')
}

function refused(reason: string): GroupPlan {
  return { type: 'refused', reason }
}
