// Keeps the connection of a request that nobody waits for any more. Closing it would cost a slow
// node a new connection, and with TLS a handshake, just when it can least afford one.

import type { ClientRequest, IncomingMessage } from 'node:http'
import { clearTimeout, setTimeout } from 'node:timers'

/** A longer response costs more than a new connection. */
export const LATE_BYTES_MAX = 64 * 1024

/** Reads and drops the response if it comes within `ms`. Calls `onEnd` when the request is over. */
export function dropResponse(request: ClientRequest, ms: number, onEnd: () => void): void {
  const timer = setTimeout(() => request.destroy(), ms).unref()
  let bytes = 0
  request.socket?.unref()
  request.on('error', () => undefined)
  request.on('response', (response: IncomingMessage) => {
    response.on('error', () => undefined)
    response.on('data', (chunk: Buffer) => {
      bytes += chunk.length
      if (bytes > LATE_BYTES_MAX) request.destroy()
    })
  })
  request.once('close', () => {
    clearTimeout(timer)
    onEnd()
  })
}
