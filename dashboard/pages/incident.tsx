// One incident in a few lines, and the events behind them. It needs only the recorded history.

import { LEVEL_WORDS } from '../../ops/monitoring/alerts/findings/verdict.ts'
import {
  eventsOf,
  evidenceOf,
  LINES,
  type Line,
  type Story,
  storyOf,
} from '../model/incident-story.ts'
import {
  entryOf,
  type Incident,
  type IncidentEntry,
  incidentsOf,
  QUIET_MS,
} from '../model/incidents.ts'
import { around, linkTo } from '../model/time-range.ts'
import { Missing, type PageContext, page } from '../page.ts'
import type { TimelineEvent } from '../recorder/event-log.ts'
import { incidentWord } from '../views/change-list.tsx'
import { PagedEvents } from '../views/event-table.tsx'
import { whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { Panel, Time } from '../views/layout.tsx'
import { plainEvent } from '../views/plain-words.ts'
import { timed } from '../views/times.tsx'

type IncidentModel = IncidentEntry & {
  readonly now: number
  /** What came first, or else the first harm. */
  readonly cause: TimelineEvent
  readonly story: Story
  /** The number of events behind each line. */
  readonly counts: Readonly<Record<string, number>>
  /** The line whose events are listed; null for all. */
  readonly line: Line | null
  /** Oldest first. */
  readonly events: readonly TimelineEvent[]
  readonly eventCount: number
}

const LABELS: Readonly<Record<Line, string>> = {
  harm: 'What failed',
  clients: 'Clients',
  cause: 'What came first',
  changes: 'Changes before',
  done: 'What was done',
  ending: 'How it ended',
  logged: 'Logged',
}

export const incidentPage = page<IncidentModel>({
  path: '/incidents/{at}',
  patterns: { at: '[0-9]+' },
  role: 'monitor',
  section: 'timeline',
  title: () => 'Incident',
  async load({ services: { recorder, nowMs }, params, query }) {
    const now = nowMs()
    const all = recorder.events(0)
    const found = incidentAt(Number(params.at), incidentsOf(all, now))
    if (found === undefined)
      return new Missing(404, 'No incident began at this time. The history covers 7 days.')
    const evidence = evidenceOf(found, all)
    const line = LINES.find(one => one === query.get('line')) ?? null
    const events = line === null ? eventsOf(found, evidence, all) : evidence[line]
    return {
      ...entryOf(found),
      now,
      cause: evidence.cause[0] ?? found.harms[0],
      story: storyOf(found, evidence, now),
      counts: Object.fromEntries(LINES.map(one => [one, evidence[one].length])),
      line,
      events: events.toSorted((one, other) => one.at - other.at),
      eventCount: events.length,
    }
  },
  view: (model, { query }) => (
    <>
      <h1>
        {incidentWord(model)} of <Time ms={model.at} />
      </h1>
      <StoryPanel {...model} />
      <Events {...model} query={query} />
    </>
  ),
})

/** A link stays valid when a graver harm or a late log line moves the start. */
function incidentAt(time: number, incidents: readonly Incident[]): Incident | undefined {
  return (
    incidents.find(({ at }) => Math.floor(at) === time) ??
    incidents.find(({ troubles }) => troubles.some(({ at }) => Math.floor(at) === time)) ??
    incidents.find(({ at }) => Math.abs(at - time) <= QUIET_MS)
  )
}

function StoryPanel({ at, endedAt, level, text, href, story, counts, now }: IncidentModel) {
  return (
    <Panel title="What happened" note={LEVEL_WORDS[level]}>
      <p>
        <b>{timed(text, at)}</b> {timed(story.time, at)}
      </p>
      <dl class="facts">
        {LINES.map(line => (
          <>
            <dt>{LABELS[line]}</dt>
            <dd>
              {lineText(line, story[line], at)}{' '}
              {(counts[line] ?? 0) > 1 && (
                <a href={`${linkTo(href, { line })}#events`}>all {whole(counts[line])} events</a>
              )}
            </dd>
          </>
        ))}
      </dl>
      <p>
        <a href={linkTo('/timeline', around(at, endedAt ?? now))}>
          Charts and all events of this time →
        </a>{' '}
        <a href={linkTo('/clients', { ...around(at, endedAt ?? now), by: 'failed' })}>
          Failures of each client →
        </a>
      </p>
    </Panel>
  )
}

function Events({ href, line, events, now, query }: IncidentModel & Pick<PageContext, 'query'>) {
  return (
    <div id="events">
      <Panel
        title={line === null ? 'Events and log lines' : `Events: ${LABELS[line]}`}
        note={`${whole(events.length)}, oldest first`}
      >
        {line !== null && (
          <p>
            <a href={`${href}#events`}>Events of this incident</a>
          </p>
        )}
        <PagedEvents events={events} now={now} address={{ path: href, query }} />
      </Panel>
    </div>
  )
}

/** A time in a log line or in the reason of a change stays as it was written. */
function lineText(line: Line, text: string, at: number): Html {
  if (line === 'logged') return visible(text)
  return ['changes', 'done', 'ending'].includes(line) ? visible(plainEvent(text)) : timed(text, at)
}
