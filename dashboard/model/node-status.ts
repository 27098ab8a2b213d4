// A node with its last known status, which stays on the pages while the node is down.

import type { NodeStatus } from '../../ops/views/node-status.ts'

/** One node as the dashboard last saw it. */
export type NodeView = {
  readonly url: string
  /** `kv1a`, or host and port where there is no name. */
  readonly name: string
  /** The last status that came, however old; null: none ever did. */
  readonly status: NodeStatus | null
  /** When that was, ms since 1970. */
  readonly seenAt: number | null
  /** Why there is no answer now; null: it answers. */
  readonly error: string | null
}

export function answers(node: NodeView): boolean {
  return node.error === null && node.status !== null
}
