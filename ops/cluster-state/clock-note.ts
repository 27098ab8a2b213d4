// Tells the reader of a trace that its times were corrected for a node's clock.

import { CLOCK_OFFSET_ATTRIBUTE } from '../../server/telemetry/traces/clock-mark.ts'
import { listText, offsetText } from './link-text.ts'

type Marked = { readonly node: string; readonly attributes: Readonly<Record<string, unknown>> }

/** Null if no span was corrected. */
export function clockNote(spans: readonly Marked[]): string | null {
  const clocks = spans.flatMap(({ node, attributes }) => {
    const offsetMs = attributes[CLOCK_OFFSET_ATTRIBUTE]
    return typeof offsetMs === 'number' ? `${node} (${offsetText(offsetMs)})` : []
  })
  return clocks.length === 0 ? null : `Times are corrected for the clock of ${listText(clocks)}.`
}
