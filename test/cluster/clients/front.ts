// The address at which a client finds a node: a proxy that forwards until it is given a fault.

import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { createServer as createTlsServer, type Server } from 'node:https'
import { buffer } from 'node:stream/consumers'
import { selfSigned } from '../../support/network/tls-files.ts'

export type Exchange = {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Sends the request to the node, and resolves once its response begins. */
  forward(): Promise<IncomingMessage>
  /** Passes the node's response on. */
  relay(answer: IncomingMessage): void
}
export type Fault = (exchange: Exchange) => unknown

type Seen = { readonly at: number; readonly request: IncomingMessage; status?: number }

let opened = 0

export class Front {
  url = ''
  fault: Fault | null = null
  /** All requests but probes, with the status of those that were relayed. */
  readonly seen: Seen[] = []
  private readonly server: Server
  private readonly node: string
  private readonly relayed = new Set<IncomingMessage>()
  private epoch = 0

  static async open(node: string, { isTls = false } = {}): Promise<Front> {
    const front = new Front(node, isTls)
    // Each has a loopback address of its own, so that no other server takes over a port that is closed.
    const number = opened++
    const host = `127.${1 + (process.pid % 250)}.${Math.floor(number / 250)}.${1 + (number % 250)}`
    await once(front.server.listen(0, host), 'listening')
    front.url = `${isTls ? 'https' : 'http'}://${host}:${front.server.address().port}`
    return front
  }

  private constructor(node: string, isTls: boolean) {
    this.node = node
    this.server = isTls ? createTlsServer(selfSigned()) : createServer()
    this.server.keepAliveTimeout = 0
    // A client may hang up at any point of an exchange.
    this.server.on('request', (...pair) => this.serve(...pair).catch(() => pair[1].destroy()))
  }

  /** Also hits the exchanges under way: they break, or with `isSilent` hear no more. */
  fail(fault: Fault, { isSilent = false } = {}): void {
    this.fault = fault
    this.epoch += 1
    for (const answer of this.relayed) answer.unpipe()
    if (!isSilent) this.server.closeAllConnections()
  }

  close(): void {
    this.server.close()
    this.server.closeAllConnections()
  }

  private async serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const seen: Seen = { at: performance.now(), request: incoming }
    if (incoming.url !== '/healthz') this.seen.push(seen)
    const { fault, epoch } = this
    const body = await buffer(incoming)
    const forward = async () => {
      const { method, headers, url } = incoming
      const outgoing = request(this.node + url, { method, headers, agent: false }).end(body)
      outgoing.on('error', () => response.destroy())
      response.on('close', () => outgoing.destroy())
      return (await once(outgoing, 'response'))[0]
    }
    const relay = (answer: IncomingMessage) => {
      if (epoch !== this.epoch) return
      const { connection: _, ...headers } = answer.headers
      seen.status = answer.statusCode
      this.relayed.add(answer)
      answer.pipe(response.writeHead(answer.statusCode, headers))
    }
    if (fault === null) relay(await forward())
    else await fault({ request: incoming, response, forward, relay })
  }
}
