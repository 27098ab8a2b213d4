// How every connection to a node or the archive is made: HTTP or HTTPS by the URL, name resolution
// and TLS settings. It uses only Node's own client, which Bun and Deno have too.

import { Agent, type AgentOptions, request as httpRequest } from 'node:http'
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https'
import type { SecureContextOptions } from 'node:tls'
import { lookupHost } from './host-lookup.ts'

type Scheme = Pick<URL, 'protocol'>
type Pool = Pick<AgentOptions, 'keepAlive' | 'maxSockets' | 'timeout'>

/** `tls`: the CAs to trust and this side's certificate; null: the runtime's defaults. */
export function createAgent(
  { protocol }: Scheme,
  pool: Pool,
  tls: SecureContextOptions | null,
): Agent {
  const options = { ...pool, lookup: lookupHost }
  return protocol === 'https:' ? new HttpsAgent({ ...options, ...tls }) : new Agent(options)
}

/** The `request` function that goes with this URL's agent. */
export function requestFor({ protocol }: Scheme): typeof httpRequest {
  return protocol === 'https:' ? httpsRequest : httpRequest
}
