// The ports of a machine, which all derive from its base port, and the names of its processes.

import type { MachineAddress, Service } from './registry.ts'

/** Each group has a port between base + 100 and the archive's. */
export const MANAGED_GID_MAX = 99

/** A group id, 0 for the shardmasters, a service, or the agent. */
export type Listener = number | Service | 'agent'

const OFFSETS = { agent: 0, archive: 200, dashboard: 300 } as const

export function portOf({ basePort }: Pick<MachineAddress, 'basePort'>, listener: Listener): number {
  if (typeof listener === 'string') return basePort + OFFSETS[listener]
  return basePort + (listener === 0 ? 1 : 100 + listener)
}

/** The base URL of a process on a machine. Managed machines always use TLS. */
export function urlAt(
  machine: Pick<MachineAddress, 'host' | 'basePort'>,
  listener: Listener,
): string {
  const { host } = machine
  return `https://${host.includes(':') ? `[${host}]` : host}:${portOf(machine, listener)}`
}

const NAME_LENGTH_MAX = 64

/** The name that a deployment gives to the replica of group `gid` on a machine. */
export function processName(gid: number, machine: string): string {
  const program = gid === 0 ? 'shardmaster' : `kv${gid}`
  return `${program}-${machine.replace(/[^\w.-]/g, '.')}`.slice(0, NAME_LENGTH_MAX)
}
