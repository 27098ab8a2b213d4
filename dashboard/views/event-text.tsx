// The text of a recorded event, as pages show it. The stored text stays as it was recorded.

import type { EventKind, TimelineEvent } from '../recorder/event-log.ts'
import { type Html, visible } from './html.ts'
import { plainEvent } from './plain-words.ts'
import { timed } from './times.tsx'

/** In the other kinds, a time is part of a log line or of somebody's reason, and stays as written. */
const TIMED: readonly EventKind[] = ['finding', 'client']

export function eventText({ kind, text, at }: TimelineEvent): Html {
  if (TIMED.includes(kind)) return timed(text, at)
  return visible(kind === 'log' ? text : plainEvent(text))
}
