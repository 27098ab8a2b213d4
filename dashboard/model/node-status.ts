// A node with its last known status, which stays on the pages while the node is down.

import type { NodeStatus } from '../../ops/cluster-state/node-status.ts'

/** One node as the dashboard last saw it. */
export type NodeView = {
  readonly url: string
  /** The node's name, such as `kv1a`, or its host and port if it has no name. */
  readonly name: string
  /** The last status received, however old; null if the node never responded. */
  readonly status: NodeStatus | null
  /** When `status` was received, ms since 1970. */
  readonly seenAt: number | null
  /** Why the last poll failed; null if it succeeded. */
  readonly error: string | null
  /** That poll got 401, 403 (the token is limited to a prefix) or 429 (too many invalid tokens). */
  readonly rejectsToken?: boolean
}

export function isResponding(node: NodeView): boolean {
  return node.error === null && node.status !== null
}

export function hasHeardShardmaster(nodes: readonly NodeView[]): boolean {
  return nodes.some(({ status }) => status?.gid === 0)
}

/** The cluster's name; null until a node has responded. */
export function clusterOf(nodes: readonly NodeView[]): string | null {
  return nodes.find(({ status }) => status !== null)?.status?.cluster ?? null
}
