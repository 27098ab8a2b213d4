// The position in a list that is shown page by page, and the links to its other pages.

import { whole } from './format.ts'

/** A page has up to `size` of `count` rows, and `skip` rows are on earlier pages. */
export type Paging = { readonly skip: number; readonly size: number; readonly count: number }

type PageLinksProps = Paging & {
  readonly labels: readonly [previous: string, next: string]
  readonly hrefOf: (skip: number) => string
}

/** Such as `201–400 of 1,024`, or only the count if all rows fit. */
export function pageText({ skip, size, count }: Paging): string {
  if (skip >= count || (skip === 0 && count <= size)) return whole(count)
  return `${whole(skip + 1)}–${whole(Math.min(count, skip + size))} of ${whole(count)}`
}

export function PageLinks({ skip, size, count, labels, hrefOf }: PageLinksProps) {
  if (skip === 0 && count <= size) return null
  const [previous, next] = labels
  return (
    <p class="buttons">
      {skip > 0 && <a href={hrefOf(Math.max(0, Math.min(skip, count) - size))}>{previous}</a>}
      {skip + size < count && <a href={hrefOf(skip + size)}>{next}</a>}
    </p>
  )
}
