// Reads who holds a lock and who waits for it, for the Clerk and for `GET /v1/locks/NAME`.

import { createHash } from 'node:crypto'
import { CALL_OPTIONS, checkArgument, checkOptions, isText } from '../arguments.ts'
import type { ListedKey } from '../bulk/list.ts'
import type { CallOptions } from '../calls/retry.ts'
import type { Entry } from '../calls/unwrap-result.ts'
import { isEntryKey, queuePrefix } from './keys.ts'
import type { RoutedLockStore } from './store.ts'
import { CANCELLED } from './waiter.ts'

/** A lock's holder, or one of its waiters. */
export type LockClient = {
  /** The holder's fencing token, or the version that orders a waiter in the queue. */
  readonly version: number
  /** The `value` that the client gave, cut after 1 KiB. */
  readonly value: string
  /** How long the lock or the place in the queue lasts without a renewal; null: without limit. */
  readonly ttlMs: number | null
}

export type LockInfo = {
  readonly holder: LockClient | null
  /** The first 1,000 waiters, in the order in which they get the lock. */
  readonly waiters: readonly LockClient[]
  /** The number of all waiters. */
  readonly waiting: number
}

type LockReader = {
  get(): Promise<Entry | null>
  /** The keys with this prefix in the lock's shard, with their values. */
  list(prefix: string): AsyncIterable<ListedKey>
}

export const LABEL_BYTES_MAX = 1_024
const WAITERS_LISTED_MAX = 1_000
const REQUEST_TAG = / #request-[\w-]{22}$/
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/

/** The suffix of a lock's value by which the retries of an HTTP request recognise their lock. */
export function requestTag(requestId: string): string {
  return ` #request-${createHash('sha256').update(requestId).digest('base64url').slice(0, 22)}`
}

/** Whether a client gave no label of its own. */
export function isGeneratedLabel(label: string): boolean {
  return label === '' || UUID.test(label)
}

export async function lockInfo(
  clerk: { get(key: string, options: CallOptions): Promise<Entry | null> },
  store: RoutedLockStore,
  name: string,
  options: CallOptions,
): Promise<LockInfo> {
  checkArgument('name', name, isText)
  checkOptions(options, CALL_OPTIONS)
  const get = () => clerk.get(name, options)
  return readLock(name, { get, list: prefix => store.listValues(prefix, options) })
}

/** Reads the holder and then the queue. A client that gets the lock in between may be in neither. */
export async function readLock(name: string, reader: LockReader): Promise<LockInfo> {
  const holder = await reader.get()
  const held = holder?.value.toString() ?? ''
  // A new holder keeps its entry for a moment. Only a unique value tells that entry from others.
  const own = REQUEST_TAG.test(held) || UUID.test(held) ? held : null
  const queue: LockClient[] = []
  for await (const entry of reader.list(queuePrefix(name))) {
    const isWaiting = ![own, CANCELLED].includes(String(entry.value))
    if (isWaiting && isEntryKey(name, entry.key)) queue.push(clientOf(entry))
  }
  queue.sort((one, other) => one.version - other.version)
  const waiters = queue.slice(0, WAITERS_LISTED_MAX)
  return { holder: holder && clientOf(holder), waiters, waiting: queue.length }
}

function clientOf({ version, value, ttlMs = null }: Entry | ListedKey): LockClient {
  const label = Buffer.from(String(value).replace(REQUEST_TAG, ''))
  return { version, value: label.toString('utf8', 0, LABEL_BYTES_MAX), ttlMs }
}
