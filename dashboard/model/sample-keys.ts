// The keys that the overview's guide writes. Each has a new name, is written only if it is absent,
// and expires. So none can replace a user's key, and none needs to be cleaned up.

import { randomBytes } from 'node:crypto'
import { decodePage, pagePath } from '../../server/client/bulk/list.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { type KeyAccess, type KeyOperation, nodesFor } from './key-client.ts'

export const SAMPLE_PREFIX = 'shardglass-sample/'
/** The first key after all that have the prefix: `0` follows `/`. */
const AFTER_SAMPLES = 'shardglass-sample0'
export const SAMPLE_TTL_MINUTES = 10
/** Several times what the guide can write within one TTL. A cluster with more has users' keys. */
export const SAMPLE_KEYS_MAX = 10_000
/** The overview waits for the list. */
const LIST_MS = 1_000

export function samplePut(): KeyOperation {
  return {
    op: 'put',
    key: SAMPLE_PREFIX + randomBytes(6).toString('hex'),
    value: Buffer.from('Written by the guide of the dashboard. This key expires by itself.'),
    condition: '*',
    ttl: `${SAMPLE_TTL_MINUTES}min`,
  }
}

/** Whether any key is no sample; null if the keys cannot be listed. */
export async function hasOtherKeys(access: KeyAccess): Promise<boolean | null> {
  const [url] = nodesFor(access)
  if (url === undefined) return null
  const { connections, token } = access
  for (const range of [{ to: SAMPLE_PREFIX }, { from: AFTER_SAMPLES }]) {
    const path = pagePath({ prefix: '', after: '', limit: 1, ...range })
    const call = { path, token, connections, timeoutMs: LIST_MS }
    const { value } = await callJson(url, call, decodePage)
    if (value === null) return null
    if (value.keys.length > 0) return true
    if (value.next !== null) return null
  }
  return false
}
