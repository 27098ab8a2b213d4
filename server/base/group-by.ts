// Groups items by a key, as `Map.groupBy` does from Node 21 on.

export type Group<Item> = [Item, ...Item[]]

/** Key → its items. Keys are in the order in which they first appear. */
export function groupBy<Key, Item>(
  items: readonly Item[],
  keyOf: (item: Item) => Key,
): ReadonlyMap<Key, Group<Item>> {
  const groups = new Map<Key, Group<Item>>()
  for (const item of items) {
    const key = keyOf(item)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return groups
}

/** The groups of `groupBy`, without their keys. */
export function groupsBy<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): Group<Item>[] {
  return [...groupBy(items, keyOf).values()]
}
