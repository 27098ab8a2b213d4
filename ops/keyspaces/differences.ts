// Compares two sets of keys that arrive in pages, in the order of their keys.

import type { ByteString } from '../../server/base/bytes.ts'
import type { LoadedKey } from '../../server/shardkv/keyspaces/calls.ts'

export type Pages = AsyncGenerator<readonly LoadedKey[], void>

/** `entry` is the source's, except for an extra key. */
export type Difference = {
  readonly type: 'missing' | 'changed' | 'extra' | 'unchanged'
  readonly entry: LoadedKey
}

const NO_VALUE = new Uint8Array(0)

export async function* differences(source: Pages, present: Pages): AsyncGenerator<Difference> {
  const others = keysOf(present)
  let other = await others.next()
  for await (const entry of keysOf(source)) {
    for (; !other.done && other.value.key < entry.key; other = await others.next())
      yield { type: 'extra', entry: other.value }
    if (other.done || other.value.key > entry.key) yield { type: 'missing', entry }
    else {
      yield { type: isSame(entry, other.value) ? 'unchanged' : 'changed', entry }
      other = await others.next()
    }
  }
  for (; !other.done; other = await others.next()) yield { type: 'extra', entry: other.value }
}

export function deletionOf(key: ByteString): LoadedKey {
  return { key, value: NO_VALUE, createRevision: 0, modRevision: 0, version: 0, lease: 0n }
}

/** Reads one page ahead. */
async function* keysOf(pages: Pages): AsyncGenerator<LoadedKey, void> {
  for (let page = await pages.next(); !page.done; ) {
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
