// Marks the spans whose times were corrected for their node's clock offset (wall-time.ts).

import type { SpanSource } from './span.ts'

/** How far the node's clock was ahead of the times in the span, in ms. Absent if not at all. */
export const CLOCK_OFFSET_ATTRIBUTE = 'clock.offset_ms'

export function markCorrected(source: SpanSource, offsetMs: number): SpanSource {
  return {
    name: source.name,
    isOrdinary: source.isOrdinary,
    span: isThin => {
      const span = source.span(isThin)
      return { ...span, attributes: { ...span.attributes, [CLOCK_OFFSET_ATTRIBUTE]: offsetMs } }
    },
  }
}
