// Removes sensitive data from a support report. Nodes put no keys, values or tokens into their
// status, metrics or spans, but the reason of a change is free text, and other applications can
// send any span to the archive.

import type { ArchivedSpan, Attributes } from '../../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'

const SPAN_NAMES: ReadonlySet<string> = new Set(Object.values(SPAN))
const ATTRIBUTES: ReadonlySet<string> = new Set(Object.values(ATTR))

/** Returns the span without free text and unknown attributes, or null if no node wrote it. */
export function redactSpan(span: ArchivedSpan): ArchivedSpan | null {
  if (!SPAN_NAMES.has(span.name) || span.gid === null) return null
  const attributes = knownAttributes(span.attributes)
  const { [ATTR.reason]: _reason, [ATTR.actor]: _actor, ...withoutFreeText } = attributes
  return {
    ...span,
    statusMessage: null,
    attributes: span.name === SPAN.change ? withoutFreeText : attributes,
    events: span.events.map(event => ({ ...event, attributes: knownAttributes(event.attributes) })),
  }
}

function knownAttributes(attributes: Attributes): Attributes {
  return Object.fromEntries(Object.entries(attributes).filter(([name]) => ATTRIBUTES.has(name)))
}

/** Drops reasons and actors at any depth. */
export function redactConfigurations(configurations: readonly object[]): unknown {
  const isFreeText = (name: string): boolean => name === 'reason' || name === 'actor'
  return JSON.parse(
    JSON.stringify(configurations, (name, value) => (isFreeText(name) ? undefined : value)),
  )
}

/** Removes `user:password@` from the addresses in a text. */
export function redactUrls(text: string): string {
  return text.replace(/(https?:\/\/)[^\s/"]*@/gi, '$1')
}
