// Appends changes after the last key of an LMDB tree, which is how an incoming snapshot is written.
// In append mode LMDB fills each page instead of splitting it in halves. That halves the writes of
// a new replica, and makes the needed space predictable (reserve-space.ts).

import { assert } from '../../base/assert.ts'
import type { Changes } from './change.ts'
import type { Tree } from './file.ts'

const APPEND = { append: true }

/** Whether the changes are all puts, in ascending order, after the tree's last key. */
export function canAppend(tree: Tree, { keys, valueAt }: Changes): boolean {
  const [start] = keys
  if (start === undefined || [...tree.getKeys({ start, limit: 1 })].length > 0) return false
  return keys.every((key, index) => key > (keys[index - 1] ?? '') && valueAt(index) !== null)
}

/** Appends the changes. Call it within a transaction, and only if `canAppend` holds. */
export function append(tree: Tree, { keys, valueAt }: Changes): void {
  keys.forEach((key, index) => {
    const value = valueAt(index)
    // LMDB skips a key that is out of order. Only the return value of `putSync` shows that, and the
    // library's types omit it.
    const isPut: unknown = value !== null && tree.putSync(key, value, APPEND)
    assert(isPut === true, 'what is appended is behind all keys')
  })
}
