// Stands in for `node:timers/promises` in the client library's bundle, on the timers of globals.ts.

import type { TimerOptions } from 'node:timers'
import * as real from './globals.ts'

export function setTimeout<Value>(
  ms: number,
  value: Value,
  { ref = true, signal }: TimerOptions = {},
): Promise<Value> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) return reject(signal.reason)
    const onAbort = (): void => {
      real.clearTimeout(timer)
      reject(signal?.reason)
    }
    const timer = real.setTimeout(() => {
      signal?.removeEventListener('abort', onAbort)
      resolve(value)
    }, ms)
    if (!ref) timer.unref()
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}
