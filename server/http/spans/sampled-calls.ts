// The calls in a request that their callers have sampled. The ids of their spans are chosen before
// the request runs, so that the leader can write its spans below them.

import { randomUUID } from 'node:crypto'
import {
  CALLERS_HEADER,
  type CallTrace,
  idsOf,
  parseCallers,
  parseWaitedMs,
  type TracedRange,
  WAITED_HEADER,
} from '../../client/trace/callers.ts'
import type { Exchange } from '../exchange.ts'
import { traceParentOf, traceStateOf } from '../gate/headers.ts'
import { isSampledByCaller } from '../request-trace.ts'

/** One caller of a shared batch. `childTrace` names the span that this node writes for it. */
export type BatchCaller = TracedRange & { readonly childTrace: CallTrace }

/** The context below the request's own span; null unless its traceparent is sampled. */
export function childTraceOf(exchange: Exchange): CallTrace | null {
  const traceParent = traceParentOf(exchange)
  if (traceParent === null || !isSampledByCaller(traceParent)) return null
  const waitedMs = parseWaitedMs(exchange.header(WAITED_HEADER))
  return childOf({ traceParent, traceState: traceStateOf(exchange) ?? '', waitedMs })
}

/** The callers of a batch of `operations` operations. */
export function batchCallersOf(exchange: Exchange, operations: number): readonly BatchCaller[] {
  const header = exchange.header(CALLERS_HEADER)
  if (header === undefined || !exchange.isTraceable) return []
  return parseCallers(header)
    .filter(({ first, count }) => first + count <= operations)
    .map(caller => ({ ...caller, childTrace: childOf(caller) }))
}

function childOf({ traceParent, traceState, waitedMs }: CallTrace): CallTrace {
  const { traceId } = idsOf(traceParent)
  // Node draws UUIDs from a pool, which makes them cheaper than eight random bytes.
  const spanId = randomUUID().slice(19).replace('-', '')
  return { traceParent: `00-${traceId}-${spanId}-01`, traceState, waitedMs }
}
