// Recognises the entries of lock queues, `NAME/.waiters/ID`, which the Clerk writes (client/lock-keys.ts). Nodes leave
// them out of lists and watches, so that applications see only their own keys.

import { type ByteString, fnv1a } from './bytes.ts'

export const QUEUE_INFIX = '/.waiters/'
const ID_LENGTH = 21
const ID = /^[\w-]+$/
const SLASH = 0x2f

/**
 * The suffix of a shortened lock name. It carries the hash of the full name, which the entry's key
 * no longer yields.
 */
export function hashSuffix(hash: number): string {
  return hash.toString(16).padStart(8, '0')
}

/** Whether `key`, which starts with `prefix`, is the entry of a queue that the prefix does not name. */
export function isHiddenEntry(key: ByteString, prefix: ByteString): boolean {
  const idAt = key.length - ID_LENGTH
  if (idAt <= prefix.length || key.charCodeAt(idAt - 1) !== SLASH) return false
  if (!key.endsWith(QUEUE_INFIX, idAt) || !ID.test(key.slice(idAt))) return false
  const name = key.slice(0, idAt - QUEUE_INFIX.length)
  const hash = fnv1a(key)
  return hash === fnv1a(name) || name.endsWith(hashSuffix(hash))
}
