// Waits until a key has another version. It uses a watch rather than a waiting GET: a watch's pings
// reveal a frozen node within seconds.

import { clearTimeout, setTimeout } from 'node:timers'
import { CALL_OPTIONS, checkArgument, checkOptions, isCount, isMs } from '../arguments.ts'
import { addAbortListener, removeAbortListener } from '../calls/abort-listeners.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import type { CallOptions } from '../calls/retry.ts'
import type { Entry } from '../calls/unwrap-result.ts'
import { UNTRACED, WAITED_MS } from '../trace/context.ts'
import type { KeyEvent, KeyWatchOptions } from './watch-keys.ts'

/** `timeoutMs` applies to each read of the key, not to the wait. */
export type WaitOptions = CallOptions & {
  /** After this long the call resolves to the unchanged entry. Default: no limit. */
  readonly waitMs?: number
}

type KeyReader = {
  get(key: string, options: CallOptions): Promise<Entry | null>
  watch(options: KeyWatchOptions): AsyncIterable<KeyEvent>
}

const OPTIONS = new Map([...CALL_OPTIONS, ['waitMs', isMs]])

export async function waitForChange(
  clerk: KeyReader,
  key: string,
  version: number | null,
  options: WaitOptions,
): Promise<Entry | null> {
  if (version !== null) checkArgument('version', version, isCount)
  checkOptions(options, OPTIONS)
  const { waitMs = Number.POSITIVE_INFINITY, ...call } = options
  const known = version ?? 0
  const control = new AbortController()
  const { signal } = control
  const end = (): void => control.abort()
  const timer = waitMs > 0 && waitMs <= TIMER_MS_MAX ? setTimeout(end, waitMs) : undefined
  if (call.signal) addAbortListener(call.signal, end)
  try {
    for (let waitedMs = 0; ;) {
      const entry = await clerk.get(key, { ...call, [WAITED_MS]: waitedMs })
      if ((entry?.version ?? 0) !== known || waitMs <= 0 || signal.aborted) return entry
      const since = performance.now()
      await untilOther(clerk.watch({ key, signal, ...UNTRACED }), known)
      waitedMs = performance.now() - since
    }
  } finally {
    clearTimeout(timer)
    if (call.signal) removeAbortListener(call.signal, end)
  }
}

/** Returns when the watch shows a version other than `known`, or ends. */
async function untilOther(events: AsyncIterable<KeyEvent>, known: number): Promise<void> {
  let version = 0
  for await (const event of events) {
    if (event.type !== 'current') version = event.type === 'put' ? event.version : 0
    if (event.type !== 'reset' && version !== known) return
  }
}
