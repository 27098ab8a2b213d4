// Marks the spans that did not come from a node with the name of their sender. The mark is an
// ordinary attribute, so queries, exports and earlier releases all show it.

import { ATTRIBUTES_MAX, type OtlpSpan } from '../../server/telemetry/otlp/otlp-span.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'

export type Sender = {
  /** The name of the sender's token. */
  readonly name: string
  /**
   * Whether the token has the admin role, with which a collector may forward the nodes' own spans.
   */
  readonly mayForward: boolean
}

const NODE_NAMES: ReadonlySet<string> = new Set(Object.values(SPAN))
/**
 * Lists, retention and the support report recognize a node's span by name, so a foreign span with
 * such a name gets this prefix.
 */
const EXTERNAL_PREFIX = 'external:'

export function withSender(span: OtlpSpan, { name, mayForward }: Sender): OtlpSpan {
  const others = span.attributes.filter((_, at, all) => all[at - (at % 2)] !== ATTR.sender)
  const attributes = [ATTR.sender, name, ...others.slice(0, 2 * (ATTRIBUTES_MAX - 1))]
  const isRenamed = !mayForward && NODE_NAMES.has(span.name)
  return { ...span, attributes, name: isRenamed ? EXTERNAL_PREFIX + span.name : span.name }
}
