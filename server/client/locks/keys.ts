// Names the keys of a lock's queue. Each key starts with the lock's name, so a prefix token that
// may take the lock may also wait for it. Each key has the same FNV-1a hash as that name, so it is
// in the lock's shard whatever the shard count: the queue needs no other group, moves with the
// lock, and is ordered by the shard's versions.

import { createHash, randomBytes } from 'node:crypto'
import { fnv1a } from '../../base/bytes.ts'
import { KEY_BYTES_MAX } from '../../base/limits.ts'
import { hashSuffix, QUEUE_INFIX } from '../../base/lock-entries.ts'
import { keyBytes } from '../calls/operation.ts'

/**
 * The most bytes of a lock's name that an entry's key contains. The rest of the key is reserved for
 * what `queuePrefix` and `newEntryKey` append.
 */
export const NAME_BYTES_MAX = KEY_BYTES_MAX - 64
const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const PAIRS = [...DIGITS].flatMap(first => [...DIGITS].map(second => first + second))
/** The inverse of the FNV prime modulo 2³². */
const PRIME_INVERSE = 0x359c449b

/**
 * The table of endings that `newEntryKey` built last, for the hash `target`. It is cached because
 * building it is the slower half of the search, and a busy lock needs it again.
 */
let latest: { readonly target: number; readonly endings: ReadonlyMap<number, string> } | null = null

/**
 * The prefix of all queue entries of a lock. A very long name is shortened and followed by its
 * digest and hash.
 */
export function queuePrefix(name: string): string {
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(NAME_BYTES_MAX))
  if (read === name.length) return name + QUEUE_INFIX
  const digest = createHash('sha256').update(name).digest('hex').slice(0, 16)
  return name.slice(0, read) + digest + hashSuffix(fnv1a(keyBytes(name))) + QUEUE_INFIX
}

/** Whether a key below the queue's prefix is an entry, as opposed to a key of the application. */
export function isEntryKey(name: string, key: string): boolean {
  return fnv1a(keyBytes(key)) === fnv1a(keyBytes(name))
}

/**
 * A new key for the lock's queue: the prefix, a random id, and five characters chosen so that the
 * key has the same hash as the lock's name. A meet-in-the-middle search finds them: the first two
 * are hashed forwards, the last two backwards from the target hash, and the middle one makes up the
 * difference. That takes some 20,000 table lookups.
 */
export function newEntryKey(name: string): string {
  const target = fnv1a(keyBytes(name))
  // The table ignores the low 7 bits of the hash, which the middle (ASCII) character can correct.
  if (latest?.target !== target) {
    latest = { target, endings: new Map(PAIRS.map(pair => [rewind(target, pair) >>> 7, pair])) }
  }
  const { endings } = latest
  for (;;) {
    const start = queuePrefix(name) + randomBytes(12).toString('base64url')
    const seed = fnv1a(keyBytes(start))
    for (const pair of PAIRS) {
      const hash = fnv1a(pair, seed)
      const ending = endings.get(hash >>> 7)
      if (ending === undefined) continue
      const middle = String.fromCharCode(hash ^ rewind(target, ending))
      if (DIGITS.includes(middle)) return start + pair + middle + ending
    }
  }
}

/** Undoes the hashing of two characters, and the multiplication for the character before them. */
function rewind(hash: number, pair: string): number {
  const beforeSecond = Math.imul(hash, PRIME_INVERSE) ^ pair.charCodeAt(1)
  const beforeFirst = Math.imul(beforeSecond, PRIME_INVERSE) ^ pair.charCodeAt(0)
  return Math.imul(beforeFirst, PRIME_INVERSE)
}
