// Finds the trace context of a call: in its options, in those of its client, or in the application's
// OpenTelemetry SDK. All 1.x copies of @opentelemetry/api in a process share their state through
// global symbols, so reading it needs no dependency.

import { type CallTrace, SAMPLED_PARENT, TRACE_STATE } from './callers.ts'

/** An option within Shardglass: see `CallTrace.waitedMs`. */
export const WAITED_MS: unique symbol = Symbol('waitedMs')

export type TraceOptions = {
  /**
   * The W3C traceparent under which the call is traced, or '' for none. Default: the client's
   * `traceParent`, or else the active OpenTelemetry span.
   */
  readonly traceParent?: string | undefined
  /** The W3C tracestate that goes with `traceParent`. */
  readonly traceState?: string | undefined
  readonly [WAITED_MS]?: number
}

/** For background work, which runs in the asynchronous context of whichever call started it. */
export const UNTRACED = { traceParent: '' } as const

type ActiveSpan = {
  spanContext(): {
    readonly traceId: string
    readonly spanId: string
    readonly traceFlags: number
    readonly traceState?: { serialize(): string }
  }
}
type Context = {
  getValue(key: typeof SPAN): ActiveSpan | undefined
  getValue(key: typeof SUPPRESSED): boolean | undefined
  setValue(key: symbol, value: boolean): Context
}
type ContextManager = { active(): Context; with<T>(context: Context, work: () => T): T }

const API: unique symbol = Symbol.for('opentelemetry.js.api.1')
const SPAN: unique symbol = Symbol.for('OpenTelemetry Context Key SPAN')
const SUPPRESSED: unique symbol = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING')
const globals: object & { readonly [API]?: { readonly context?: ContextManager } } = globalThis

/** Null unless the call is sampled. Tolerates options that have not been validated yet. */
export type TraceFinder = (options?: TraceOptions) => CallTrace | null

/** `clientParent` is the client's own option `traceParent`. */
export function traceFinder(clientParent: string | undefined): TraceFinder {
  const ofClient = sampled(clientParent, '')
  const byDefault = clientParent === undefined ? activeTrace : () => ofClient
  return options => {
    const given = options?.traceParent
    const trace = given === undefined ? byDefault() : sampled(given, options?.traceState)
    if (trace === null || !options?.[WAITED_MS]) return trace
    return { ...trace, waitedMs: Math.round(options[WAITED_MS]) }
  }
}

/** The context that a call was given, for the calls that it makes in turn. */
export function givenTrace({ traceParent, traceState }: TraceOptions): TraceOptions {
  return traceParent === undefined ? {} : { traceParent, traceState }
}

/**
 * Hides a request from the SDK's instrumentation of `node:http`. That would replace its traceparent
 * with the active one, which for a queued or shared request belongs to another call.
 */
export function uninstrumented<T>(send: () => T): T {
  const manager = globals[API]?.context
  return manager ? manager.with(manager.active().setValue(SUPPRESSED, true), send) : send()
}

function activeTrace(): CallTrace | null {
  const context = globals[API]?.context?.active()
  const span = context?.getValue(SPAN)?.spanContext()
  if (span === undefined || (span.traceFlags & 1) === 0 || context?.getValue(SUPPRESSED))
    return null
  return sampled(`00-${span.traceId}-${span.spanId}-01`, span.traceState?.serialize())
}

/** Ignores an invalid context, as the W3C standard requires. */
export function sampled(traceParent: unknown, state: unknown): CallTrace | null {
  if (typeof traceParent !== 'string' || !SAMPLED_PARENT.test(traceParent)) return null
  const traceState = typeof state === 'string' && TRACE_STATE.test(state) ? state : ''
  return { traceParent, traceState, waitedMs: 0 }
}
