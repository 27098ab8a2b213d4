// Asks the agent at a machine's address who it is. The shardmasters admit a machine only if this
// reaches the very agent that has reported.

import { callJson } from '../../client/connection/call-node.ts'
import { decodeOrNull } from '../../client/shardmaster/config-decode.ts'
import { readPeerTokens } from '../../credentials/peer-tokens.ts'
import { agentIdentity, type Verification } from '../../shardmaster/fleet/report.ts'
import type { Caller } from './fetch-members.ts'

/** Shorter than an agent waits for the response to its report, so that it learns the cause. */
const PROBE_TIMEOUT_MS = 2_000

/** Rejects only if the peer token cannot be read. */
export async function probeAgent(url: string, caller: Caller): Promise<Verification> {
  const [token] = readPeerTokens(caller.peerTokenFile)
  const call = { path: '/v1/agent', token, timeoutMs: PROBE_TIMEOUT_MS }
  const { value, error } = await callJson(url, call, json => decodeOrNull(agentIdentity, json))
  if (error === null) return { type: 'reached', ...value }
  if (error.status === null) return { type: 'failed', cause: error.reason }
  return { type: 'failed', cause: `status ${error.status}, and no agent of this cluster` }
}
