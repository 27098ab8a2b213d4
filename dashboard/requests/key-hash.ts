// Asks the nodes for the hash under which a key appears in traces.

import * as z from 'zod'
import { callNode, jsonOf } from '../../server/client/call-node.ts'
import type { NodeAsker } from '../model/live-instances.ts'
import { answers, type NodeView } from '../model/node-status.ts'

const RESPONSE = z.object({ hash: z.string() })
/** Several nodes are queried, since some may run an earlier release or have tracing off. */
const NODES_ASKED = 4
const TIMEOUT_MS = 3_000

/** Null if no queried node returns the hash. */
export function keyHashOf(
  key: string,
  nodes: readonly NodeView[],
  asker: NodeAsker,
): Promise<string | null> {
  const call = {
    ...asker,
    path: `/v1/key-hash?key=${encodeURIComponent(key)}`,
    timeoutMs: TIMEOUT_MS,
  }
  const hashes = nodes
    .filter(answers)
    .slice(0, NODES_ASKED)
    .map(async ({ url }) => {
      const answer = await callNode(url, call)
      return RESPONSE.parse(answer.type === 'answer' ? jsonOf(answer.body) : null).hash
    })
  return Promise.any(hashes).catch(() => null)
}
