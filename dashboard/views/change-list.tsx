// Short lists of the latest incidents and changes. The timeline has all events.

import type { IncidentEntry } from '../model/incidents.ts'
import type { Observation } from '../model/observations.ts'
import { time } from './format.ts'
import { visible } from './html.ts'
import { Time } from './layout.tsx'
import { plainEvent } from './plain-words.ts'
import { timed } from './times.tsx'

/** `Outage`, `Ongoing incident` and so on. */
export function incidentWord({ harm, endedAt }: IncidentEntry): string {
  if (harm === 'outage') return endedAt === null ? 'Ongoing outage' : 'Outage'
  return endedAt === null ? 'Ongoing incident' : 'Incident'
}

export function IncidentList({ incidents }: { readonly incidents: readonly IncidentEntry[] }) {
  return (
    <ul class="events">
      {incidents.map(incident => (
        <li>
          <Time ms={incident.at} text={time(incident.at).slice(5)} />{' '}
          <a href={incident.href}>
            <b class={incident.level}>{incidentWord(incident)}:</b>{' '}
            {timed(incident.text, incident.at)}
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
