// Reads something again and again, until a condition holds or the time is up.

import { setTimeout as sleep } from 'node:timers/promises'

export type Polling<T> = {
  /** The pause between reads; default 100 ms. */
  readonly intervalMs?: number
  readonly timeoutMs?: number
  /** Give up only after a read that began after the timeout, since a slow one may be out of date. */
  readonly readsAfterTimeout?: boolean
  /** Another reason to give up, checked after each read. */
  readonly isOver?: () => boolean
  /** Called before each pause, to show progress. */
  readonly onWait?: (value: T) => void
  /** Rejects the poll at its next pause. */
  readonly signal?: AbortSignal | undefined
}

/** Reads at least once, and resolves to the last value whether or not `isDone` holds for it. */
export async function poll<T>(
  read: () => T | Promise<T>,
  isDone: (value: T) => boolean,
  { intervalMs = 100, timeoutMs = Number.POSITIVE_INFINITY, ...options }: Polling<T>,
): Promise<T> {
  const deadline = performance.now() + timeoutMs
  for (;;) {
    const startedAt = performance.now()
    const value = await read()
    const isLate = (options.readsAfterTimeout ? startedAt : performance.now()) >= deadline
    if (isDone(value) || isLate || options.isOver?.()) return value
    options.onWait?.(value)
    await sleep(intervalMs, null, { signal: options.signal })
  }
}
