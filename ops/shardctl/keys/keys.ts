// shardctl's commands on single keys.

import { SECOND } from '../../../server/base/duration.ts'
import { KEYSPACE_REQUEST_BYTES_MAX, VALUE_BYTES_MAX } from '../../../server/base/limits.ts'
import {
  type Entry,
  type PutOptions,
  ShardglassError,
  type WriteCondition,
} from '../../../server/client/clerk.ts'
import { invocation, isInputDirectory } from '../../../server/process/invocation.ts'
import { jsonValue } from '../../cluster-state/export-line.ts'
import { CODE, microsOf, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { type KeyspaceFlag, keysOf } from './keyspace-flag.ts'

export type ConditionFlags = {
  readonly ifVersion?: string
  readonly ifAbsent?: boolean
  readonly ifPresent?: boolean
}

export type GetFlags = KeyspaceFlag & {
  readonly stale?: boolean
  readonly ttl?: boolean
  readonly wait?: string
  readonly knownVersion?: string
}
export type WriteFlags = ConditionFlags & { readonly ttl?: string; readonly keepTtl?: boolean }

/** Prints a key's value as raw bytes; on a terminal, a newline follows. */
export async function get(session: Session, key: string, flags: GetFlags): Promise<number> {
  if (flags.wait !== undefined)
    return getChanged(session, key, ttlMsOf(flags.wait, '--wait'), flags)
  if (flags.knownVersion !== undefined) throw new UsageError('--known-version needs --wait')
  const keys = await keysOf(session, flags)
  const consistency = flags.stale === true ? 'stale' : 'linearizable'
  return printEntry(session, key, await keys.get(key, { consistency }), flags)
}

async function getChanged(
  session: Session,
  key: string,
  waitMs: number,
  flags: GetFlags,
): Promise<number> {
  if (flags.stale === true) throw new UsageError('--stale and --wait exclude each other')
  const known =
    flags.knownVersion === undefined
      ? ((await session.clerk.get(key))?.version ?? 0)
      : wholeNumber(flags.knownVersion, '--known-version')
  const entry = await session.clerk.waitForChange(key, known, { waitMs })
  if ((entry?.version ?? 0) !== known) return printEntry(session, key, entry, flags)
  if (session.isJson) show(session, { key, version: known, changed: false }, '')
  else say('shardctl: the key has not changed')
  return CODE.unavailable
}

function printEntry(session: Session, key: string, entry: Entry | null, flags: GetFlags): number {
  if (entry === null) return absent(session, key)
  const { value, version, ttlMs } = entry
  const ttl = ttlMs === undefined ? undefined : ttlMs / 1000
  if (flags.ttl === true) show(session, { key, version, ttl: ttl ?? null }, String(ttl ?? 'none'))
  else if (session.isJson) show(session, { key, version, ...jsonValue(value), ttl }, '')
  else printRaw(value)
  return CODE.ok
}

export async function put(
  session: Session,
  key: string,
  value: string,
  flags: WriteFlags & KeyspaceFlag,
): Promise<number> {
  const options = optionsOf(flags)
  const bytesMax = flags.keyspace === undefined ? VALUE_BYTES_MAX : KEYSPACE_REQUEST_BYTES_MAX
  const keys = await keysOf(session, flags)
  const { version } = await keys.put(key, await readValue(value, bytesMax), options)
  show(session, { key, version }, `version ${version}`)
  return CODE.ok
}

export async function touch(
  session: Session,
  key: string,
  ttl: string,
  flags: ConditionFlags,
): Promise<number> {
  const wasThere = await session.clerk.touch(key, ttlMsOf(ttl, 'TTL'), conditionOf(flags))
  if (!wasThere) return absent(session, key)
  show(session, { key, touched: true }, 'done')
  return CODE.ok
}

export async function add(
  session: Session,
  key: string,
  amount: string | undefined,
  flags: WriteFlags,
): Promise<number> {
  const by = amount === undefined ? 1 : wholeNumber(amount, 'AMOUNT', Number.MIN_SAFE_INTEGER)
  const { value, version, ttlMs } = await session.clerk.add(key, by, optionsOf(flags))
  const ttl = ttlMs === undefined ? undefined : ttlMs / 1000
  show(session, { key, version, value, ttl }, String(value))
  return CODE.ok
}

/** Parses seconds, or a duration with a unit. */
export function ttlMsOf(text: string, what: string): number {
  return Math.ceil(microsOf(text, SECOND, `${what} must be seconds`) / 1000)
}

export async function putHash(
  session: Session,
  key: string,
  value: string,
  flags: ConditionFlags,
): Promise<number> {
  const options = conditionOf(flags)
  const { previous, version } = await session.clerk.putHash(key, await readValue(value), options)
  if (session.isJson) show(session, { key, version, previous: jsonValue(previous) }, '')
  else printRaw(previous)
  return CODE.ok
}

export async function del(
  session: Session,
  key: string,
  flags: ConditionFlags & KeyspaceFlag,
): Promise<number> {
  const keys = await keysOf(session, flags)
  const wasThere = await keys.delete(key, conditionOf(flags))
  if (!wasThere) return absent(session, key)
  show(session, { key, deleted: true }, 'deleted')
  return CODE.ok
}

function printRaw(value: Buffer): void {
  invocation().stdout.write(value)
  if (invocation().stdout.isTTY) invocation().stdout.write('\n')
}

function absent(session: Session, key: string): number {
  if (session.isJson) show(session, { key, value: null }, '')
  else say('shardctl: no such key')
  return CODE.notMet
}

async function readValue(argument: string, bytesMax = VALUE_BYTES_MAX): Promise<Buffer> {
  const value = argument === '-' ? await readInput(bytesMax) : Buffer.from(argument, 'utf8')
  if (value.length <= bytesMax) return value
  // Throw the error that the cluster would return, without sending the value first.
  const detail = `the value exceeds the limit of ${bytesMax} bytes`
  throw new ShardglassError({ code: 'too-large', detail, outcome: 'not_applied', status: 413 })
}

/** Reads standard input, but stops once it exceeds `bytesMax`, which the caller must check. */
export async function readInput(bytesMax: number): Promise<Buffer> {
  if (isInputDirectory()) throw new UsageError('standard input is a folder, not a file')
  const chunks: Buffer[] = []
  let length = 0
  try {
    for await (const chunk of invocation().stdin) {
      chunks.push(Buffer.from(chunk))
      length += chunk.length
      if (length > bytesMax) break
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UsageError(`standard input cannot be read: ${reason}`)
  }
  return Buffer.concat(chunks)
}

function optionsOf({ ttl, keepTtl, ...flags }: WriteFlags): PutOptions {
  const condition = conditionOf(flags)
  if (ttl === undefined) return keepTtl === true ? { ...condition, keepTtl } : condition
  if (keepTtl === true) throw new UsageError('--ttl and --keep-ttl exclude each other')
  return { ...condition, ttlMs: ttlMsOf(ttl, '--ttl') }
}

function conditionOf(flags: ConditionFlags): { condition?: WriteCondition } {
  const { ifVersion, ifAbsent, ifPresent } = flags
  const given = [ifVersion !== undefined, ifAbsent === true, ifPresent === true].filter(Boolean)
  if (given.length > 1) throw new UsageError('only one of the conditions can be given')
  if (ifAbsent === true) return { condition: { ifAbsent } }
  if (ifPresent === true) return { condition: { ifPresent } }
  if (ifVersion === undefined) return {}
  return { condition: { ifVersion: wholeNumber(ifVersion, '--if-version') } }
}
