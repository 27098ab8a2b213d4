// Creates the agents for all connections to a node or the archive: HTTP or HTTPS by the URL, name
// resolution and TLS settings. Uses only `node:http(s)`, which Bun and Deno also provide.

import { X509Certificate } from 'node:crypto'
import { Agent, type AgentOptions, request as httpRequest } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { isIPv6, type Socket } from 'node:net'
import { clearTimeout, setImmediate, setTimeout } from 'node:timers'
import {
  type ConnectionOptions,
  checkServerIdentity,
  type PeerCertificate,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import { type ConnectionDefaults, connectionDefaults, type PlainRule } from './defaults.ts'
import { lookupHost, needsLookup } from './host-lookup.ts'
import { type TlsConnector, TlsSessions } from './tls-sessions.ts'

export type { PlainRule, TlsConnector }

type Scheme = Pick<URL, 'protocol'>
type Address = Pick<URL, 'protocol' | 'host'>
type Pool = Pick<AgentOptions, 'keepAlive' | 'maxSockets' | 'timeout'> & {
  /** Shared by agents with the same TLS settings. Default: the agent's own. */
  readonly sessions?: TlsSessions
}

/** The CAs to trust and this side's certificate. A function is called for each new connection. */
export type ClientTls = SecureContextOptions | (() => SecureContextOptions)

export const ANY_PLAIN: PlainRule = () => true

export const CONNECT_OPTIONS = { lookup: lookupHost, checkServerIdentity: serverNameError }

/** The agents of Bun and Deno open their connections themselves. */
export const IS_NODE = !('bun' in process.versions || 'deno' in process.versions)

/** Sets the connector for all agents created from now on that have no TLS settings of their own. */
export function setTlsConnector(given: TlsConnector | null): void {
  connectionDefaults().connector = given
}

/** Sets a process-wide rule, which overrides the own rule of every agent created from now on. */
export function setPlainRule(rule: PlainRule | null): void {
  connectionDefaults().plainRule = rule
}

export function isPlainAllowed(address: Address): boolean {
  return (connectionDefaults().plainRule ?? ANY_PLAIN)(address)
}

/**
 * The rule for a caller that was given the `cluster` URLs. If all of them are https://, the token
 * must not go in clear text to an address that is learned later. Only the http:// hosts among
 * `others`, the URLs of other services such as the archive, are then reached without TLS.
 */
export function plainRuleFor(
  cluster: readonly string[],
  others: readonly string[] = [],
): PlainRule {
  const isPlain = (url: string): boolean => /^\s*http:/i.test(url)
  if (cluster.length === 0 || cluster.some(isPlain)) return ANY_PLAIN
  const hosts = new Set(others.filter(isPlain).map(url => new URL(url).host))
  return ({ host }) => hosts.has(host)
}

/** Whether an agent that is created now reaches the address over TLS. */
export function usesTls(
  address: Address,
  tls: ClientTls | null,
  mayBePlain = ANY_PLAIN,
  { connector, plainRule: processRule } = connectionDefaults(),
): boolean {
  const isEnforced = tls === null && connector?.isEnforced === true
  return address.protocol === 'https:' || isEnforced || !(processRule ?? mayBePlain)(address)
}

/** The settings with which a connection would be opened now. Null: the process's connector has them. */
export function currentSettings(
  tls: ClientTls | null,
  { connector }: ConnectionDefaults,
): SecureContextOptions | null {
  if (tls === null) return connector === null ? {} : null
  return typeof tls === 'function' ? tls() : tls
}

/**
 * Creates the agent for one address. If `tls` is null, TLS connections use the process's connector
 * or, without one, the runtime's defaults.
 */
export function createAgent(
  address: Address,
  { sessions = new TlsSessions(), ...pool }: Pool,
  tls: ClientTls | null,
  mayBePlain: PlainRule = ANY_PLAIN,
  defaults = connectionDefaults(),
): Agent {
  const options = { ...pool, ...CONNECT_OPTIONS }
  if (!usesTls(address, tls, mayBePlain, defaults)) return new Agent(options)
  const isHttps = address.protocol === 'https:'
  const shared = tls === null ? defaults.connector : null
  if (!IS_NODE && isHttps && shared === null && typeof tls !== 'function') {
    return new HttpsAgent({ ...options, ...tls })
  }
  const createConnection = (given: ConnectionOptions): TLSSocket =>
    sessions.connect(given, shared ?? (typeof tls === 'function' ? tls() : tls) ?? {})
  return Object.assign(isHttps ? new HttpsAgent(options) : new Agent(options), { createConnection })
}

/** The machine has accepted the connection, so the process is probably frozen or overloaded. */
export class HandshakeTimeout extends Error {}

/**
 * Calls `done` once a new socket can carry requests, or with an error if the connect or the
 * handshake is too slow. Does not call it if the socket closes first.
 */
export function whenConnected(socket: Socket, url: URL, done: (late: Error | null) => void): void {
  let timer: NodeJS.Timeout | undefined
  const stop = (): void => {
    clearTimeout(timer)
    timer = undefined
  }
  const allow = (ms: number, Late: new (message: string) => Error = Error): void => {
    stop()
    if (socket.destroyed) return
    const late = () => timer === own && done(new Late('the connection attempt timed out'))
    // Read the sockets first: this process may have been too busy to notice the progress.
    const own: NodeJS.Timeout = setTimeout(() => setImmediate(late), ms).unref()
    timer = own
  }
  // A dead host may send no reset, so only a timeout detects it.
  const { connectMs } = connectionDefaults().monitors.of(url.origin)
  // Start the timer only after the DNS lookup, which has its own timeout.
  if (needsLookup(url)) socket.once('lookup', () => allow(connectMs))
  else allow(connectMs)
  const isTls = 'encrypted' in socket
  // A handshake gets a whole deadline: it costs the server milliseconds of CPU, and callers that gave
  // up early would keep an overloaded one busy with abandoned handshakes.
  if (isTls) socket.once('connect', () => allow(REQUEST_TIMEOUT_MS, HandshakeTimeout))
  socket.once('close', stop).once(isTls ? 'secureConnect' : 'connect', () => {
    stop()
    done(null)
  })
}

/** The `request` function that goes with this URL's agent. */
export function requestFor({ protocol }: Scheme): typeof httpRequest {
  return protocol === 'https:' ? httpsRequest : httpRequest
}

/**
 * Checks that the certificate is valid for the host. Adds to Node's own check, which matches no
 * IPv6 address in some releases (22.23.0, 24.17).
 */
export function serverNameError(host: string, certificate: PeerCertificate): Error | undefined {
  const isForAddress = isIPv6(host) && new X509Certificate(certificate.raw).checkIP(host)
  return isForAddress ? undefined : checkServerIdentity(host, certificate)
}
