// shardctl's commands on many keys: lists, files that go out and come in, and deleting by prefix.

import { createReadStream } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import { type Operation, ShardglassError } from '../../server/client/clerk.ts'
import { escaped } from '../log.ts'
import { Batches } from './batches.ts'
import { type FileOptions, pairsIn } from './import-files.ts'
import { jsonValue } from './keys.ts'
import { CODE, type Session, say, sayFailure, show, UsageError } from './session.ts'

export async function list(
  session: Session,
  prefix: string | undefined,
  flags: { readonly count?: boolean },
): Promise<number> {
  const begun = { prefix: prefix ?? '' }
  if (flags.count === true) {
    const count = await session.clerk.count(begun)
    show(session, { count }, String(count))
    return CODE.ok
  }
  for await (const { key, version } of session.clerk.list(begun)) {
    // A terminal is not to be steered by what somebody has called a key.
    const text = process.stdout.isTTY ? escaped(key) : key
    await write(session.isJson ? JSON.stringify({ key, version }) : text)
  }
  return CODE.ok
}

/**
 * A line of JSON for each key: `{"key", "value"}`, or `{"key", "base64"}` where the value is no text. `ttl`: seconds
 * that it has left.
 */
export async function exportKeys(session: Session, prefix: string | undefined): Promise<number> {
  let count = 0
  const options = { prefix: prefix ?? '', values: true }
  for await (const { key, value, ttlMs } of session.clerk.list(options)) {
    count += 1
    const ttl = ttlMs === null ? {} : { ttl: ttlMs / 1000 }
    await write(JSON.stringify({ key, ...jsonValue(value ?? Buffer.alloc(0)), ...ttl }))
  }
  say(`${count} keys`)
  return CODE.ok
}

/** Who reads slowly is not outrun: all of it would be in memory. */
async function write(line: string): Promise<void> {
  if (process.stdout.write(`${line}\n`)) return
  await new Promise(resolve => process.stdout.once('drain', resolve))
}

type ImportFlags = FileOptions & { readonly prefix?: string }

/** Ends at the first entry that is none, and says how far it came. */
export async function importKeys(
  session: Session,
  file: string,
  { prefix = '', ...options }: ImportFlags,
): Promise<number> {
  const input = file === '-' ? process.stdin : createReadStream(file)
  const batches = new Batches(operations => run(session, operations))
  let last = ''
  try {
    for await (const { key, value, where, ttlMs } of pairsIn(input, options)) {
      await batches.add({ op: 'put', key: prefix + key, value, ttlMs })
      last = where
    }
    await batches.end()
  } catch (error) {
    await batches.end().catch(() => undefined)
    const detail = error instanceof Error ? error.message : String(error)
    const done = `${batches.done} keys are imported${last === '' ? '' : `, of those up to ${last}`}`
    sayFailure({ code: 'not-imported', detail: `${detail}; ${done}` }, session.isJson)
    return error instanceof ShardglassError ? CODE.unavailable : CODE.usage
  }
  show(session, { imported: batches.done }, `${batches.done} keys imported`)
  return CODE.ok
}

async function run(session: Session, operations: readonly Operation[]): Promise<void> {
  for (const result of await session.clerk.batch(operations)) {
    if (result.type === 'failed') throw result.error
  }
}

/** All keys that begin so, after a question. */
export async function deleteKeys(
  session: Session,
  prefix: string,
  { yes = false }: { readonly yes?: boolean },
): Promise<number> {
  if (prefix === '') throw new UsageError('--prefix: every key begins with nothing')
  if (!yes && !(await confirmed(session, prefix))) return CODE.usage
  const batches = new Batches(operations => run(session, operations), { isGentle: true })
  for await (const { key } of session.clerk.list({ prefix })) {
    await batches.add({ op: 'delete', key })
  }
  await batches.end()
  show(session, { deleted: batches.done }, `${batches.done} keys deleted`)
  return CODE.ok
}

async function confirmed(session: Session, prefix: string): Promise<boolean> {
  if (!process.stdin.isTTY) {
    throw new UsageError('--prefix deletes many keys: say --yes where nobody can be asked')
  }
  const count = await session.clerk.count({ prefix })
  const lines = createInterface({ input: process.stdin, output: process.stderr })
  const answer = await lines.question(
    `Delete ${count} keys that begin with ${escaped(prefix)}? [y/N] `,
  )
  lines.close()
  return /^y(es)?$/i.test(answer.trim())
}
