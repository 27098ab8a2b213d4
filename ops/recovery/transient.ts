// A group that has just failed counts as alive for a few seconds, during which its recovery is
// rejected. This file tells such a rejection from a final one.

import { type ShardglassError, TransientError } from '../../server/client/problem.ts'

/** Nodes of 78150234 send no `isTransient`, only a text with this ending. */
const RELEASED_HINT = 'if it has just failed, retry in 5 s'

export function isTransient(error: ShardglassError): boolean {
  return error instanceof TransientError || error.detail.endsWith(RELEASED_HINT)
}
