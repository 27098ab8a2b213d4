// The form that chooses the time zone.

import type { Session } from '../auth/session.ts'
import { type TimeZone, zoneNames } from '../model/time-zone.ts'
import { Csrf } from './layout.tsx'

type ZoneFormProps = {
  readonly session: Session
  readonly chosen: TimeZone | null
  readonly browser: TimeZone | null
  /** The page to return to. */
  readonly to: string
}

export function ZoneForm({ session, chosen, browser, to }: ZoneFormProps) {
  const names = new Set(['UTC', chosen?.name ?? 'UTC', ...zoneNames()])
  return (
    <div class="refused">
      <h1>Time zone</h1>
      <form class="stack panel" method="post" action="/time-zone">
        <Csrf session={session} />
        <input type="hidden" name="to" value={to} />
        <label>
          Show and type times in
          <select name="zone">
            <option value="">
              {browser === null
                ? 'The zone of this browser, or UTC without scripts'
                : `The zone of this browser (${browser.name})`}
            </option>
            {[...names].map(name => (
              <option selected={name === chosen?.name}>{name}</option>
            ))}
          </select>
        </label>
        <p class="dim">
          This browser remembers the choice. Logs, JSON and <code>shardctl</code> use UTC.
        </p>
        <div class="buttons">
          <button class="primary" type="submit">
            Save
          </button>
          <a href={to}>Cancel</a>
        </div>
      </form>
    </div>
  )
}
