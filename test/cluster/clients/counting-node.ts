// A mock node that accepts every put when it is told to, and counts what its client does meanwhile.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { createServer as createTlsServer, type Server } from 'node:https'
import { buffer } from 'node:stream/consumers'
import type { Issued } from '../../../ops/machine/provision/x509.ts'
import { ByteReader } from '../../../server/base/bytes.ts'
import {
  COMPACT_BATCH_TYPE,
  encodeBatchResults,
  readBatchOps,
} from '../../../server/shardkv/wire/batch-form.ts'

export type Arrival = {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly isProbe: boolean
  /** Its connection was open when the behaviour began. */
  readonly isOld: boolean
}
/** The node responds once this resolves, unless it has responded itself. */
export type Behaviour = (arrival: Arrival) => unknown

export class CountingNode {
  url = ''
  /** Since the behaviour began. A batch is an attempt for each of its calls. */
  counts = { attempts: 0, opened: 0, closed: 0, openMax: 0 }
  private behaviour: Behaviour = () => undefined
  private readonly server: Server
  /** By the client's port, since TLS wraps the socket. */
  private readonly ports = new Set<number>()
  private oldPorts = new Set<number>()

  static async open(certificate: Issued | null): Promise<CountingNode> {
    const node = new CountingNode(certificate)
    await once(node.server.listen(0, '127.0.0.1'), 'listening')
    node.url = `${certificate ? 'https' : 'http'}://127.0.0.1:${node.server.address().port}`
    return node
  }

  private constructor(certificate: Issued | null) {
    this.server = certificate ? createTlsServer(certificate) : createServer()
    this.server.keepAliveTimeout = 0
    this.server.on('request', (...pair) => this.serve(...pair).catch(() => pair[1].destroy()))
    this.server.on('connection', socket => {
      const port = socket.remotePort
      this.counts.opened += 1
      this.counts.openMax = Math.max(this.counts.openMax, this.ports.add(port).size)
      socket.on('close', () => {
        this.counts.closed += 1
        this.ports.delete(port)
      })
    })
  }

  begin(behaviour: Behaviour): void {
    this.behaviour = behaviour
    this.oldPorts = new Set(this.ports)
    this.counts = { attempts: 0, opened: 0, closed: 0, openMax: this.ports.size }
  }

  close(): void {
    this.server.close()
    this.server.closeAllConnections()
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(request)
    const isProbe = request.url === '/healthz'
    const ops = request.url === '/v1/batch' ? readBatchOps(new ByteReader(body)) : null
    if (!isProbe) this.counts.attempts += ops?.length ?? 1
    const isOld = this.oldPorts.has(request.socket.remotePort)
    await this.behaviour({ request, response, isProbe, isOld })
    if (response.headersSent) return
    const results = ops?.map(() => ({ type: 'written', version: 1, slot: 1 }))
    if (results === undefined) response.writeHead(200, { etag: '"1"' }).end('{"version":1}')
    else
      response
        .writeHead(200, { 'content-type': COMPACT_BATCH_TYPE })
        .end(encodeBatchResults(results))
  }
}
