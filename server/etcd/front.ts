// The front: one port that serves keyspaces over etcd's v3 protocol. It stores nothing, so any front
// serves any client. What is not gRPC goes to the JSON gateway.

import { createHash } from 'node:crypto'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { HEADERS_TIMEOUT_MS, TCP_IDLE_MS } from '../base/limits.ts'
import { REAL_ENVIRONMENT } from '../client/keyspaces/environment.ts'
import { frontReportForm } from '../http/clients/front-reports.ts'
import { serveTls } from '../http/tls-listener.ts'
import { listenOn } from '../process/address-families.ts'
import { every } from '../process/aligned-timer.ts'
import { formatHostPort, type HostPort } from '../process/flag-values.ts'
import { Refusal } from '../process/lifecycle.ts'
import { poll } from '../process/poll.ts'
import { encode } from '../shardkv/keyspaces/form.ts'
import type { TlsContext } from '../tls/tls-context.ts'
import type { Connection } from './access.ts'
import { FrontState, type FrontStateOptions } from './front-state.ts'
import { Gateway } from './gateway.ts'
import { Http2Connections } from './grpc.ts'
import { REPORT_MS } from './usage.ts'

export type FrontOptions = Omit<FrontStateOptions, 'environment'> & {
  readonly address: HostPort
  readonly tls: TlsContext | null
}

export type Front = { readonly port: number; stop(): Promise<void> }

/** How every connection of HTTP/2 begins. */
const PREFACE = Buffer.from('PRI ')
/** A proxy that offers both may have gRPC to send. */
const PROTOCOLS = ['h2', 'http/1.1']
/** Connections beyond the limit whose handshakes are unfinished. Each then takes another's place. */
const HANDSHAKES_MAX = 500
/** How long a stop waits for the calls in progress. */
const STOP_GRACE_MS = 1_000
const STOP_POLLING = { intervalMs: 10, timeoutMs: STOP_GRACE_MS }

export async function startFront(options: FrontOptions): Promise<Front> {
  const { address, tls, tokens } = options
  if (tokens === 'open' && !['127.0.0.1', '::1'].includes(address.host))
    throw new Refusal('a front without credentials listens only on loopback')
  const state = new FrontState({ ...options, environment: REAL_ENVIRONMENT })
  const { connections } = state.budget
  const gateway = new Gateway(state)
  const http2 = new Http2Connections(state, gateway)
  const server = createServer({
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: TCP_IDLE_MS,
  })
  server.maxConnections = connections.max + HANDSHAKES_MAX
  server.on('connection', socket => {
    const connection = connectionOf(socket)
    const closed = connections.add(socket, connection)
    if (closed?.owner) state.usage.onFailure({ grant: closed.owner }, 'Connect', 'overloaded')
    if (closed) state.usage.onExcess(closed.owner?.keyspace.name ?? null, 'connections')
    socket.on('error', () => socket.destroy())
    socket.once('close', () => connections.open.delete(socket))
    whenKnown(socket, isHttp2 => (isHttp2 ? http2 : gateway).serve(socket, connection))
  })
  const clients = { hasPeers: false, takesAnyCertificate: true, protocols: PROTOCOLS }
  serveTls(server, tls, { ...clients, timeoutMs: HEADERS_TIMEOUT_MS })
  try {
    await listenOn(server, address)
  } catch (cause) {
    throw new Refusal(`cannot listen on ${formatHostPort(address)}`, { cause })
  }
  gateway.start()
  const stopSweeps = startSweeps(state)
  const stopReports = startReports(state)
  return {
    port: (server.address() as AddressInfo).port,
    async stop() {
      server.close()
      stopReports()
      stopSweeps()
      state.close()
      http2.close()
      const isIdle = (): boolean =>
        http2.size === 0 && connections.open.values().every(({ open }) => open === 0)
      await poll(isIdle, Boolean, STOP_POLLING)
      gateway.close()
      for (const socket of connections.open.keys()) socket.destroy()
    },
  }
}

function startSweeps({ budget, usage }: FrontState): () => void {
  let before = performance.eventLoopUtilization()
  return every(REPORT_MS, () => {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, before)
    before = now
    for (const { keyspace, resource } of budget.sweep(utilization))
      usage.onExcess(keyspace, resource)
  })
}

/** While a report is under way, the counts wait for the next. */
function startReports({ usage, options: { link } }: FrontState): () => void {
  let isSending = false
  return every(REPORT_MS, async () => {
    const report = isSending ? null : usage.takeReport()
    if (report === null) return
    isSending = true
    await link.report?.(encode(frontReportForm, report))
    isSending = false
  })
}

function connectionOf(socket: Socket): Connection {
  const secure = socket instanceof TLSSocket ? socket : null
  const certificate = secure?.getPeerX509Certificate()?.raw
  return {
    socket,
    address: socket.remoteAddress ?? '',
    certificate: certificate ? createHash('sha256').update(certificate).digest('hex') : null,
    serverName: secure?.servername || null,
    isSecure: secure !== null,
    localPort: socket.localPort ?? 0,
    open: 0,
    unsentBytes: 0,
    owner: null,
    isShared: false,
    hashed: null,
  }
}

/** Tells the protocol by the TLS handshake, or else by the first bytes, which it puts back. */
function whenKnown(socket: Socket, proceed: (isHttp2: boolean) => void): void {
  if (socket instanceof TLSSocket) return proceed(socket.alpnProtocol === 'h2')
  const timer = setTimeout(() => socket.destroy(), HEADERS_TIMEOUT_MS)
  let first = Buffer.alloc(0)
  const onData = (chunk: Buffer): void => {
    first = Buffer.concat([first, chunk])
    if (first.length < PREFACE.length) return
    clearTimeout(timer)
    socket.off('data', onData).pause().unshift(first)
    proceed(first.subarray(0, PREFACE.length).equals(PREFACE))
  }
  socket.on('data', onData).once('close', () => clearTimeout(timer))
}
