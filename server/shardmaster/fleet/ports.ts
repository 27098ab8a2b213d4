// The ports of a machine, which all derive from its base port, and the names of its processes.
//
// A group listens on base + 100 + its port index, on every machine. Up to id 99 the index is the
// id. A higher id gets a free index when the group is founded, so that it stays within the range
// that firewalls have open. Each of its entries in the registry records the index.

import { assert } from '../../base/assert.ts'
import type { Address } from '../../base/contract.ts'
import { parseBaseUrl } from '../config/base-url.ts'
import type { AssignedReplica, MachineAddress, MachineRecord, Service } from './registry.ts'

/** The number of ports for groups, which lie between the API port and the archive's. */
export const GROUP_PORTS = 99

/** A group's port index, 0 for the shardmasters, a service, the agent, the API port or the front. */
export type Listener = number | Service | 'agent' | 'api' | 'front'

export type GroupPort = Pick<AssignedReplica, 'gid' | 'portIndex'>
export type Place = Pick<MachineAddress, 'host' | 'basePort'>
type Records = readonly Pick<MachineRecord, 'replicas'>[]

const OFFSETS = { agent: 0, api: 100, archive: 200, front: 279, dashboard: 300 } as const

export function portOf({ basePort }: Pick<MachineAddress, 'basePort'>, listener: Listener): number {
  if (typeof listener === 'string') return basePort + OFFSETS[listener]
  assert(listener <= GROUP_PORTS, 'a high group id is not used as a port index', listener)
  return basePort + (listener === 0 ? 1 : 100 + listener)
}

/** The base URL of a process on a machine. Managed machines always use TLS. */
export function urlAt(machine: Place, listener: Listener): string {
  const { host } = machine
  return `https://${host.includes(':') ? `[${host}]` : host}:${portOf(machine, listener)}`
}

/** Equal for two spellings of one machine's address; null if no process may have the address. */
export function endpointOf(machine: Place): string | null {
  return parseBaseUrl(urlAt(machine, 'agent'))?.identity ?? null
}

export function portIndexOf({ gid, portIndex }: GroupPort): number {
  return portIndex ?? gid
}

/** The group's port index; null for an id above 99 of which these machines have no replica. */
export function findPortIndex(gid: number, machines: Records): number | null {
  if (gid <= GROUP_PORTS) return gid
  for (const { replicas } of machines) {
    const entry = replicas.find(one => one.gid === gid)
    if (entry !== undefined) return entry.portIndex ?? null
  }
  return null
}

/** The base URL that a replica of the group has, or would have, on the machine; null as above. */
export function groupUrlAt(machine: Place, gid: number, machines: Records): string | null {
  const index = findPortIndex(gid, machines)
  return index === null ? null : urlAt(machine, index)
}

/**
 * The port index for a new group; null if all are taken. `present`: the configuration's groups.
 * The search runs downwards, away from the ids in folders that have not started yet. Its start
 * depends on the id, so that a freed port is not the next to be used.
 */
export function freePortIndex(
  gid: number,
  machines: readonly MachineRecord[],
  present: Readonly<Record<string, unknown>>,
): number | null {
  if (gid <= GROUP_PORTS) return gid
  const entries = machines.flatMap(({ state, replicas }) =>
    replicas.filter(entry => state !== 'retired' || Object.hasOwn(present, entry.gid)),
  )
  const taken = new Set(entries.map(portIndexOf))
  for (let step = 0; step < GROUP_PORTS; step++) {
    const index = GROUP_PORTS - ((gid - 1 + step) % GROUP_PORTS)
    if (!taken.has(index) && !Object.hasOwn(present, index)) return index
  }
  return null
}

/** The replica that the machine runs on this port. */
export function runningAt(
  record: MachineRecord,
  portIndex: number | null,
): AssignedReplica | undefined {
  return record.replicas.find(entry => entry.order === 'run' && portIndexOf(entry) === portIndex)
}

const NAME_LENGTH_MAX = 64

/** The name that a deployment gives to the replica of group `gid` on a machine. */
export function processName(gid: number, machine: string): string {
  const program = gid === 0 ? 'shardmaster' : `kv${gid}`
  return `${program}-${machine.replace(/[^\w.-]/g, '.')}`.slice(0, NAME_LENGTH_MAX)
}

/** The process name of a replica that one of the machines runs; otherwise its id. */
export function nameAmong(machines: readonly MachineRecord[], { gid, replica }: Address): string {
  const machine = machines.find(({ replicas }) =>
    replicas.some(one => one.gid === gid && one.replica === replica && one.order === 'run'),
  )
  return machine === undefined ? `replica ${gid}/${replica}` : processName(gid, machine.name)
}
