// The changes of one key, or of all that begin with a prefix. Any node tells them; when its stream breaks, the next one goes on
// where it ended.

import { setTimeout as sleep } from 'node:timers/promises'
import { isRecord } from '../base/json.ts'
import { ArgumentError, checkOptions, isSignal, isText } from './arguments.ts'
import type { StreamRefusal } from './connections.ts'
import { eventsIn, type ServerEvent } from './events.ts'
import { decodeKey, type ListSources, queryOf } from './list.ts'
import { keyBytes } from './operation.ts'
import { errorOf, readProblem, ShardglassError } from './problem.ts'
import { backoffMs } from './retry.ts'

export type KeyWatchOptions = {
  /** Only keys that begin so. */
  readonly prefix?: string
  /** In place of a prefix: this key alone. */
  readonly key?: string
  /** Where an earlier watch ended: the `cursor` of its last event that had one. */
  readonly after?: string
  readonly signal?: AbortSignal
}

export type KeyEvent =
  /** What is known of keys holds no more: those that are there come again. */
  | { readonly type: 'reset'; readonly cursor: string }
  | {
      readonly type: 'put'
      readonly key: string
      readonly version: number
      readonly value: Buffer
      /** Null in the middle of what came together. */
      readonly cursor: string | null
    }
  | {
      readonly type: 'delete'
      readonly key: string
      readonly version: number
      /** Nobody has deleted it: its time was over. */
      readonly isExpired: boolean
      readonly cursor: string | null
    }
  /** Nothing else for now. */
  | { readonly type: 'current'; readonly cursor: string }

const OPTIONS = new Map([
  ['prefix', isText],
  ['key', isText],
  ['after', isText],
  ['signal', isSignal],
])
const BACKOFF_MS_MAX = 400
/** The server says something every 15 s; a stream silent for longer is dead. */
const SILENCE_MS_MAX = 40_000
/** Another node would say the same. */
const REFUSED = new Set([400, 401, 403])

export async function* watchKeys(
  options: KeyWatchOptions,
  { connections, headers, nodes, refresh }: ListSources,
): AsyncGenerator<KeyEvent> {
  checkOptions(options, OPTIONS)
  const { prefix = '', key = '', signal = new AbortController().signal } = options
  if (options.key !== undefined) keyBytes(key)
  let after = options.after ?? null
  let tries = 0
  for (let turn = 0; !signal.aborted && !connections.isClosed; turn++) {
    const bases = await nodes({ signal }).catch(noneUnlessRefused)
    const base = bases[turn % Math.max(1, bases.length)] ?? ''
    const query = queryOf({ prefix, key, after: after ?? '' })
    const request = { method: 'GET', path: `/v1/watch?${query}`, headers } as const
    try {
      const found = await connections.stream(base, request, { silenceMs: SILENCE_MS_MAX, signal })
      if ('status' in found) refuse(found)
      else {
        for await (const event of eventsIn(found)) {
          tries = 0
          yield* keyEventsOf(event)
          after = event.id ?? after
        }
      }
    } catch (error) {
      if (error instanceof ShardglassError || error instanceof ArgumentError) throw error
      // The stream broke or never began; the next node goes on with it.
    }
    if (tries > 0) refresh()
    tries += 1
    await sleep(backoffMs(tries, BACKOFF_MS_MAX), null, { signal }).catch(() => null)
  }
}

/** Shardmasters that are silent may answer later; those that refuse the token will not. */
function noneUnlessRefused(error: unknown): readonly string[] {
  if (error instanceof ShardglassError && REFUSED.has(error.status ?? 0)) throw error
  return []
}

function refuse({ status, body }: StreamRefusal): void {
  if (REFUSED.has(status)) throw errorOf(readProblem(status, body), status, false)
}

function* keyEventsOf({ name, id, data }: ServerEvent): Generator<KeyEvent> {
  if ((name === 'reset' || name === 'current') && id !== null) yield { type: name, cursor: id }
  const found: unknown = JSON.parse(data)
  const list = isRecord(found) ? (found.keys ?? found.changes) : null
  if (!Array.isArray(list)) return
  for (const [index, one] of list.entries()) {
    const cursor = index === list.length - 1 ? id : null
    const entry = decodeKey(one)
    if (entry === null) continue
    const { key, version, value } = entry
    if (isRecord(one) && one.deleted === true) {
      yield { type: 'delete', key, version, isExpired: one.expired === true, cursor }
    } else yield { type: 'put', key, version, value: value ?? Buffer.alloc(0), cursor }
  }
}
