// Joins the registry, the configuration and the agents' reports into one picture of machines and
// groups, from which the controller and the previews decide.

import type { Now } from '../../base/contract.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { BackupPlan } from './backup-schedule.ts'
import type { Growth } from './growth.ts'
import { findPortIndex, portIndexOf, portOf, urlAt } from './ports.ts'
import type { AssignedReplica, MachineRecord, Registry, Service } from './registry.ts'
import type { Contact, MachineReport, ReplicaObservation } from './report.ts'
import { isAt } from './step-effects.ts'
import { MACHINE_SILENT_MS } from './view.ts'

export type ControllerInputs = {
  readonly registry: Registry
  readonly config: Config
  /** The shardmasters' base URLs by replica id, used while the configuration has none. */
  readonly shardmasters: readonly string[]
  /** The servers with which a group that has left had joined; null if its members cannot change. */
  readonly formerServers: (gid: number) => readonly string[] | null
  /** The machines that run a service, the longest-serving first, and how many it should have. */
  readonly hostsOf: (service: Service) => readonly MachineRecord[]
  readonly serviceCopies: number
  /** Null below cluster version 7. */
  readonly growth: Growth | null
  /** The scheduled backup, and the id of the machine that was last given it. */
  readonly backup: BackupPlan | null
  readonly backupHost: string | null
  /** Machine id → its last verified report to this leader. */
  readonly contacts: ReadonlyMap<string, Contact>
  /** Machine id → a recent report from the address to which it is moving. */
  readonly arrivals: ReadonlyMap<string, Contact>
  /** Some group reports holding a shard that belongs to another. */
  readonly isHandingOver: boolean
  readonly isUpgrading: boolean
  /** The shardmasters have lost data at some time, and were rebuilt. */
  readonly isRebuilt: boolean
  /** Why the configuration must not be changed or trusted, as before a rebuild; else null. */
  readonly obstacle: string | null
  /** When this leader was elected, µs. */
  readonly electedAt: number
  readonly now: Now
}

/** A voter that its leader has heard within this many µs counts as responding. */
export const RESPONSIVE_MICROS = 2_000_000

export type Machine = {
  readonly record: MachineRecord
  /** Equal for the records of one machine before and after the loss of its disk. */
  readonly address: string
  /** Null if the machine is silent. */
  readonly report: MachineReport | null
  /** When it last reported, or else when the leader was elected, µs. */
  readonly heardAt: number
  readonly isDrained: boolean
  /** The replicas that it has or is about to get. Rises and falls as moves are planned. */
  load: number
  /** A replica is being copied to it. */
  isReceiving: boolean
}

/** A replica that the configuration lists. */
export type Seat = {
  readonly replica: number
  /** '' if no agent runs the replica. */
  readonly machineId: string
  /** Null if the registry lacks the machine, as it may after a recovery. */
  readonly machine: Machine | null
  readonly observed: ReplicaObservation | null
  /** By the word of the group's leader. Without one, every seat counts as a silent voter. */
  readonly isVoter: boolean
  readonly isResponding: boolean
}

export type Leader = ReplicaObservation & { readonly replica: number; readonly heardAt: number }

export type Group = {
  readonly gid: number
  /** Null for an id above 99 that no machine has. */
  readonly portIndex: number | null
  /** Base URLs by replica id, with '' for an unused id. */
  readonly servers: readonly string[]
  readonly seats: readonly Seat[]
  /** Null unless an agent reports a leader that a majority responds to. */
  readonly leader: Leader | null
  /** All of its replicas run under agents. */
  readonly isManaged: boolean
  /** It has left the configuration, and is repaired until its shards are handed off. */
  readonly hasLeft: boolean
}

export type Entry = AssignedReplica & { readonly machine: Machine }

export type Survey = {
  /** By id. Leaves out retired machines. */
  readonly machines: ReadonlyMap<string, Machine>
  /** By address: one record, or more after the loss of a disk. */
  readonly machinesAt: ReadonlyMap<string, readonly Machine[]>
  /** By gid: the shardmasters, the configuration's groups, and those that still hand off shards. */
  readonly groups: ReadonlyMap<number, Group>
  /** The registry's replicas by gid, also of groups that have left or not yet joined. */
  readonly entries: ReadonlyMap<number, readonly Entry[]>
}

