// Recorded events as a table.

import { around, linkTo } from '../model/time-range.ts'
import type { EventKind, TimelineEvent } from '../recorder/event-log.ts'
import { eventText } from './event-text.tsx'
import { seconds, time, whole } from './format.ts'
import { visible } from './html.ts'
import { Table, Time } from './layout.tsx'
import { type Address, Paged } from './paged.tsx'
import { timed } from './times.tsx'

const EVENTS_PER_PAGE = 200
export const KIND_NAMES: Readonly<Record<EventKind, string>> = {
  finding: 'Finding',
  outage: 'Outage',
  election: 'Election',
  restart: 'Restart',
  node: 'Node down',
  config: 'Configuration',
  move: 'Move',
  membership: 'Membership',
  machine: 'Machines',
  backup: 'Backup',
  client: 'Client',
  recorder: 'Recording',
  token: 'Token',
  log: 'Log line',
}

type TableProps = { readonly events: readonly TimelineEvent[]; readonly now: number }

export function PagedEvents({ events, now, address }: TableProps & { readonly address: Address }) {
  return (
    <Paged
      rows={events}
      size={EVENTS_PER_PAGE}
      address={address}
      name="events"
      view={rows => <EventTable events={rows} now={now} />}
    />
  )
}

export function EventTable(props: TableProps) {
  return (
    <div class="stacked">
      <Table label="Events" head={['Start', 'Duration', 'Kind', 'What happened']}>
        {props.events.map(event => (
          <Row event={event} now={props.now} />
        ))}
      </Table>
    </div>
  )
}

function Row({ event, now }: { readonly event: TimelineEvent; readonly now: number }) {
  const { at, endedAt = at, kind, level, href, symptoms = [] } = event
  // The advice of a finding that has ended may do harm by now.
  const action = kind === 'finding' && endedAt !== null ? undefined : event.action
  const folded = [action && 'What to do', symptoms.length > 0 && 'Symptoms'].filter(Boolean)
  const severity = { bad: 'Critical', warn: 'Warning', note: 'Note' }[level]
  return (
    <tr>
      <td>
        <a href={linkTo('/timeline', around(at, endedAt ?? now))}>
          <Time ms={at} text={time(at).slice(5)} />
        </a>
      </td>
      <td>{durationText(event, now)}</td>
      <td class={level}>{kind === 'finding' ? <b>{severity}</b> : KIND_NAMES[kind]}</td>
      <td class="wrap">
        <p>
          {eventText(event)} {event.count && `At least ${whole(event.count)} times. `}
          {event.isResolved && <b>This no longer holds. </b>}
          {href === null ? null : <a href={href}>details</a>}
        </p>
        {folded.length === 0 ? null : (
          <details>
            <summary>{folded.length === 2 ? 'What to do, and symptoms' : folded[0]}</summary>
            {action && <p>{visible(action)}</p>}
            {symptoms.map(symptom => (
              <p class="dim">{timed(symptom, at)}</p>
            ))}
          </details>
        )}
      </td>
    </tr>
  )
}

function durationText({ at, endedAt, isCutOff }: TimelineEvent, now: number): string {
  if (endedAt === undefined) return ''
  const text = seconds(Math.max(1, Math.round(((endedAt ?? now) - at) / 1000)))
  if (endedAt === null) return `${text}, ongoing`
  return isCutOff ? `at least ${text}` : text
}
