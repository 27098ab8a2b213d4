// Recognises the keys `NAME/.waiters/ID`, which a Clerk writes to queue for the lock NAME
// (client/locks/keys.ts). Nodes leave these keys out of lists and watches, so that applications see
// only their own.

import { type ByteString, fnv1a } from './bytes.ts'

export const QUEUE_INFIX = '/.waiters/'
const ID_LENGTH = 21
const ID = /^[\w-]+$/
const SLASH = 0x2f

/**
 * Formats the hash that ends a lock name which was shortened to fit into a key. It is the hash of
 * the full name, which cannot be computed from the shortened one.
 */
export function hashSuffix(hash: number): string {
  return hash.toString(16).padStart(8, '0')
}

/**
 * Whether a list or watch of `prefix` hides `key`. It hides a queue's entries unless the prefix
 * selects that very queue. A real entry has the same hash as its lock's name.
 */
export function isHiddenEntry(key: ByteString, prefix: ByteString): boolean {
  const idAt = key.length - ID_LENGTH
  if (idAt <= prefix.length || key.charCodeAt(idAt - 1) !== SLASH) return false
  if (!key.endsWith(QUEUE_INFIX, idAt) || !ID.test(key.slice(idAt))) return false
  const name = key.slice(0, idAt - QUEUE_INFIX.length)
  const hash = fnv1a(key)
  return hash === fnv1a(name) || name.endsWith(hashSuffix(hash))
}
