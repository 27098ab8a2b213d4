// A list that is too long for one page, with links to its other pages.

import { wholeParam } from '../model/params.ts'
import { whole } from './format.ts'
import type { Html } from './html.ts'

/** The page that shows a list. */
export type Address = {
  readonly path: string
  readonly query: URLSearchParams
  /** The id of the list, if it is far down the page. */
  readonly anchor?: string
}

type PagedProps<Row> = {
  readonly rows: readonly Row[]
  readonly size: number
  readonly address: Address
  /** What the rows are. The parameter `skip-NAME` holds the number of rows before the page. */
  readonly name: string
  readonly view: (rows: readonly Row[]) => Html
}

export function Paged<Row>({ rows, size, address, name, view }: PagedProps<Row>): Html {
  if (rows.length <= size) return view(rows)
  const parameter = `skip-${name}`
  const skip = wholeParam(address.query.get(parameter), 0, rows.length - 1) ?? 0
  const end = Math.min(rows.length, skip + size)
  const hrefOf = (start: number): string => {
    const query = new URLSearchParams(address.query)
    query.set(parameter, String(start))
    return `${address.path}?${query}${address.anchor ? `#${address.anchor}` : ''}`
  }
  return (
    <>
      {view(rows.slice(skip, end))}
      <p class="buttons">
        <span class="dim">{`${whole(skip + 1)} to ${whole(end)} of ${whole(rows.length)} ${name}`}</span>
        {skip > 0 && <a href={hrefOf(Math.max(0, skip - size))}>{`Previous ${name}`}</a>}
        {end < rows.length && <a href={hrefOf(end)}>{`Next ${name}`}</a>}
      </p>
    </>
  )
}
