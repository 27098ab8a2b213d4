// The elements that show times. They are written in UTC, and local-times.ts converts them for each
// viewer. A time outside them stays in UTC.

import { timeOf } from '../../ops/archive/times.ts'
import { isoOf, time } from './format.ts'
import { type Html, visible } from './html.ts'

/** `text` is `time(ms)`, `clock(ms)` or a part of them. Within a sentence, end it with ` UTC`. */
export function Time({ ms, text = time(ms) }: { readonly ms: number; readonly text?: string }) {
  return <time datetime={Number.isFinite(ms) && ms > 0 ? isoOf(ms) : undefined}>{text}</time>
}

/** The name of the viewer's time zone. */
export function ZoneName() {
  return <span class="zone">UTC</span>
}

/** A quotation, which may be a user's text; or a time with its date, its zone, or both. */
const QUOTE_OR_TIME =
  /("(?:[^"\\]|\\.)*"|“[^”]*”|(?<= )(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)?(?: UTC)?|(?:\d{4}-\d\d-\d\d )?\d\d:\d\d(?::\d\d)? UTC)(?![\w+-]))/
/** A sentence may be worded this long after the start of its event. */
const WORDED_LATER_MS = 3_600_000

/**
 * A sentence that is shared with `shardctl` or stored, such as "… since 14:31 UTC", with its times
 * marked. A time without a date is the last such time before `at`.
 */
export function timed(sentence: string, at: number = Date.now()): Html {
  return sentence.split(QUOTE_OR_TIME).map((piece, index) => {
    const micros = index % 2 === 1 ? timeOf(piece, 1000 * (at + WORDED_LATER_MS)) : null
    return micros === null ? visible(piece) : <Time ms={micros / 1000} text={piece} />
  })
}
