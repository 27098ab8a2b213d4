// What each step does to the registry and the configuration. The functions change nothing, so the
// leader also calls them to find out whether a step would fail.

import { unreachable } from '../../base/assert.ts'
import type { Rules } from '../../base/rules.ts'
import type { ChangeResult } from '../changes/change.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import type { Config } from '../config/config.ts'
import type { Change } from '../operation.ts'
import { MACHINE_REPLICAS_MAX, NO_FREE_PORT, NO_HIGH_GIDS_YET, NOT_SCHEDULED } from './limits.ts'
import { findPortIndex, freePortIndex, GROUP_PORTS, runningAt, urlAt } from './ports.ts'
import type { AssignedReplica, MachineAddress, MachineRecord } from './registry.ts'
import type { Edit, FleetState } from './state.ts'
import type { Step } from './step.ts'

/** The replicated state, as the effect of a command sees it. */
export type Scene = {
  readonly fleet: FleetState
  readonly latest: Config
  /** The servers with which a group last joined, even if it has left; null if it never joined. */
  readonly formerServers: (gid: number) => readonly string[] | null
}

export type StepScene = Scene & {
  readonly rules: Rules
  readonly wallMs: number
  readonly change: (change: Change) => ChangeResult
}

type Seating = Extract<Step, { op: 'place' | 'join' }>
type Advance = Extract<Step, { op: 'stop' | 'delete' | 'forget' }>

const NO_EFFECT = 'it would change nothing'

/** The step's edit, or why the step cannot be taken. */
export function effectOfStep(step: Step, scene: StepScene): Edit | string {
  switch (step.op) {
    case 'place':
    case 'join':
      return seat(step, scene)
    case 'found':
      return found(step.gid, step.seats, scene)
    case 'stop':
    case 'delete':
    case 'forget':
      return advance(step, scene.fleet)
    case 'serve':
      return serve(step, scene)
    case 'backUp':
      if (!scene.fleet.settings.backup) return NOT_SCHEDULED
      if (scene.fleet.live(step.machine) === undefined) return notLive(step.machine)
      return { settings: { backupHost: step.machine } }
    case 'retire': {
      const record = scene.fleet.live(step.machine)
      return record === undefined ? notLive(step.machine) : { records: [asRetired(record)] }
    }
    case 'move':
    case 'defrag':
      return balance(step, scene)
    case 'note':
      return {}
    default:
      return unreachable(step)
  }
}

/** The change of the configuration that a step makes; null if it makes none. */
export function changeOf(step: Step): Change | null {
  if (step.op === 'move') return { op: 'moves', moves: step.moves, pin: null }
  return step.op === 'place' || step.op === 'join' ? seatingChange(step) : null
}

function balance(
  step: Extract<Step, { op: 'move' | 'defrag' }>,
  { fleet, change, rules, wallMs }: StepScene,
): Edit | string {
  if (!fleet.balancer.isOn) return 'the balancer is off'
  if (step.op === 'defrag') {
    const { defrags = [] } = fleet.settings
    const ordered = { gid: step.gid, replica: step.replica, at: wallMs }
    return { settings: { defrags: [...defrags, ordered].slice(-rules.defragsKept) } }
  }
  const result = change({ op: 'moves', moves: step.moves, pin: null })
  if (result.type === 'refused') return result.detail
  if (result.type !== 'config') return NO_EFFECT
  const { config } = result
  if (!step.isForLoad || config.cause.op !== 'moves') return { config }
  return { config: { ...config, cause: { ...config.cause, isForLoad: true } } }
}

function seatingChange({ op, gid, servers, seats }: Seating): Change {
  return { op: op === 'place' ? 'address' : 'join', gid, servers, seats }
}

function seat(step: Seating, { fleet, latest, change }: StepScene): Edit | string {
  const { gid, servers, seats } = step
  const result = change(seatingChange(step))
  if (result.type === 'refused') return result.detail
  const records: MachineRecord[] = []
  const portIndex = findPortIndex(gid, fleet.registry.machines)
  for (const [replica, id] of seats.entries()) {
    const record = fleet.live(id)
    if (record === undefined) {
      // A retired machine may keep its seat while another seat changes.
      if (id === '' || latest.seats?.[gid]?.[replica] === id) continue
      return notLive(id)
    }
    if (portIndex === null) return `no machine has a port for group ${gid}`
    if (!isAt(servers[replica], record, portIndex)) {
      return `replica ${gid}/${replica} does not have the address of machine ${record.name}`
    }
    const entry = runningOf(record, gid)
    if (entry?.replica === replica) {
      if (entry.founders !== null) records.push(withEntry(record, entry, { founders: null }))
      continue
    }
    const assigned = withNewEntry(record, { gid, replica, founders: null, portIndex }, fleet)
    if (typeof assigned === 'string') return assigned
    records.push(assigned)
  }
  const isNew = result.type === 'config'
  if (!isNew && records.length === 0) return NO_EFFECT
  const settings = { lastGid: Math.max(fleet.settings.lastGid, gid) }
  return { records, settings, ...(isNew && { config: result.config }) }
}

