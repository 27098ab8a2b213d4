// Marks the requests that belong to one administrative act, so that the audit log lists the act
// once: its retries, its pages, and what the dashboard sends on a user's behalf.

import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'

export const ACT_HEADER = 'shardglass-act'
/** The time of its creation in ms since 1970, and a random part. */
export const ACT_TAG = /^(\d{1,15})-[\w-]{16,64}$/

/** The tag that every request but a GET gets, while it is set. */
export const currentActTag = new AsyncLocalStorage<string>()

export function newActTag(): string {
  return `${Date.now()}-${randomUUID()}`
}
