// Form fields shared by all archive searches.

import type { SearchFields } from '../model/search.ts'
import type { TimeRange } from '../model/time-range.ts'
import { visible } from './html.ts'
import { Empty, Notice } from './layout.tsx'
import { RangeWords } from './range-control.tsx'

export function MinDurationField({ query }: { readonly query: URLSearchParams }) {
  return (
    <label>
      Min. duration (ms)
      <input name="minMs" size={6} inputmode="decimal" value={query.get('minMs') ?? ''} />
    </label>
  )
}

export function Ignored({ fields }: { readonly fields: readonly string[] }) {
  if (fields.length === 0) return null
  return <Notice level="warn">{visible(`Ignored filters: ${fields.join('; ')}.`)}</Notice>
}

/**
 * In place of a search's results. A search that ran out of time, or whose page has been filtered,
 * has not covered its range.
 */
export function NoneFound(props: {
  /** The sentence up to the range, such as "No election was traced". */
  readonly text: string
  readonly range: TimeRange
  readonly answer: { readonly next: string | null; readonly isPartial: boolean }
}) {
  const { text, range, answer } = props
  if (answer.next !== null || answer.isPartial)
    return <Empty>{`${text} in the part of the range that was searched.`}</Empty>
  return (
    <Empty>
      {text} <RangeWords range={range} />.
    </Empty>
  )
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
