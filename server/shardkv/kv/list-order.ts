// The order of a list, and its folders. A folder stands for all keys that are equal up to the first
// delimiter after the list's prefix, and is named by that common part. Its keys are adjacent in
// byte order, so the folder takes their place in either direction, and one seek skips them all.

import type { ByteString } from '../../base/bytes.ts'
import { precedes, prefixRange, rangeAfter } from '../../base/store.ts'
import type { ListedEntry } from '../wire/reply.ts'

export type Folders = { readonly prefix: ByteString; readonly delimiter: ByteString }
export type ListOrder = { readonly isReverse?: boolean; readonly folders?: Folders }
/** The keys from `from` up to but excluding `to` ('': no end), in an order. */
export type ListRange = ListOrder & { readonly from: ByteString; readonly to: ByteString }

const NO_VALUE = new Uint8Array(0)

/** The folder that contains the key; null if the key is listed by itself. */
export function folderOf(key: ByteString, { folders }: ListOrder): ByteString | null {
  if (folders === undefined || !key.startsWith(folders.prefix)) return null
  const at = key.indexOf(folders.delimiter, folders.prefix.length)
  return at < 0 ? null : key.slice(0, at + folders.delimiter.length)
}

/** A folder is listed with version 0, which no key has. */
export function folderEntry(key: ByteString): ListedEntry {
  return { key, version: 0, value: NO_VALUE }
}

export function isFolder({ version }: ListedEntry): boolean {
  return version === 0
}

export function isInRange(key: ByteString, { from, to }: ListRange): boolean {
  return key >= from && (to === '' || key < to)
}

/** The part of the range that is listed after a key or folder, which may lie outside the range. */
export function listedAfter<Range extends ListRange>(range: Range, last: ByteString): Range {
  if (range.isReverse) return range.to === '' || last < range.to ? rangeAfter(range, last) : range
  const folder = folderOf(last, range)
  const from = folder === null ? `${last}\0` : prefixRange(folder).to
  return from > range.from ? { ...range, from } : range
}

/** Sorts entries into the list's order, with each folder once in place of its keys. */
export function arrange(entries: readonly ListedEntry[], order: ListOrder): readonly ListedEntry[] {
  const sorted = entries.toSorted((one, other) => (precedes(order, one.key, other.key) ? -1 : 1))
  if (order.folders === undefined) return sorted
  const arranged: ListedEntry[] = []
  for (const entry of sorted) {
    const folder = folderOf(entry.key, order)
    if (folder === null) arranged.push(entry)
    else if (folder !== arranged.at(-1)?.key) arranged.push(folderEntry(folder))
  }
  return arranged
}
