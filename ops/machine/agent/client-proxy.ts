// Passes a client's request on to another process of the cluster, for the port of a replica that has
// moved (forwarder.ts) and for the machine's API port. The target checks the token.
//
// A request goes to a second target only if it was not sent, or only reads. So none runs twice.

import type { Agent, ClientRequest, IncomingMessage, ServerResponse } from 'node:http'
import { requestFor } from '../../../server/client/connection/connect.ts'
import { ConnectionPool } from '../../../server/client/connection/connections.ts'
import { RELAY_HEADER } from '../../../server/client/relay/protocol.ts'
import { type Auth, FORWARDED_FOR } from '../../../server/http/gate/auth.ts'
import { hasNoBody } from '../../../server/http/node-exchange.ts'
import { peerCertificateProblem } from '../../../server/http/tls-listener.ts'
import { peerAddress } from '../../../server/process/address-families.ts'
import type { TlsContext } from '../../../server/tls/tls-context.ts'
import { IDLE_MS, type ProbeTimes, ProxyTargets, VIA } from './proxy-targets.ts'

export type ProxyOptions = {
  readonly auth: Auth
  /** Null in a development cluster, whose nodes serve plain HTTP. */
  readonly tls: TlsContext | null
  /** Overrides the defaults, for tests. */
  readonly times?: Partial<ProbeTimes>
}

export type Call = { readonly incoming: IncomingMessage; readonly outgoing: ServerResponse }

type Hop = {
  readonly url: string
  /** End the request if the target stops answering probes. */
  readonly isWatched?: boolean
  /** The request target of a relayed request, whose client has chosen the process. */
  readonly path?: string
}

const CONNECT_MS = 3_000
const ATTEMPTS_MAX = 9
const HOP_HEADERS = ['connection', 'keep-alive', 'upgrade']

export class ClientProxy {
  readonly targets: ProxyTargets
  private readonly options: ProxyOptions
  private readonly pools = new Map<string, ConnectionPool>()

  constructor(options: ProxyOptions) {
    this.options = options
    this.targets = new ProxyTargets(options.tls, options.times)
  }

  /**
   * `urls`: the targets, best first. Resolves to false if none took the request, which has then had
   * no effect and still needs a response. `hasFallback` says that the caller can serve it then.
   */
  async forward(
    call: Call,
    urls: readonly string[],
    { hasFallback = false } = {},
  ): Promise<boolean> {
    if (call.incoming.headers.via?.includes(VIA)) return false
    // Nothing could stand in for the only target, so it may take as long as the client waits.
    const hasChoice = hasFallback || urls.length > 1
    let left = urls
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const url = hasChoice ? (await this.targets.choose(left))?.url : left[0]
      if (url === undefined) return false
      if ((await this.send(call, { url, isWatched: hasChoice })) === null) return true
      left = left.filter(other => other !== url)
    }
    return false
  }

  /** Sends the request to one process, and never with a certificate. Resolves as `send` does. */
  relay(call: Call, hop: Required<Pick<Hop, 'url' | 'path'>>): Promise<string | null> {
    return this.send(call, hop)
  }

  async close(): Promise<void> {
    for (const pool of this.pools.values()) pool.close()
    await this.targets.close()
  }

  /** Resolves to an error code if the request has had no effect and still needs a response. */
  private async send({ incoming, outgoing }: Call, hop: Hop): Promise<string | null> {
    if (outgoing.destroyed) return null
    const { url, isWatched } = hop
    const upstream = this.requestAt(hop, incoming)
    const isRead = (incoming.method === 'GET' || incoming.method === 'HEAD') && hasNoBody(incoming)
    return new Promise(resolve => {
      let mayHaveRun = false
      let isOver = false
      let code = 'ETIMEDOUT'
      let response: IncomingMessage | null = null
      const end = (): void => {
        if (isOver) return
        isOver = true
        clearTimeout(connecting)
        unwatch?.()
        outgoing.off('close', end)
        upstream.destroy()
        const isFinal = mayHaveRun || outgoing.headersSent || outgoing.destroyed
        // A closed connection tells the client that the outcome is unknown.
        if (isFinal && !outgoing.writableEnded) outgoing.destroy()
        resolve(isFinal ? null : code)
      }
      const onLost = (): void => void (response?.complete || end())
      const connecting = setTimeout(end, CONNECT_MS)
      const unwatch = isWatched ? this.targets.watch(url, onLost) : null
      outgoing.once('close', end)
      // Once a response has begun, it reports its own errors.
      upstream.on('error', (error: NodeJS.ErrnoException) => {
        code = error.code ?? 'EHOSTUNREACH'
        if (response === null) end()
      })
      upstream.on('continue', () => outgoing.writeContinue())
      upstream.once('socket', () => {
        if (isOver) return
        clearTimeout(connecting)
        mayHaveRun = !isRead
        if (isRead) upstream.end()
        else incoming.pipe(upstream)
      })
      upstream.on('response', received => {
        response = received
        const headers = without(received.rawHeaders, [...HOP_HEADERS, 'transfer-encoding'])
        if (hop.path !== undefined) headers.push(RELAY_HEADER, 'passed')
        // The rest of a rejected body will not be read.
        if (!incoming.complete) outgoing.shouldKeepAlive = false
        outgoing.writeHead(received.statusCode ?? 502, headers)
        if (received.headers['content-length'] === undefined) outgoing.flushHeaders()
        received.on('error', end).pipe(outgoing)
      })
    })
  }

  private get scheme(): string {
    return this.options.tls === null ? 'http' : 'https'
  }

  /** The machine's certificate is shown only for a client that has one of the cluster itself. */
  private agentFor({ host }: URL, isCertified: boolean): Agent {
    const { tls: context } = this.options
    const own = isCertified ? {} : { cert: undefined, key: undefined }
    const tls = context && (() => ({ ...context.loaded.pem, ...own }))
    const key = `${host} ${isCertified}`
    const pool =
      this.pools.get(key) ??
      new ConnectionPool(`${this.scheme}://${host}`, Number.POSITIVE_INFINITY, {
        tls,
        keepAliveMs: IDLE_MS,
      })
    this.pools.set(key, pool)
    return pool.agent
  }

  private requestAt(hop: Hop, incoming: IncomingMessage): ClientRequest {
    const { method, rawHeaders, headers, socket } = incoming
    const target = new URL(hop.url)
    const path = hop.path ?? incoming.url
    const isCertified = hop.path === undefined && peerCertificateProblem(socket) === null
    const isSameOrigin = headers.origin === `${this.scheme}://${headers.host}`
    const replaced = ['host', FORWARDED_FOR, ...(isSameOrigin ? ['origin'] : [])]
    return requestFor(new URL(`${this.scheme}://${target.host}`))({
      agent: this.agentFor(target, isCertified),
      ...{ host: target.hostname.replace(/^\[|\]$/g, ''), port: target.port, method, path },
      headers: [
        ...['Host', target.host, 'Via', VIA],
        ...[FORWARDED_FOR, this.options.auth.signAddress(peerAddress(socket) ?? '')],
        ...(isSameOrigin ? ['Origin', target.origin] : []),
        ...without(rawHeaders, [...HOP_HEADERS, ...replaced]),
      ],
    })
  }
}

/** Filters a flat list of header names and values. */
function without(headers: readonly string[], names: readonly string[]): string[] {
  return headers.filter((_, at) => !names.includes(headers[at - (at % 2)]?.toLowerCase() ?? ''))
}
