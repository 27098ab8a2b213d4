// A short list of the latest changes. The timeline has all events.

import type { Observation } from '../model/observations.ts'
import { time } from './format.ts'
import { visible } from './html.ts'
import { Time } from './layout.tsx'

export function ChangeList({ events }: { readonly events: readonly Observation[] }) {
  return (
    <ul class="events">
      {events.map(({ at, text, href, kind }) => (
        <li class={kind}>
          <Time ms={at} text={time(at).slice(5)} /> <a href={href}>{visible(text)}</a>
        </li>
      ))}
    </ul>
  )
}
