// The HTTP side of a shardkv node over a map: its app, and a server where one is needed.

import { connect, type Socket } from 'node:net'
import { DeadlineList } from '../../../server/client/calls/deadline-list.ts'
import { Numbering } from '../../../server/client/calls/numbering.ts'
import { appOf, type HttpApp } from '../../../server/http/app.ts'
import { newShared } from '../../../server/http/exchange.ts'
import { createAuth, hashToken } from '../../../server/http/gate/auth.ts'
import { LANE_OUTSTANDING_MAX } from '../../../server/http/gate/bounds.ts'
import { createGateway, keyLocation } from '../../../server/http/routes/kv-replies.ts'
import { kvRoutes } from '../../../server/http/routes/kv-routes.ts'
import { nodeTable } from '../../../server/http/routes/status-routes.ts'
import { type HttpServer, startHttpServer } from '../../../server/http/server.ts'
import { Traffic } from '../../../server/http/traffic.ts'
import { ClusterFeed } from '../../../server/http/watch/cluster-feed.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { KvBackend, Peers } from './kv-backend.ts'
import { ask } from './web-exchange.ts'

export const TOKENS = {
  reader: 'reader-token-0123456789',
  writer: 'writer-token-0123456789',
  admin: 'admin-token-0123456789',
  prefixed: 'prefixed-token-0123456789',
  peer: 'peer-token-0123456789',
} as const

export const AUTH_OPTIONS = {
  tokens: [
    { name: 'r', role: 'reader', hash: hashToken(TOKENS.reader) },
    { name: 'w', role: 'writer', hash: hashToken(TOKENS.writer) },
    { name: 'boss', role: 'admin', hash: hashToken(TOKENS.admin) },
    { name: 'p', role: 'writer', hash: hashToken(TOKENS.prefixed), prefix: 'tenant/' },
  ],
  peerTokens: () => [TOKENS.peer],
} as const

export const SERVERS = ['http://127.0.0.1:1', 'http://127.0.0.1:2', 'http://127.0.0.1:3']

/** An app with a table of its own, which also shows its `entry`. */
export function testApp(options, ofKind, kind) {
  const table = nodeTable([...ofKind, ...(options.moreRoutes ?? [])], kind)
  const entry = { ...options, shared: newShared(options) }
  return { ...appOf(table, entry), entry }
}

export class KvNode {
  readonly backend = new KvBackend()
  readonly peers = new Peers()
  readonly faults: unknown[] = []
  readonly app: HttpApp
  private readonly deadlines = new DeadlineList()

  /** `more` goes into the entry and its gate. Its `moreRoutes` are added to those for keys. */
  readonly traffic = new Traffic()

  constructor(more = {}) {
    const onFault = (error: unknown) => this.faults.push(error)
    const { backend, peers, deadlines } = this
    const gateway = createGateway({
      backend,
      peers,
      self: { gid: 1, replica: 0 },
      replicas: () => [0, 1, 2],
      deadlines,
      onFault,
    })
    const places = Array.from({ length: 16 }, (_, shard) =>
      keyLocation({ config: 3, shard, group: 1, servers: SERVERS }),
    )
    const options = {
      numbering: new Numbering(LANE_OUTSTANDING_MAX),
      traffic: this.traffic,
      gateway,
      describe: key => places[shardOf(key, 'hash', places.length)] ?? places[0]!,
      cluster: () => ({ shards: 16, gids: [1] }),
      status: () => backend.status(),
      auth: createAuth(AUTH_OPTIONS),
      onFault,
      ...more,
    }
    const routes = kvRoutes(new ClusterFeed(options, options.traffic.responses))
    this.app = testApp(options, routes, 'shardkv')
  }

  /** Calls the app without a server. */
  request(method: string, path: string, init: RequestOptions = {}): Promise<Response> {
    const { token = TOKENS.admin, headers = {}, body } = init
    const authorization: Record<string, string> =
      token === null ? {} : { authorization: `Bearer ${token}` }
    const request = { method, headers: { ...authorization, ...headers } }
    const full = body === undefined ? request : { ...request, body }
    return ask(this.app, path, full)
  }
}

export type RequestOptions = {
  readonly token?: string | null
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
}

type ServerOptions = Partial<Parameters<typeof startHttpServer>[0]>

/** Runs `work` on a server at a free port, and closes it whatever happens. */
export async function withServer(
  app: HttpApp,
  work: (server: HttpServer) => Promise<void>,
  more: ServerOptions = {},
): Promise<void> {
  const onUpgrade = (_: unknown, socket: { destroy(): void }) => socket.destroy()
  const onPeerPost = () => Promise.resolve({ status: 204, body: '' })
  const place = { host: '127.0.0.1', port: 0 }
  const server = await startHttpServer({ app, ...place, onUpgrade, onPeerPost, ...more })
  try {
    await work(server)
  } finally {
    await server.close({ graceMs: 200 })
  }
}

/** Sends bytes as they are and collects what comes back until the server closes, or `isEnough`. */
export function rawExchange(
  port: number,
  bytes: string | Uint8Array,
  isEnough: (received: string) => boolean = () => false,
): Promise<string> {
  return new Promise(resolve => {
    const socket: Socket = connect(port, '127.0.0.1', () => socket.write(bytes))
    let received = ''
    socket.setEncoding('latin1')
    socket.on('data', (chunk: string) => {
      received += chunk
      if (isEnough(received)) socket.destroy()
    })
    socket.on('error', () => {}) // a reset after an answer: `close` follows
    socket.on('close', () => resolve(received))
  })
}
