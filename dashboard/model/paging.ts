// Cuts a list that is held in memory into pages. A page starts after a named item, so it keeps its
// place while items are added before it.

export type ListPart<Item> = {
  readonly items: readonly Item[]
  /** How many items come before this page. */
  readonly skipped: number
  readonly total: number
  /** The `after` of the next page; null at the end. */
  readonly next: string | null
}

/** The `size` items after the one whose id is `after`. Without such an item, the first page. */
export function partAfter<Item>(
  all: readonly Item[],
  after: string | null,
  size: number,
  idOf: (item: Item) => string | number,
): ListPart<Item> {
  const skipped = all.findIndex(item => String(idOf(item)) === after) + 1
  const items = all.slice(skipped, skipped + size)
  const last = skipped + size < all.length ? items.at(-1) : undefined
  return { items, skipped, total: all.length, next: last === undefined ? null : String(idOf(last)) }
}
