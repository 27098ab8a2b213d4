// Creates the agents for all connections to a node or the archive: HTTP or HTTPS by the URL, name
// resolution and TLS settings. Uses only `node:http(s)`, which Bun and Deno also provide.

import { X509Certificate } from 'node:crypto'
import { Agent, type AgentOptions, request as httpRequest } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import { isIPv6 } from 'node:net'
import {
  type ConnectionOptions,
  checkServerIdentity,
  connect,
  type PeerCertificate,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import { lookupHost } from './host-lookup.ts'

type Scheme = Pick<URL, 'protocol'>
type Address = Pick<URL, 'protocol' | 'host'>
type Pool = Pick<AgentOptions, 'keepAlive' | 'maxSockets' | 'timeout'>

/** Opens TLS connections with the CAs and the certificate that the process has at that moment. */
export type TlsConnector = {
  /** Use TLS for http:// URLs too: configurations from before a migration still contain them. */
  readonly isEnforced: boolean
  connect(options: ConnectionOptions): TLSSocket
}

/** The CAs to trust and this side's certificate. A function is called for each new connection. */
export type ClientTls = SecureContextOptions | (() => SecureContextOptions)

/** Whether an http:// address may be reached without TLS. If not, TLS is used on the same port. */
export type PlainRule = (address: Address) => boolean

export const ANY_PLAIN: PlainRule = () => true

/**
 * The timeout of a TLS handshake, counted from the TCP connect. It is generous because a handshake
 * costs the server milliseconds of CPU: callers that give up early and retry would keep an
 * overloaded server busy with abandoned handshakes.
 */
export const HANDSHAKE_TIMEOUT_MS = 8_000

let connector: TlsConnector | null = null
let processRule: PlainRule | null = null

/** Sets the connector for all agents created from now on that have no TLS settings of their own. */
export function setTlsConnector(given: TlsConnector | null): void {
  connector = given
}

/** Sets a process-wide rule, which overrides the own rule of every agent created from now on. */
export function setPlainRule(rule: PlainRule | null): void {
  processRule = rule
}

export function isPlainAllowed(address: Address): boolean {
  return (processRule ?? ANY_PLAIN)(address)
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

/**
 * Creates the agent for one address. If `tls` is null, TLS connections use the process's connector
 * or, without one, the runtime's defaults.
 */
export function createAgent(
  address: Address,
  pool: Pool,
  tls: ClientTls | null,
  mayBePlain: PlainRule = ANY_PLAIN,
): Agent {
  const options = { ...pool, lookup: lookupHost, checkServerIdentity: serverNameError }
  const isHttps = address.protocol === 'https:'
  const shared = tls === null ? connector : null
  if (!isHttps && !shared?.isEnforced && (processRule ?? mayBePlain)(address)) {
    return new Agent(options)
  }
  if (isHttps && shared === null && typeof tls !== 'function') {
    return new HttpsAgent({ ...options, ...tls })
  }
  const createConnection = (given: ConnectionOptions): TLSSocket =>
    shared?.connect(given) ??
    connect({ ...given, ...(typeof tls === 'function' ? tls() : tls) }).setNoDelay(true)
  return Object.assign(isHttps ? new HttpsAgent(options) : new Agent(options), { createConnection })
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
