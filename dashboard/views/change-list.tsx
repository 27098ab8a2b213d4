// Short lists of the latest incidents and changes. The timeline has all events.

import type { IncidentEntry } from '../model/incidents.ts'
import type { Observation } from '../model/observations.ts'
import { time } from './format.ts'
import { visible } from './html.ts'
import { Time } from './layout.tsx'
import { plainEvent } from './plain-words.ts'
import { timed } from './times.tsx'

export function IncidentList({ incidents }: { readonly incidents: readonly IncidentEntry[] }) {
  return (
    <ul class="events">
      {incidents.map(({ at, endedAt, level, text, href }) => (
        <li>
          <Time ms={at} text={time(at).slice(5)} />{' '}
          <a href={href}>
            <b class={level}>{endedAt === null ? 'Ongoing incident' : 'Incident'}:</b>{' '}
            {timed(text, at)}
          </a>
        </li>
      ))}
    </ul>
  )
}

export function ChangeList({ events }: { readonly events: readonly Observation[] }) {
  return (
    <ul class="events">
      {events.map(({ at, text, href }) => (
        <li>
          <Time ms={at} text={time(at).slice(5)} /> <a href={href}>{visible(plainEvent(text))}</a>
        </li>
      ))}
    </ul>
  )
}
