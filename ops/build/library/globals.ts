// The globals of the client library: its bundle uses these exports in place of the globals and of
// `node:timers`. A test runner may replace the timers and clocks with fake ones, which stand still or
// jump while the cluster keeps real time, and jsdom lacks some of Node's globals.

import timers from 'node:timers'

export { performance } from 'node:perf_hooks'
export { URL } from 'node:url'
export { TextDecoder, TextEncoder } from 'node:util'

/**
 * Fakes that are installed later do not affect what is captured here. Earlier ones of
 * @sinonjs/fake-timers, which Jest and Vitest use, keep the original in their `clock`.
 */
function real<Global extends object>(
  current: Global & { readonly clock?: Readonly<Record<string, Global>> },
  name: string,
): Global {
  return current.clock?.[`_${name}`] ?? current
}

export const setTimeout = real(timers.setTimeout, 'setTimeout')
export const clearTimeout = real(timers.clearTimeout, 'clearTimeout')
export const setInterval = real(timers.setInterval, 'setInterval')
export const clearInterval = real(timers.clearInterval, 'clearInterval')
export const setImmediate = real(timers.setImmediate, 'setImmediate')
export const clearImmediate = real(timers.clearImmediate, 'clearImmediate')

const { now } = real(Date, 'Date')

export { now as 'Date.now' }
