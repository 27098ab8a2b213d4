// shardctl's commands on many keys: lists, and files that go out and come in.

import { createReadStream } from 'node:fs'
import { NO_OPTIONS } from '../../server/client/arguments.ts'
import { operationOf } from '../../server/client/asked.ts'
import {
  ArgumentError,
  type ListedKey,
  type Operation,
  ShardglassError,
} from '../../server/client/clerk.ts'
import { keyBytes } from '../../server/client/operation.ts'
import { escaped } from '../../server/process/log.ts'
import { Batches } from './batches.ts'
import { type FileOptions, pairsIn } from './import-files.ts'
import type { Pair } from './import-json.ts'
import { jsonValue } from './keys.ts'
import { CODE, codeOf, type Session, say, sayFailure, show, UsageError } from './session.ts'

/** Keys from one on, and before another. */
export type RangeFlags = { readonly from?: string; readonly to?: string }

/** So much of the output is written at once: a write for each line takes longer than all else. */
const OUTPUT_CHARS = 16 * 1024

export async function list(
  session: Session,
  prefix: string | undefined,
  { count: isCounted, ...range }: RangeFlags & { readonly count?: boolean },
): Promise<number> {
  const asked = { prefix: prefix ?? '', ...range }
  if (isCounted === true) {
    const count = await session.clerk.count(asked)
    show(session, { count }, String(count))
    return CODE.ok
  }
  await print(session.clerk.list(asked), ({ key, version }) => {
    if (session.isJson) return JSON.stringify({ key, version })
    // A terminal is not to be steered by what somebody has called a key.
    return process.stdout.isTTY ? escaped(key) : key
  })
  return CODE.ok
}

/**
 * A line of JSON for each key: `{"key", "value"}`, or `{"key", "base64"}` where the value is no text. `ttl`: seconds
 * that it has left.
 */
export async function exportKeys(
  session: Session,
  prefix: string | undefined,
  range: RangeFlags,
): Promise<number> {
  const keys = session.clerk.list({ prefix: prefix ?? '', ...range, values: true })
  const count = await print(keys, ({ key, value, ttlMs }) => {
    const ttl = ttlMs === null ? {} : { ttl: ttlMs / 1000 }
    return JSON.stringify({ key, ...jsonValue(value ?? Buffer.alloc(0)), ...ttl })
  })
  say(`${count} keys`)
  return CODE.ok
}

/** A line for each; gives how many. Who reads slowly is not outrun: all of it would be in memory. */
async function print(
  keys: AsyncIterable<ListedKey>,
  lineOf: (key: ListedKey) => string,
): Promise<number> {
  let count = 0
  let text = ''
  try {
    for await (const key of keys) {
      count += 1
      text += `${lineOf(key)}\n`
      if (text.length < OUTPUT_CHARS) continue
      const hasRoom = process.stdout.write(text)
      text = ''
      if (!hasRoom) await new Promise(resolve => process.stdout.once('drain', resolve))
    }
  } finally {
    process.stdout.write(text)
  }
  return count
}

type ImportFlags = Pick<FileOptions, 'encoding'> & { readonly prefix?: string }

/** Ends at the first entry that is none, and says how far it came. */
export async function importKeys(
  session: Session,
  file: string,
  { prefix = '', ...options }: ImportFlags,
): Promise<number> {
  const input = file === '-' ? process.stdin : createReadStream(file)
  const batches = new Batches(session.clerk)
  const onNote = (text: string): void => say(`shardctl: note: ${text}`)
  let last = ''
  function* putsOf(pairs: Iterable<Pair>): Generator<Operation> {
    for (const pair of pairs) {
      yield putOf(prefix + pair.key, pair)
      last = pair.where
    }
  }
  try {
    for await (const pairs of pairsIn(input, { ...options, onNote }))
      await batches.add(putsOf(pairs))
    await batches.end()
  } catch (error) {
    await batches.end().catch(() => undefined)
    const isRefused = error instanceof ShardglassError
    const detail = error instanceof Error ? error.message : String(error)
    // Of a batch that failed some keys may be set.
    const count = `${isRefused ? 'at least ' : ''}${batches.done} keys are imported`
    const done = `${count}${last === '' ? '' : `, of those up to ${last}`}`
    const outcome = batches.mayHaveEffect ? 'unknown' : 'not_applied'
    sayFailure({ code: 'not-imported', detail: `${detail}; ${done}`, outcome }, session.isJson)
    return isRefused ? codeOf(error) : CODE.usage
  }
  show(session, { imported: batches.done }, `${batches.done} keys imported`)
  return CODE.ok
}

/** What no node would take is refused here, where its place in the file is known and nothing behind it is sent. */
function putOf(key: string, { value, ttlMs, where }: Pair): Operation {
  try {
    keyBytes(key)
    const put = { op: 'put', key, value } as const
    operationOf(put, ttlMs === undefined ? NO_OPTIONS : { ttlMs }) // for its refusals
    return ttlMs === undefined ? put : { ...put, ttlMs }
  } catch (error) {
    if (!(error instanceof ShardglassError || error instanceof ArgumentError)) throw error
    throw new UsageError(`${where}: ${error.detail}`)
  }
}
