// Changes that go behind the last key of a tree, as the rounds of a snapshot do. Told so, LMDB fills each page and
// begins the next, where it would split it in halves; and how many pages that takes is known nearly to the page
// (reserve-space.ts). A replica that is copied writes about half as much by it.

import { assert } from '../../base/assert.ts'
import type { Changes } from './change.ts'
import type { Tree } from './file.ts'

const APPEND = { append: true }

/** Whether each is a value for a key behind all before it. */
export function areBehindAll(tree: Tree, { keys, valueAt }: Changes): boolean {
  const [start] = keys
  if (start === undefined || [...tree.getKeys({ start, limit: 1 })].length > 0) return false
  return keys.every((key, index) => key > (keys[index - 1] ?? '') && valueAt(index) !== null)
}

/** Within a transaction; they must be behind all. */
export function append(tree: Tree, { keys, valueAt }: Changes): void {
  keys.forEach((key, index) => {
    const value = valueAt(index)
    // LMDB passes over a key that is not, and says so only by a result that its types do not know.
    const isPut: unknown = value !== null && tree.putSync(key, value, APPEND)
    assert(isPut === true, 'what is appended is behind all keys')
  })
}
