// Adds periodic output to an event stream, even while its events are blocked. A client cannot tell
// a frozen node from an idle one, so it may request a ping every second and fail over when the
// pings stop.

import type { Exchange } from '../exchange.ts'
import { type Problem, problem } from '../gate/problem.ts'

export const TICK_MS = 1_000
export const PING = ': ping\n\n'

export const PING_PARAMETER = {
  name: 'Shardglass-Ping',
  in: 'header',
  description: '1: send the comment `: ping` every second, so that a frozen node can be detected',
  schema: { type: 'string', enum: ['0', '1'] },
} as const

/** Returns the text to send with each tick, as the request selects: PING or ''. */
export function pingFor(exchange: Exchange): string | Problem {
  const value = exchange.header('shardglass-ping') ?? '0'
  if (value === '0') return ''
  return value === '1' ? PING : problem('bad-request', 'Shardglass-Ping must be 0 or 1')
}

export type Ticking<Event> = {
  /** Yields the stream's events. Must end soon after its signal is aborted. */
  readonly events: (signal: AbortSignal) => AsyncGenerator<Event | ''>
  /** The text to send, perhaps ''; null ends the stream. */
  readonly onTick: () => Event | '' | null
  readonly tickMs: number
}

/** Interleaves events and ticks. The next event is requested only after the last was consumed. */
export async function* withTicks<Event>(
  { events, onTick, tickMs }: Ticking<Event>,
  signal: AbortSignal,
): AsyncGenerator<Event> {
  const controller = new AbortController()
  const source = events(controller.signal)
  /** Output that is ready, in order: at most one event and one tick. */
  const ready: (() => Event | '' | null)[] = []
  let isRequested = false
  let wake = (): void => undefined
  const push = (step: () => Event | '' | null): void => {
    if (!ready.includes(step)) ready.push(step)
    wake()
  }
  const onEvent = (result: IteratorResult<Event | ''>): void =>
    push(() => {
      isRequested = false
      return result.done === true ? null : result.value
    })
  const onError = (error: unknown): void =>
    push(() => {
      throw error
    })
  // Clean up on abort too: the consumer may never pull again, and then `finally` does not run.
  const onAbort = (): void => {
    clearInterval(timer)
    controller.abort()
    push(() => null)
  }
  const timer = setInterval(push, tickMs, onTick)
  signal.addEventListener('abort', onAbort)
  try {
    while (!signal.aborted) {
      if (!isRequested) source.next().then(onEvent, onError)
      isRequested = true
      if (ready.length === 0) {
        await new Promise<void>(resolve => {
          wake = resolve
        })
      }
      const text = ready.shift()?.() ?? null
      if (text === null) return
      if (text !== '') yield text
    }
  } finally {
    clearInterval(timer)
    signal.removeEventListener('abort', onAbort)
    controller.abort()
    // Not awaited: the source may be in the middle of a request to a group.
    void source.return(undefined)
  }
}
