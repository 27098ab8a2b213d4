// Compares two sets of keys that arrive in pages, in the order of their keys.

import { assert } from '../../../server/base/assert.ts'
import type { ByteString } from '../../../server/base/bytes.ts'
import { LOAD_ITEMS_MAX, type LoadedKey } from '../../../server/shardkv/keyspaces/calls.ts'

export type Pages = AsyncGenerator<readonly LoadedKey[], void>

/**
 * `entry` is the source's, except for an extra or a leased key. Where leases are kept, a present key
 * with a lease is `leased`, and one that only the source has with a lease is `released`.
 */
export type Difference = {
  readonly type: 'missing' | 'changed' | 'extra' | 'unchanged' | 'leased' | 'released'
  readonly entry: LoadedKey
}

const NO_VALUE = new Uint8Array(0)
const PAGE_BYTES = 256 * 1024

/** With `keepsLeases`, the present side decides which keys have a lease, and what they hold. */
export async function* differences(
  source: Pages,
  present: Pages,
  { keepsLeases }: { readonly keepsLeases: boolean },
): AsyncGenerator<Difference> {
  const compare = keepsLeases ? differenceBesideLeases : differenceOf
  const others = keysOf(present)
  let other = await others.next()
  for await (const entry of keysOf(source)) {
    for (; !other.done && other.value.key < entry.key; other = await others.next())
      yield compare(null, other.value)
    if (other.done || other.value.key > entry.key) yield compare(entry, null)
    else {
      yield compare(entry, other.value)
      other = await others.next()
    }
  }
  for (; !other.done; other = await others.next()) yield compare(null, other.value)
}

function differenceOf(entry: LoadedKey | null, present: LoadedKey | null): Difference {
  if (entry === null) {
    assert(present !== null, 'one side has the key')
    return { type: 'extra', entry: present }
  }
  if (present === null) return { type: 'missing', entry }
  return { type: isSame(entry, present) ? 'unchanged' : 'changed', entry }
}

/** Even under a lease that still exists, a key does not return: it may be a released lock. */
function differenceBesideLeases(entry: LoadedKey | null, present: LoadedKey | null): Difference {
  if (present !== null && present.lease !== 0n) return { type: 'leased', entry: present }
  if (entry === null || entry.lease === 0n) return differenceOf(entry, present)
  return present === null ? { type: 'released', entry } : differenceOf(null, present)
}

export function deletionOf(key: ByteString): LoadedKey {
  return { key, value: NO_VALUE, createRevision: 0, modRevision: 0, version: 0, lease: 0n }
}

/** The pages of a saved source. `keyOf` returns null for a deleted key. */
export async function* pagesFrom<Row>(
  rows: AsyncIterable<Row>,
  keyOf: (row: Row) => LoadedKey | null,
): Pages {
  let page: LoadedKey[] = []
  let bytes = 0
  for await (const row of rows) {
    const entry = keyOf(row)
    if (entry === null) continue
    page.push(entry)
    bytes += entry.key.length + entry.value.length
    if (page.length < LOAD_ITEMS_MAX && bytes < PAGE_BYTES) continue
    yield page
    page = []
    bytes = 0
  }
  yield page
}

/** Reads one page ahead. */
async function* keysOf(pages: Pages): AsyncGenerator<LoadedKey, void> {
  for (let page = await pages.next(); !page.done;) {
    const following = pages.next()
    // Its failure is thrown below, unless the reader has stopped by then.
    following.catch(() => undefined)
    yield* page.value
    page = await following
  }
}

function isSame(one: LoadedKey, other: LoadedKey): boolean {
  return (
    one.modRevision === other.modRevision &&
    one.createRevision === other.createRevision &&
    one.version === other.version &&
    one.lease === other.lease &&
    Buffer.compare(one.value, other.value) === 0
  )
}
