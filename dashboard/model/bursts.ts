// Folds the like events of many groups into one line. A host or machine that fails causes an event
// in each of its groups, which would fill a short list.

import { hostnameOf } from '../../ops/cluster-state/names.ts'
import type { EventKind, TimelineEvent } from '../recorder/event-log.ts'
import { around, linkTo } from './time-range.ts'

const FOLDED_KINDS: readonly EventKind[] = ['node', 'restart', 'election', 'outage']
/** Two polls of a dashboard that nobody watches. */
const BURST_MS = 12_000
const EVENTS_LISTED = 2

/** The first `count` lines for `events`, which come newest first. */
export function foldBursts(
  events: readonly TimelineEvent[],
  count: number,
): readonly TimelineEvent[] {
  const lines: TimelineEvent[] = []
  const folded = new Set<TimelineEvent>()
  for (const first of events) {
    if (lines.length === count) break
    if (folded.has(first)) continue
    const burst = events.filter(one => isAlike(first, one) && !folded.has(one))
    if (new Set(burst.flatMap(({ gids }) => gids)).size <= EVENTS_LISTED) {
      lines.push(first)
      continue
    }
    for (const one of burst) folded.add(one)
    const where = first.node === undefined ? `${first.kind}s` : 'on the same machine'
    const text = first.text.replace(/\.?$/, ` (and ${burst.length - 1} more ${where}).`)
    lines.push({ ...first, text, href: linkTo('/timeline', around(first.at - BURST_MS, first.at)) })
  }
  return lines
}

function isAlike(first: TimelineEvent, { at, kind, level, node = '' }: TimelineEvent): boolean {
  if (at > first.at || at < first.at - BURST_MS || !FOLDED_KINDS.includes(kind)) return false
  return (
    kind === first.kind &&
    level === first.level &&
    hostnameOf(node) === hostnameOf(first.node ?? '')
  )
}
