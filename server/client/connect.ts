// How every connection to a node or the archive is made: HTTP or HTTPS by the URL, name resolution
// and TLS settings. It uses only Node's own client, which Bun and Deno have too.

import { Agent, type AgentOptions, request as httpRequest } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import type { ConnectionOptions, SecureContextOptions, TLSSocket } from 'node:tls'
import { lookupHost } from './host-lookup.ts'

type Scheme = Pick<URL, 'protocol'>
type Pool = Pick<AgentOptions, 'keepAlive' | 'maxSockets' | 'timeout'>

/** Opens TLS connections with the CAs and the certificate that the process has at that moment. */
export type TlsConnector = {
  /** Use TLS for http:// URLs too: configurations from before a migration still contain them. */
  readonly isEnforced: boolean
  connect(options: ConnectionOptions): TLSSocket
}

/**
 * From when TCP is connected. A handshake costs the server milliseconds of CPU, so callers that give
 * up early and try again keep an overloaded server busy with handshakes that nobody waits for.
 */
export const HANDSHAKE_TIMEOUT_MS = 8_000

let connector: TlsConnector | null = null

/** Applies to all agents that are created afterwards without TLS settings of their own. */
export function setTlsConnector(given: TlsConnector | null): void {
  connector = given
}

/** `tls`: the CAs to trust and this side's certificate; null: the process's, or else the runtime's. */
export function createAgent(
  { protocol }: Scheme,
  pool: Pool,
  tls: SecureContextOptions | null,
): Agent {
  const options = { ...pool, lookup: lookupHost }
  const isHttps = protocol === 'https:'
  const agent = isHttps ? new HttpsAgent({ ...options, ...tls }) : new Agent(options)
  if (tls !== null || connector === null || !(isHttps || connector.isEnforced)) return agent
  return Object.assign(agent, { createConnection: connector.connect.bind(connector) })
}

/** The `request` function that goes with this URL's agent. */
export function requestFor({ protocol }: Scheme): typeof httpRequest {
  return protocol === 'https:' ? httpsRequest : httpRequest
}
