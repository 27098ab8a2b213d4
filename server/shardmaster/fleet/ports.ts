// The ports of a machine, which all derive from its base port.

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
