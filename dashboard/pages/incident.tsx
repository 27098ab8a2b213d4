// One incident in five lines, and the events behind them. It needs only the recorded history.

import { LEVEL_WORDS } from '../../ops/monitoring/alerts/findings/verdict.ts'
import {
  eventsAround,
  type Incident,
  incidentsOf,
  type Story,
  storyOf,
} from '../model/incidents.ts'
import { around, linkTo } from '../model/time-range.ts'
import { Missing, page } from '../page.ts'
import type { TimelineEvent } from '../recorder/event-log.ts'
import { EventTable } from '../views/event-table.tsx'
import { whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { Panel, Time } from '../views/layout.tsx'
import { plainEvent } from '../views/plain-words.ts'
import { timed } from '../views/times.tsx'

type IncidentModel = Omit<Incident, 'troubles'> & {
  readonly now: number
  readonly story: Story
  /** Oldest first. */
  readonly events: readonly TimelineEvent[]
  readonly eventCount: number
}

const EVENTS_SHOWN = 200
const LINES: readonly (readonly [keyof Story, string])[] = [
  ['cause', 'Cause'],
  ['time', 'When'],
  ['clients', 'Clients'],
  ['changes', 'Changes'],
  ['logged', 'Logged'],
]

export const incidentPage = page<IncidentModel>({
  path: '/incidents/{at}',
  patterns: { at: '[0-9]+' },
  role: 'monitor',
  section: 'timeline',
  title: () => 'Incident',
  async load({ services: { recorder, nowMs }, params }) {
    const now = nowMs()
    const all = recorder.events(0)
    // A link stays valid when a log line that arrives late moves the start.
    const found = incidentsOf(all, now).find(({ troubles }) =>
      troubles.some(({ at }) => Math.floor(at) === Number(params.at)),
    )
    if (found === undefined)
      return new Missing(404, 'No incident began at this time. The history covers 7 days.')
    const events = eventsAround(found, all)
    const { troubles: _, ...incident } = found
    const story = storyOf(found, events, now)
    return {
      ...incident,
      now,
      story,
      events: events.slice(0, EVENTS_SHOWN),
      eventCount: events.length,
    }
  },
  view: ({ at, endedAt, level, story, events, eventCount, now }) => (
    <>
      <h1>
        Incident of <Time ms={at} />
      </h1>
      <Panel title="What happened" note={LEVEL_WORDS[level]}>
        <dl class="facts">
          {LINES.map(([line, label]) => (
            <>
              <dt>{label}</dt>
              <dd>{lineText(line, story[line], at)}</dd>
            </>
          ))}
        </dl>
        <p>
          <a href={linkTo('/timeline', around(at, endedAt ?? now))}>Charts of this time →</a>
        </p>
      </Panel>
      <Panel
        title="Events and log lines"
        note={`${events.length} of ${whole(eventCount)}, oldest first`}
      >
        <EventTable events={events} now={now} />
      </Panel>
    </>
  ),
})

/** A time in a log line or in the reason of a change stays as it was written. */
function lineText(line: keyof Story, text: string, at: number): Html {
  if (line === 'logged') return visible(text)
  return line === 'changes' ? visible(plainEvent(text)) : timed(text, at)
}
