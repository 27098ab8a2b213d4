// A listening socket that two processes share. A server that is sent over IPC accepts connections in
// the receiver at once. Its bare handle does not, until it is given to `listen`.

import type { Server, Socket } from 'node:net'

export type ListeningSocket = { close(): void }

/** Null unless the server listens. */
export function socketOf(server: Server): ListeningSocket | null {
  return Reflect.get(server, '_handle') ?? null
}

/** Sends a message with the socket to the parent, which may have gone. Both then have the socket. */
export function lend(socket: ListeningSocket, message: object): void {
  process.send?.(message, socket as unknown as Socket, {}, () => undefined)
}
