// Groups items by a key, for callers that need the groups alone.

export type Group<Item> = [Item, ...Item[]]

/** The groups are in the order in which their keys first appear, and none is empty. */
export function groupsBy<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): Group<Item>[] {
  return [...Map.groupBy(items, keyOf).values()].filter(isGroup)
}

function isGroup<Item>(items: Item[]): items is Group<Item> {
  return items.length > 0
}
