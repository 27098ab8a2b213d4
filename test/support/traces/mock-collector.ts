// A collector that gives scripted responses, request by request, and then accepts everything.

import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { gunzipSync } from 'node:zlib'

export type Asked = {
  readonly path: string
  readonly headers: IncomingMessage['headers']
  /** Inflated. */
  readonly body: Buffer
  /** ms of `performance.now`. */
  readonly at: number
}

type Reply = (response: ServerResponse) => void

export class MockCollector {
  readonly asked: Asked[] = []
  /** For the next requests, in order. */
  readonly replies: Reply[] = []
  readonly url: string
  private readonly server: ReturnType<typeof createServer>

  static async start(): Promise<MockCollector> {
    const server = createServer()
    await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
    return new MockCollector(server)
  }

  private constructor(server: ReturnType<typeof createServer>) {
    this.server = server
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const parts: Buffer[] = []
      request.on('data', part => parts.push(part))
      request.on('end', () => {
        const { url: path = '', headers } = request
        const raw = Buffer.concat(parts)
        const body = headers['content-encoding'] === 'gzip' ? gunzipSync(raw) : raw
        this.asked.push({ path, headers, body, at: performance.now() })
        const reply = this.replies.shift() ?? answers(200)
        reply(response)
      })
    })
  }

  stop(): Promise<void> {
    this.server.closeAllConnections()
    return new Promise(resolve => this.server.close(() => resolve()))
  }
}

export function answers(
  status: number,
  headers: Readonly<Record<string, string>> = {},
  body: string | Buffer = '',
): Reply {
  return response => response.writeHead(status, headers).end(body)
}

export const hangs: Reply = () => undefined
export const closes: Reply = response => response.destroy()
