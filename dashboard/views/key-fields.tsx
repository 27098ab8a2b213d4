// Parts of the key page's forms: the expiry of a put, and the form that adds to a counter.

import type { Session } from '../auth/session.ts'
import type { KeyResult } from '../model/key-client.ts'
import { keyFields } from '../model/key-form.ts'
import { Csrf } from './layout.tsx'

/** The TTL fields. The remaining TTL is prefilled, so that editing a value keeps an expiry. */
export function ExpiryFields({ ttl }: Pick<KeyResult, 'ttl'>) {
  const shown = ttl === null ? '' : `${ttl} s`
  return (
    <>
      <label>
        TTL
        <input name="ttl" value={shown} placeholder="none; or 30 min, 7 days" autocomplete="off" />
      </label>
      {ttl === null ? null : (
        <>
          <input type="hidden" name="shownTtl" value={shown} />
          <label>
            <span>
              <input type="checkbox" name="keepTtl" value="true" /> Keep the current expiry instead
            </span>
          </label>
        </>
      )}
    </>
  )
}

type Counter = { readonly name: string; readonly found: KeyResult; readonly session: Session }

/** The form that adds to a counter. Shown only for a key that is absent or holds an integer. */
export function CounterForm({ name, found, session }: Counter) {
  const isInteger = /^-?\d{1,16}$/.test(found.value?.toString('latin1') ?? '')
  if (!found.isAbsent && !isInteger) return null
  return (
    <>
      <h3>Counter</h3>
      <form class="row" method="post" action="/keys">
        <Csrf session={session} />
        {keyFields(name).map(([field, value]) => (
          <input type="hidden" name={field} value={value} />
        ))}
        <input type="hidden" name="condition" value="any" />
        <label>
          Amount
          <input name="amount" type="number" value="1" required />
        </label>
        <label>
          TTL, if it has none
          <input name="ttl" placeholder="none; or 1 min" autocomplete="off" />
        </label>
        <button type="submit" name="op" value="add">
          Add
        </button>
      </form>
    </>
  )
}
