// The trace contexts of a request whose operations have different callers. A Clerk sends them in
// `Shardglass-Callers`, and a node passes them on to the leader. Each item covers the next `count`
// operations, and is `count` or `count;traceparent;waited ms;percent-encoded tracestate`.

/** The sampled trace context of one call. */
export type CallTrace = {
  readonly traceParent: string
  /** '' if there is none. */
  readonly traceState: string
  /** How long the call has waited before this operation: a write for a lock, a read for a change. */
  readonly waitedMs: number
}

/** The context of `count` consecutive operations, from index `first` on. */
export type TracedRange = CallTrace & { readonly first: number; readonly count: number }

export const CALLERS_HEADER = 'shardglass-callers'
export const WAITED_HEADER = 'shardglass-waited-ms'
/** About 90 callers. Common proxies refuse a header of 8 KiB. */
export const CALLERS_BYTES_MAX = 6 * 1024
/** A longer wait is reported as a day. */
const WAITED_MS_MAX = 86_400_000
/** Matches a valid `tracestate`. The W3C standard requires propagating up to 512 characters. */
export const TRACE_STATE = /^[\t -~]{1,512}$/
export const SAMPLED_PARENT = /^00-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f][13579bdf]$/

/** The headers of a request that has one caller. */
export function traceHeaders(trace: CallTrace | null): Readonly<Record<string, string>> | null {
  if (trace === null) return null
  const { traceParent, traceState, waitedMs } = trace
  return {
    traceparent: traceParent,
    ...(traceState !== '' && { tracestate: traceState }),
    ...(waitedMs > 0 && { [WAITED_HEADER]: String(waitedMs) }),
  }
}

/** The headers of a request that carries these calls, in this order. */
export function callersHeaders(
  calls: readonly { readonly trace: CallTrace | null }[],
): Readonly<Record<string, string>> | null {
  const first = calls[0]?.trace ?? null
  if (calls.every(({ trace }) => trace === first)) return traceHeaders(first)
  return { [CALLERS_HEADER]: formatCallers(calls.map(({ trace }) => trace)) }
}

/** `traces[i]` is the context of operation i. Neighbours with the same object share an item. */
export function formatCallers(traces: readonly (CallTrace | null)[]): string {
  const items: string[] = []
  let first = 0
  for (const [index, trace] of traces.entries()) {
    if (traces[index + 1] === trace) continue
    const count = index + 1 - first
    if (trace !== null) items.push(formatCaller(trace, count))
    else if (index + 1 < traces.length) items.push(String(count))
    first = index + 1
  }
  return items.join()
}

export function formatCaller(trace: CallTrace, count: number): string {
  return `${count};${trace.traceParent};${trace.waitedMs};${encodeURIComponent(trace.traceState)}`
}

/** The most that a caller adds to the header, with the item for untraced operations before it. */
export function callerBytes(trace: CallTrace): number {
  return formatCaller(trace, 1_000).length + ',1000,'.length
}

/** An invalid list names no callers, and never fails a request. */
export function parseCallers(text: string): readonly TracedRange[] {
  if (text.length > CALLERS_BYTES_MAX) return []
  const callers: TracedRange[] = []
  let first = 0
  for (const item of text.split(',')) {
    const [digits = '', traceParent = '', waited, state = ''] = item.trim().split(';')
    if (!/^[1-9]\d{0,3}$/.test(digits)) return []
    const count = Number(digits)
    if (SAMPLED_PARENT.test(traceParent)) {
      const [traceState, waitedMs] = [decodeState(state), parseWaitedMs(waited)]
      callers.push({ first, count, traceParent, traceState, waitedMs })
    }
    first += count
  }
  return callers
}

export function parseWaitedMs(text = ''): number {
  return /^\d{1,12}$/.test(text) ? Math.min(Number(text), WAITED_MS_MAX) : 0
}

function decodeState(encoded: string): string {
  const state = encoded.replace(/%[0-7][\da-f]/gi, decodeURIComponent)
  return TRACE_STATE.test(state) ? state : ''
}

export function idsOf(traceParent: string): { readonly traceId: string; readonly spanId: string } {
  return { traceId: traceParent.slice(3, 35), spanId: traceParent.slice(36, 52) }
}
