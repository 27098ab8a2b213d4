// Form fields shared by all archive searches.

import type { SearchFields } from '../model/search.ts'
import { visible } from './html.ts'
import { Notice } from './layout.tsx'

export function MinDurationField({ fields }: { readonly fields: SearchFields }) {
  return (
    <label>
      Min. duration (ms)
      <input
        name="minMs"
        size={6}
        inputmode="decimal"
        value={fields.minMicros === undefined ? '' : fields.minMicros / 1000}
      />
    </label>
  )
}

export function Ignored({ fields }: { readonly fields: readonly string[] }) {
  if (fields.length === 0) return null
  return <Notice level="warn">{visible(`Ignored filters: ${fields.join('; ')}.`)}</Notice>
}

/** The sort order and the submit button. */
export function OrderAndSubmit({ fields }: { readonly fields: SearchFields }) {
  return (
    <>
      <label>
        Order
        <select name="order">
          <option value="newest">newest first</option>
          <option value="slowest" selected={fields.order === 'slowest'}>
            slowest first
          </option>
        </select>
      </label>
      <button class="primary" type="submit">
        Search
      </button>
    </>
  )
}