export function survey(inputs: ControllerInputs): Survey {
  const live = inputs.registry.machines.filter(({ state }) => state !== 'retired')
  const all = live.map(record => machineOf(record, inputs))
  const machines = new Map(all.map(machine => [machine.record.id, machine]))
  const machinesAt = Map.groupBy(all, ({ address }) => address)
  const entries = Map.groupBy(
    all.flatMap(machine => machine.record.replicas.map(entry => ({ ...entry, machine }))),
    ({ gid }) => gid,
  )
  const known = { machines, machinesAt, entries }
  const departing = [...entries].flatMap(([gid, own]) => (isDeparting(gid, own, inputs) ? gid : []))
  const gids = [0, ...Object.keys(inputs.config.groups).map(Number), ...departing]
  const groups = new Map(gids.map(gid => [gid, groupOf(gid, known, inputs)]))
  for (const { seats, hasLeft } of groups.values()) {
    for (const { machine, isVoter } of seats) {
      if (machine === null) continue
      // Evening out must not make room for a replica that is about to be deleted.
      if (!hasLeft) machine.load += 1
      if (!isVoter) machine.isReceiving = true
    }
  }
  for (const { gid, founders, order, machine } of [...entries.values()].flat()) {
    if (founders !== null && order === 'run' && !groups.has(gid)) machine.load += 1
  }
  return { ...known, groups }
}

function isUnlisted(gid: number, { groups }: Config): boolean {
  return gid !== 0 && !Object.hasOwn(groups, gid)
}

/** Whether the group has left, and is kept running for its shards or for an unfinished handoff. */
function isDeparting(gid: number, entries: readonly Entry[], inputs: ControllerInputs): boolean {
  const { config, formerServers, isHandingOver } = inputs
  if (!isUnlisted(gid, config)) return false
  const running = entries.filter(({ order, founders }) => order === 'run' && founders === null)
  if (running.length === 0 || formerServers(gid) === null) return false
  const leader = leaderAmong(entries)
  if (leader !== null) return !leader.isEmpty || isHandingOver
  if (config.abandoned?.[gid] !== undefined) return false
  return running.some(entry => observationOf(entry)?.isEmpty === false)
}

function machineOf(record: MachineRecord, { contacts, electedAt, now }: ControllerInputs): Machine {
  const contact = contacts.get(record.id)
  const isHeard = contact !== undefined && now.micros - contact.at < MACHINE_SILENT_MS * 1000
  return {
    record,
    address: identityOf(urlAt(record, 'agent')),
    report: isHeard ? contact.report : null,
    heardAt: contact?.at ?? electedAt,
    isDrained: record.drainedUntil > now.wallMs,
    load: 0,
    isReceiving: false,
  }
}

function groupOf(gid: number, known: Omit<Survey, 'groups'>, inputs: ControllerInputs): Group {
  const hasLeft = isUnlisted(gid, inputs.config)
  const servers =
    placesOf(inputs.config, gid) ??
    (hasLeft ? inputs.formerServers(gid) : inputs.shardmasters) ??
    []
  const entries = known.entries.get(gid) ?? []
  const leader = leaderAmong(entries)
  const portIndex = findPortIndex(gid, inputs.registry.machines)
  const seats = servers.flatMap((url, replica): Seat[] => {
    if (url === '') return []
    // During a swap, the record at this address is that of the machine that has left it.
    const hasArrived = (one: Entry): boolean => {
      const address = inputs.arrivals.get(one.machine.record.id)?.report
      return address !== undefined && isRunAs(one, replica) && isAt(url, address, portIndexOf(one))
    }
    const machineId =
      inputs.config.seats?.[gid]?.[replica] ||
      (entries.some(hasArrived) ? '' : machineIdAt(url, { gid, portIndex }, known))
    const machine = known.machines.get(machineId) ?? null
    const entry = entries.find(one => one.machine === machine && isRunAs(one, replica))
    const observed = entry === undefined ? null : observationOf(entry)
    const member = leader?.members.find(one => one.replica === replica)
    const isMember = (one: Entry) => observationOf(one)?.incarnation === member?.incarnation
    // A seat that is not seen counts as its id's voter, unless that is seen elsewhere.
    const isSame =
      entry !== undefined && observed !== null ? isMember(entry) : !entries.some(isMember)
    const votes = member !== undefined && isSame
    const isResponding = votes && (member.silentMicros ?? 0) < RESPONSIVE_MICROS
    return [
      { replica, machineId, machine, observed, isVoter: leader === null || votes, isResponding },
    ]
  })
  const isManaged = seats.length > 0 && seats.every(({ machineId }) => machineId !== '')
  return { gid, portIndex, servers, seats, leader, isManaged, hasLeft }
}