/** Gives the machines `seats` the replicas of a new group. */
export function found(gid: number, seats: readonly string[], scene: StepScene): Edit | string {
  const { fleet } = scene
  const problem = whyNoNewGroup(gid, scene)
  if (problem !== null) return problem
  const machines = seats.flatMap(id => fleet.live(id) ?? [])
  if (machines.length < seats.length) return 'one of its machines is unknown or retired'
  const portIndex = freePortIndex(gid, fleet.registry.machines, scene.latest.groups)
  if (portIndex === null) return NO_FREE_PORT
  const founders = machines.map(machine => urlAt(machine, portIndex))
  if (seats.length === 0 || new Set(founders).size < seats.length) {
    return 'each of its replicas needs a machine of its own'
  }
  const records: MachineRecord[] = []
  for (const [replica, machine] of machines.entries()) {
    const assigned = withNewEntry(machine, { gid, replica, founders, portIndex }, fleet)
    if (typeof assigned === 'string') return assigned
    records.push(assigned)
  }
  return { records, settings: { lastGid: gid } }
}

function whyNoNewGroup(gid: number, { fleet, formerServers, rules }: StepScene): string | null {
  if (gid < 1 || gid > rules.gidMax) return `a group has an id from 1 to ${rules.gidMax}`
  if (gid > GROUP_PORTS && !rules.recordsPorts) return NO_HIGH_GIDS_YET
  const { lastGid } = fleet.settings
  if (gid > lastGid && formerServers(gid) === null) return null
  return `group ids are not used twice: take one above ${Math.max(gid, lastGid)}`
}

function advance({ op, machine, gid, since }: Advance, fleet: FleetState): Edit | string {
  const record = fleet.get(machine)
  const entry = record?.replicas.find(one => one.gid === gid && one.since === since)
  if (record === undefined || entry === undefined) {
    return `machine ${record?.name ?? machine} has no such replica of group ${gid}`
  }
  if (entry.order === op) return NO_EFFECT
  if ((op === 'stop') !== (entry.order === 'run')) {
    return `replica ${gid}/${entry.replica} on machine ${record.name} has the order ${entry.order}`
  }
  if (op !== 'forget') return { records: [withEntry(record, entry, { order: op })] }
  return { records: [{ ...record, replicas: record.replicas.filter(one => one !== entry) }] }
}

function serve(
  { service, machine, keeps = [] }: Extract<Step, { op: 'serve' }>,
  { fleet, rules }: StepScene,
): Edit | string {
  const record = fleet.live(machine)
  if (record === undefined) return notLive(machine)
  const hasCopies = rules.serviceCopies > 1
  const hosts = fleet.hostsOf(service)
  const kept = hosts.filter(host => host === record || (hasCopies && keeps.includes(host.id)))
  const added = kept.includes(record)
    ? []
    : [{ ...record, services: [...record.services, service] }]
  const removed = hosts
    .filter(host => !kept.includes(host))
    .map(host => ({ ...host, services: host.services.filter(one => one !== service) }))
  const records = [...added, ...removed]
  if (records.length === 0) return NO_EFFECT
  if (!hasCopies) return { records }
  const ids = [...kept, ...added].slice(1).map(({ id }) => id)
  return { records, settings: { juniors: { ...fleet.settings.juniors, [service]: ids } } }
}

/** A retired record keeps its entries, so that a readmitted machine finds its directories. */
export function asRetired(record: MachineRecord): MachineRecord {
  const replicas = record.replicas.map(
    (entry): AssignedReplica => (entry.order === 'run' ? { ...entry, order: 'stop' } : entry),
  )
  return { ...record, state: 'retired', successor: null, drainedUntil: 0, replicas, services: [] }
}

export function runningOf(record: MachineRecord, gid: number): AssignedReplica | undefined {
  return record.replicas.find(entry => entry.gid === gid && entry.order === 'run')
}

/** Whether the URL is that of this port on the machine, however either is spelled. */
export function isAt(url: string | undefined, machine: MachineAddress, portIndex: number): boolean {
  const given = parseBaseUrl(url ?? '')
  return given !== null && given.identity === parseBaseUrl(urlAt(machine, portIndex))?.identity
}

function withEntry(
  record: MachineRecord,
  entry: AssignedReplica,
  fields: Partial<AssignedReplica>,
): MachineRecord {
  const replicas = record.replicas.map(one => (one === entry ? { ...one, ...fields } : one))
  return { ...record, replicas }
}

export function withNewEntry(
  record: MachineRecord,
  { gid, replica, founders, portIndex }: Required<Omit<AssignedReplica, 'since' | 'order'>>,
  fleet: FleetState,
): MachineRecord | string {
  const { name, replicas } = record
  const other = runningOf(record, gid)
  if (other !== undefined) return `machine ${name} still runs replica ${gid}/${other.replica}`
  const holder = runningAt(record, portIndex)
  if (holder !== undefined)
    return `on machine ${name}, group ${holder.gid} has the port of group ${gid}`
  if (replicas.length >= MACHINE_REPLICAS_MAX) {
    return `machine ${name} has ${MACHINE_REPLICAS_MAX} replicas, running or set aside, which is the limit`
  }
  const since = fleet.settings.revision + 1
  const entry: AssignedReplica = { gid, replica, since, order: 'run', founders }
  return { ...record, replicas: [...replicas, gid > GROUP_PORTS ? { ...entry, portIndex } : entry] }
}

function notLive(id: string): string {
  return `machine ${id} is unknown or retired`
}
