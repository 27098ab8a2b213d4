// Two ways to send puts without waiting for earlier ones: plain HTTP and the Clerk. Each reports how
// a put ended: 'ok', or its error code and outcome.

import type { Clerk } from '../../../server/client/clerk.ts'
import { Wire } from './wire.ts'

export type Sender = { put(done: (ending: string) => void): void; close(): void }

export const NOT_SENT = 'not sent'
const VALUE = 'v'.repeat(100)
const SILENCE_MS = 70_000

const randomKey = (): string => `key-${Math.floor(Math.random() * 100_000)}`

export function clerkSender(clerks: readonly Clerk[]): Sender {
  let turn = 0
  return {
    put(done) {
      clerks[turn++ % clerks.length]!.put(randomKey(), VALUE).then(
        () => done('ok'),
        error =>
          done(
            `${error.cause?.code === 'overloaded' ? 'overloaded' : error.code}/${error.outcome}`,
          ),
      )
    },
    close() {},
  }
}

type HttpOptions = {
  readonly urls: readonly string[]
  readonly token: string
  readonly connections: number
  readonly timeoutMs: number
}

/** Ignores `Retry-After`. A put for which no connection is free ends as NOT_SENT. */
export async function httpSender(options: HttpOptions): Promise<Sender> {
  const { urls, token, connections: length, timeoutMs } = options
  const wires = Array.from({ length }, (_, at) => new Wire(urls[at % urls.length]!, SILENCE_MS))
  const idle = [...wires]
  const rest =
    `HTTP/1.1\r\nHost: lab\r\nAuthorization: Bearer ${token}\r\n` +
    `Shardglass-Timeout-Ms: ${timeoutMs}\r\nContent-Length: ${VALUE.length}\r\n\r\n${VALUE}`
  const request = (): Buffer => Buffer.from(`PUT /v1/kv/${randomKey()} ${rest}`)
  // A node closes a connection that never sends a request.
  const open = (wire: Wire) =>
    wire.open().then(() => new Promise(done => wire.send(request(), done)))
  for (let at = 0; at < length; at += 200) await Promise.all(wires.slice(at, at + 200).map(open))
  return {
    put(done) {
      const wire = idle.pop()
      if (wire === undefined) return done(NOT_SENT)
      wire.send(request(), (status, response) => {
        idle.push(wire)
        if (status === 200 || status === 204) return done('ok')
        const found = /urn:shardglass:([a-z-]+).*"outcome":"(\w+)"/.exec(response)
        done(found === null ? 'no response' : `${found[1]}/${found[2]}`)
      })
    },
    close() {
      for (const wire of wires) wire.close()
    },
  }
}
