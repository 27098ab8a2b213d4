// The headers by which an attempt tells its node how long the call can wait.

import { REQUEST_TIMEOUT_MS_MAX } from '../../base/limits.ts'

/** The node's share of the time left. The rest is for its response. */
const NODE_SHARE = 0.95
/**
 * How long a node may retry rejections by itself. That rides out most elections. After it the
 * client tries another node, and a batch's other results no longer wait for an unavailable key.
 */
export const NODE_RETRY_MS = 400

/** The node gets the whole deadline, since admission judges by it. */
export function nodeTimes(
  leftMs: number,
  retryMs = NODE_RETRY_MS,
): { readonly deadlineMs: number; readonly retryMs: number } {
  const deadlineMs = Math.max(1, Math.ceil(Math.min(NODE_SHARE * leftMs, REQUEST_TIMEOUT_MS_MAX)))
  // Half of a short deadline is left for another node.
  return { deadlineMs, retryMs: Math.max(0, Math.floor(Math.min(retryMs, deadlineMs / 2))) }
}

export function timeHeaders(leftMs: number, retryMs?: number): Readonly<Record<string, string>> {
  const times = nodeTimes(leftMs, retryMs)
  return {
    'shardglass-timeout-ms': String(times.deadlineMs),
    'shardglass-retry-ms': String(times.retryMs),
  }
}
