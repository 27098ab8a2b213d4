// The keep-alive connections to one origin, and the way over them to one node. Several nodes share a
// pool when an API port relays to them.

import type { Agent, ClientRequest, RequestOptions } from 'node:http'
import { uninstrumented } from '../trace/context.ts'
import { createAgent, IS_NODE, requestFor, usesTls } from './connect.ts'
import type { ConnectionsOptions, Exchange } from './connections.ts'
import { type ConnectionDefaults, connectionDefaults } from './defaults.ts'
import type { FailureMonitor } from './failure-monitor.ts'
import { TlsPool } from './tls-pool.ts'
import { TlsSessions } from './tls-sessions.ts'

/** It outlasts the 30 s between polls, and ends before load balancers (60 s) and nodes close. */
const KEEP_ALIVE_MS = 55_000
export const PROBE: Exchange = { method: 'GET', path: '/healthz', headers: {} }
/**
 * The slowest link that timeouts allow for, in bytes per ms. Buffers in the kernel or a tunnel
 * accept a whole body at once, so the progress of an upload cannot be observed.
 */
export const BYTES_PER_MS_MIN = 64

/**
 * One base URL, and the traffic to it. A slow link must not look like a dead node, so silence counts
 * only while no request or response body is in transit.
 */
export type Route = {
  readonly pool: ConnectionPool
  readonly pathPrefix: string
  readonly monitor: FailureMonitor
  /** When a response last made progress without ending, ms of `performance.now()`. */
  progressAt: number
  /** Bytes of request bodies that were sent and whose responses have not begun. */
  sendingBytes: number
  /** The requests that were given up, and whose connections still wait for the response. */
  late: number
}

export function pathPrefixOf({ pathname }: URL): string {
  return pathname.replace(/\/+$/, '')
}

export class ConnectionPool {
  readonly url: URL
  /** Null for plain HTTP, whose connections are cheap. */
  readonly tls: TlsPool | null
  /** For callers that make their own requests to this node. */
  readonly agent: Agent
  private readonly send: (options: RequestOptions) => ClientRequest
  private readonly target: RequestOptions
  private readonly token: ConnectionsOptions['token']
  private readonly defaults: ConnectionDefaults

  /** `base` is an http(s) URL, with a path if a proxy is in front. Throws on an invalid URL. */
  constructor(
    base: string,
    connectionsMax: number,
    options: Omit<ConnectionsOptions, 'perNode'>,
    sessions = new TlsSessions(),
    defaults = connectionDefaults(),
  ) {
    const url = new URL(base)
    const { protocol, hostname, port } = url
    const { keepAliveMs: timeout = KEEP_ALIVE_MS, tls = null, mayBePlain } = options
    const hasTlsPool = IS_NODE && usesTls(url, tls, mayBePlain, defaults)
    const maxSockets = hasTlsPool ? Number.POSITIVE_INFINITY : connectionsMax
    const agent = createAgent(
      url,
      { keepAlive: true, maxSockets, timeout, sessions },
      tls,
      mayBePlain,
      defaults,
    )
    const probe = () => this.request(PROBE)
    this.url = url
    this.agent = agent
    this.tls = hasTlsPool ? new TlsPool({ url, agent, connectionsMax, probe, tls, defaults }) : null
    this.token = options.token
    this.defaults = defaults
    this.send = requestFor(url)
    const host = hostname.replace(/^\[|\]$/g, '')
    this.target = { agent: this.agent, protocol, host, ...(port !== '' && { port }) }
  }

  /** Starts a request; the caller writes the body. Throws on an invalid header. */
  request(
    { method, path, headers }: Omit<Exchange, 'body'>,
    pathPrefix = pathPrefixOf(this.url),
  ): ClientRequest {
    const { send, target } = this
    const token =
      headers.authorization === undefined ? undefined : (this.token ?? this.defaults.token)?.()
    const current = token ? { ...headers, authorization: `Bearer ${token.trim()}` } : headers
    return uninstrumented(() =>
      send({ ...target, method, path: pathPrefix + path, headers: current }),
    )
  }

  closeIdle(): void {
    for (const socket of Object.values(this.agent.freeSockets).flat()) socket?.destroy()
  }

  close(): void {
    this.tls?.close()
    this.agent.destroy()
  }
}
