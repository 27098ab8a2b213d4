// A list in running text, whose rest unfolds. Long tables are paged instead (paged.tsx).

import type { Child } from 'hono/jsx'
import { whole } from './format.ts'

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
        <details>
          <summary>{`and ${whole(rest.length)} more`}</summary>
          {view(rest)}
        </details>
      )}
    </>
  )
}
