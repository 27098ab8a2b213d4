// The two ways to the end of a long list: pages for rows, and a fold for what fits into a sentence.

import type { Child } from 'hono/jsx'
import type { ListPart } from '../model/paging.ts'
import { ranges, whole } from './format.ts'

/** `urlOf` gives the URL of the page that starts after an item; with null, of the first page. */
export function Pager(props: {
  readonly label: string
  readonly part: ListPart<unknown>
  readonly urlOf: (after: string | null) => string
}) {
  const { label, part, urlOf } = props
  const { items, skipped, total, next } = part
  if (items.length === total) return null
  return (
    <nav class="buttons pager" aria-label={`Pages of ${label}`}>
      {items.length > 0 && (
        <span class="dim">{`${whole(skipped + 1)}–${whole(skipped + items.length)} of ${whole(total)}`}</span>
      )}
      {skipped > 0 && (
        <a class="button" href={urlOf(null)}>
          First page
        </a>
      )}
      {next !== null && (
        <a class="button" href={urlOf(next)}>
          Next page
        </a>
      )}
    </nav>
  )
}

/** Shows the first `shown` items, and the others on a click. It cannot be inside a paragraph. */
export function Folded<Item>(props: {
  readonly items: readonly Item[]
  readonly shown: number
  readonly view: (items: readonly Item[]) => Child
}) {
  const { items, shown, view } = props
  const rest = items.slice(shown)
  return (
    <>
      {view(items.slice(0, shown))}
      {rest.length > 0 && (
        <details class="rest">
          <summary>{`and ${whole(rest.length)} more`}</summary>
          {view(rest)}
        </details>
      )}
    </>
  )
}

const NUMBERS_SHOWN = 100

/** Numbers of shards or groups, in ascending order and with their runs collapsed. */
export function Numbers({ of }: { readonly of: readonly number[] }) {
  const items = of.toSorted((one, other) => one - other)
  return <Folded items={items} shown={NUMBERS_SHOWN} view={ranges} />
}
