// Fetches other nodes' view of all replica addresses: the client of `GET /v1/members`
// (addresses.ts).

import { lenient } from '../../base/lenient-schema.ts'
import type { ValueOf } from '../../base/schema.ts'
import { type CallResult, callJson } from '../../client/connection/call-node.ts'
import { readPeerTokens } from '../../credentials/peer-tokens.ts'
import { KNOWN_CONFIG_HEADER, type MemberAddresses, membersReport } from './addresses.ts'

export type Caller = { readonly cluster: string; readonly peerTokenFile: string }

const ATTEMPT_MS = 2_000
/**
 * How many nodes are queried at once. A single node may lag, and a large cluster has too many to
 * query all.
 */
const BATCH_SIZE = 8

/**
 * Queries the URLs in batches, and returns the newest view from the first batch that yields one;
 * null if none does. Fills `reasons` with why each URL failed. A node that has no later
 * configuration than `knownConfig` may omit the addresses.
 */
export async function fetchMembers(
  urls: readonly string[],
  { knownConfig = -1, ...caller }: Caller & { readonly knownConfig?: number },
  reasons = new Map<string, string>(),
): Promise<MemberAddresses | null> {
  const call = {
    path: '/v1/members',
    token: readPeerTokens(caller.peerTokenFile)[0],
    headers: knownConfig < 0 ? {} : { [KNOWN_CONFIG_HEADER]: String(knownConfig) },
    timeoutMs: ATTEMPT_MS,
  }
  const fetchFrom = async (url: string): Promise<MemberAddresses | null> => {
    const members = membersIn(await callJson(url, call, lenient(membersReport)), caller.cluster)
    if (typeof members !== 'string') return members
    reasons.set(url, members)
    return null
  }
  const waiting = [...new Set(urls)]
  while (waiting.length > 0) {
    const responses = await Promise.all(waiting.splice(0, BATCH_SIZE).map(fetchFrom))
    const known = responses.filter(members => members !== null)
    const newest = Math.max(...known.map(({ config }) => config))
    if (known.length > 0) return known.find(({ config }) => config === newest) ?? null
  }
  return null
}

/**
 * Returns the addresses, or why the response is useless: another program may have that URL by now.
 */
function membersIn(
  { value, error }: CallResult<ValueOf<typeof membersReport>>,
  cluster: string,
): MemberAddresses | string {
  if (error?.fault === 'tls') return `is unreachable (${error.reason})`
  if (error?.status === null) return 'is unreachable'
  if (error?.status === 401) return 'has a different peer token'
  if (error?.status === 403) return `rejects this node (${error.reason})`
  if (error?.fault === 'refused') return `is not a node of this release (status ${error.status})`
  if (value === null) return 'is not a Shardglass node'
  const { cluster: other, ...members } = value
  return other === '' || other === cluster ? members : `belongs to the cluster ${other}`
}
