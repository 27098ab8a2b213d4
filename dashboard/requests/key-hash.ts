// Asks the nodes for the hash under which a key appears in traces.

import { lenient } from '../../server/base/lenient-schema.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { keyHash } from '../../server/telemetry/traces/trace-routes.ts'
import type { NodeAccess } from '../model/live-instances.ts'
import { isResponding, type NodeView } from '../model/node-status.ts'

/** Several nodes are queried, since some may have tracing off. */
const NODES_QUERIED = 4
const TIMEOUT_MS = 3_000

/** The key's hash from the first node that returns it; null if none does. */
export function keyHashOf(
  key: string,
  nodes: readonly NodeView[],
  access: NodeAccess,
): Promise<string | null> {
  const call = {
    ...access,
    path: `/v1/key-hash?key=${encodeURIComponent(key)}`,
    timeoutMs: TIMEOUT_MS,
  }
  const hashes = nodes
    .filter(isResponding)
    .slice(0, NODES_QUERIED)
    .map(async ({ url }) => {
      const { value, error } = await callJson(url, call, lenient(keyHash))
      return error === null ? value.hash : Promise.reject(error)
    })
  return Promise.any(hashes).catch(() => null)
}
