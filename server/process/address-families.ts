// Serves IPv4 and IPv6 from one socket.

import { once } from 'node:events'
import type { Server, Socket } from 'node:net'
import type { HostPort } from './flag-values.ts'
import { hasCode } from './foreign-errors.ts'

/** All addresses of both families. Node clears IPV6_V6ONLY, whatever the system's default. */
export const ALL_ADDRESSES = '::'

const MAPPED_IPV4 = /^::ffff:(?=\d+\.)/

/** Rejects if the address cannot be bound. On a system without IPv6, `::` stands for 0.0.0.0. */
export async function listenOn(server: Server, { host, port }: HostPort): Promise<void> {
  try {
    await once(server.listen({ host, port }), 'listening')
  } catch (error) {
    const lacksIpv6 = hasCode(`${error}`, 'EAFNOSUPPORT', 'EPROTONOSUPPORT', 'EADDRNOTAVAIL')
    if (host !== ALL_ADDRESSES || !lacksIpv6) throw error
    await once(server.listen({ host: '0.0.0.0', port }), 'listening')
  }
}

/** An IPv4 peer is named by its IPv4 address, whatever the family of the listener. */
export function peerAddress({ remoteAddress }: Pick<Socket, 'remoteAddress'>): string | null {
  return remoteAddress?.replace(MAPPED_IPV4, '') ?? null
}