/**
 * The registered machine on which a replica of the group has this URL; '' if there is none. Of two
 * records at one address, the one that has the replica goes first, then the one that responds.
 */
function machineIdAt(
  url: string,
  { gid, portIndex }: Pick<Group, 'gid' | 'portIndex'>,
  { machinesAt }: Omit<Survey, 'groups'>,
): string {
  if (portIndex === null) return ''
  const [, host = '', port = ''] = /^https:\/\/\[?(.+?)\]?:(\d+)\/?$/.exec(url) ?? []
  const basePort = Number(port) - portOf({ basePort: 0 }, portIndex)
  const records = machinesAt.get(identityOf(urlAt({ host, basePort }, 'agent'))) ?? []
  const found =
    records.find(({ record }) => runs(record, gid)) ??
    records.find(({ report }) => report !== null) ??
    // A record that was guessed after a rebuild (merge.ts) may be of a disk that has been replaced.
    records.find(({ record }) => record.revision > 0)
  return found?.record.id ?? ''
}

/** The leader that a majority responds to. Of several, which a recovery can leave, the newest. */
export function leaderAmong(entries: readonly Entry[]): Leader | null {
  const leaders = entries.flatMap((entry): Leader[] => {
    const observed = observationOf(entry)
    if (observed?.role !== 'leader' || observed.needsRecovery) return []
    const { members } = observed
    const responding = members.filter(one => (one.silentMicros ?? 0) < RESPONSIVE_MICROS)
    if (responding.length * 2 <= members.length) return []
    return [{ ...observed, replica: entry.replica, heardAt: entry.machine.heardAt }]
  })
  leaders.sort((a, b) => membersConfigOf(b) - membersConfigOf(a) || b.decided - a.decided)
  return leaders[0] ?? null
}

/** The number of the configuration whose seats a replica goes by; −1 if it has none. */
export function membersConfigOf(observed: ReplicaObservation | null): number {
  return observed?.membersConfig ?? observed?.config ?? -1
}

export function observationOf({ machine, gid, since }: Entry): ReplicaObservation | null {
  const reported = machine.report?.replicas.find(one => one.gid === gid && one.since === since)
  return reported?.observed ?? null
}

export function isRunAs(entry: AssignedReplica, replica: number): boolean {
  return entry.order === 'run' && entry.replica === replica
}

export function runs({ replicas }: MachineRecord, gid: number): boolean {
  return replicas.some(entry => entry.gid === gid && entry.order === 'run')
}

/** The voters are exactly the seats, and both the leader and their agents see them all. */
export function isAtFullStrength({ seats, leader }: Group): boolean {
  const areHealthy = seats.every(seat => seat.isResponding && seat.observed !== null)
  return areHealthy && leader?.members.length === seats.length
}

/** Another record at the machine's address that responds: the same machine with another disk. */
export function otherDiskOf(machine: Machine, { machinesAt }: Survey): Machine | null {
  const records = machinesAt.get(machine.address) ?? []
  return records.find(other => other !== machine && other.report !== null) ?? null
}

export function groupName(gid: number): string {
  return gid === 0 ? 'the shardmaster group' : `group ${gid}`
}

function identityOf(url: string): string {
  return parseBaseUrl(url)?.identity ?? url
}
