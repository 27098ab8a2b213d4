// What a call runs in that lasts as long as its client wants: it outlasts every failure that passes.

import { CODES, ERRORS, etcdErrorOf } from '../errors.ts'
import type { Scope } from '../scope.ts'
import type { Feed } from '../watch/feed.ts'

export type Wait = {
  readonly scope: Scope
  readonly feed: Feed
  /** Its reason is the error that ends the call. */
  readonly signal: AbortSignal
  /** The keyspace's group does not respond. */
  onLeaderless(): void
}

export const RETRY_MS = 100

/** Repeats `attempt` until it succeeds or fails for good. It must be safe to repeat. */
export async function persistently<T>(
  { scope, signal, onLeaderless }: Omit<Wait, 'feed'>,
  attempt: () => Promise<T>,
): Promise<T> {
  for (;;) {
    signal.throwIfAborted()
    try {
      return await attempt()
    } catch (error) {
      if (!isPassing(error)) throw error
      const isClosed = error === ERRORS.restoring || error === ERRORS.importing
      if (etcdErrorOf(error)?.code === CODES.unavailable && !isClosed) onLeaderless()
    }
    await scope.client.environment.idle(RETRY_MS)
  }
}

/** Whether a later attempt may succeed. A compaction overtakes only a read of several pages. */
export function isPassing(cause: unknown): boolean {
  const error = etcdErrorOf(cause)
  if (error === ERRORS.compacted || error === ERRORS.tooManyRequests) return true
  return error?.code === CODES.unavailable
}
