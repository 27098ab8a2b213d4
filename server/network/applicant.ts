// A peer's request for a channel, and the ways to answer it: on its own socket or on a stream.

import { peerAddress } from '../process/address-families.ts'
import { type Carrier, socketCarrier } from './carrier.ts'
import { switchingProtocols } from './dial.ts'
import type { PeerHeaders } from './identity.ts'
import type { PostAnswer } from './post/receiver.ts'
import { OPENED_STATUS } from './shared/control.ts'
import type { Upgrade } from './shared/network.ts'
import type { Stream } from './shared/stream.ts'

export type Applicant = {
  readonly headers: PeerHeaders
  /** The peer's IP address, if known. */
  readonly from: string | null
  /** The peer may give up while its admission waits for a pong. */
  isGone(): boolean
  accept(headers: Readonly<Record<string, string>>): Carrier
  refuse(answer: PostAnswer): void
  /** Closes without a response. */
  drop(): void
}

export function socketApplicant({ request, socket, head }: Upgrade): Applicant {
  const drop = (): void => void socket.destroy()
  socket.on('error', drop)
  return {
    headers: request.headers,
    from: peerAddress(request.socket),
    isGone: () => socket.destroyed,
    accept(headers) {
      socket.write(switchingProtocols(headers))
      return socketCarrier(socket, head)
    },
    refuse({ status, headers, body }) {
      const length = Buffer.byteLength(body)
      const start = `HTTP/1.1 ${status} Refused\r\nConnection: close\r\nContent-Length: ${length}\r\n`
      socket.end(`${start}Content-Type: ${headers['content-type']}\r\n\r\n${body}`)
      socket.resume()
    },
    drop,
  }
}

export function streamApplicant(
  stream: Stream,
  headers: PeerHeaders,
  from: string | null,
): Applicant {
  return {
    headers,
    from,
    isGone: () => !stream.isOpen,
    accept(own) {
      stream.respond({ status: OPENED_STATUS, headers: own, body: '' })
      return stream
    },
    refuse: answer => stream.respond(answer),
    drop: () => stream.end(),
  }
}
