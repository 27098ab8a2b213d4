// shardctl's commands that read many keys: list and export.

import type { ListOptions } from '../../../server/client/clerk.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { reserveOutput, syncOutput, writeOutput } from '../../../server/process/standard-output.ts'
import { type ExportedKey, exportLine } from '../../cluster-state/export-line.ts'
import { keyspacesJson, keyspacesText } from '../../cluster-state/inventory-text.ts'
import { type LiveKeyspaces, liveKeyspaces } from '../../cluster-state/live-keyspaces.ts'
import { catalogOf } from '../keyspaces/catalog.ts'
import { CODE, type Session, say, show, UsageError, wholeNumber } from '../session.ts'
import { type KeyspaceFlag, keysOf } from './keyspace-flag.ts'

/** A key range: `from` is inclusive, `to` exclusive. */
export type RangeFlags = KeyspaceFlag & {
  readonly from?: string
  readonly to?: string
  readonly skipLost?: boolean
  readonly snapshot?: boolean
}

export type ListFlags = RangeFlags & {
  readonly count?: boolean
  readonly reverse?: boolean
  readonly delimiter?: string
  readonly limit?: string
}

/** Output is buffered up to this size: one write per line would dominate the run time. */
const OUTPUT_CHARS = 16 * 1024
const UNLISTED = 'an export has no keys of keyspaces, and this token cannot tell if there are any'

export async function list(
  session: Session,
  prefix: string | undefined,
  { count: isCounted, limit, ...range }: ListFlags,
): Promise<number> {
  const options = optionsOf(prefix, range)
  const keys = await keysOf(session, range)
  if (isCounted === true) {
    if (limit !== undefined) throw new UsageError('--count and --limit exclude each other')
    const count = await keys.count(options)
    const others = await keyspacesBeside(session, prefix, range)
    show(session, { count, ...keyspacesJson(others?.keyspaces ?? []) }, String(count))
    if (others !== null && !session.isJson)
      sayLeftOut(others, 'the count', 'shardctl du counts all')
    return CODE.ok
  }
  const limited = limit === undefined ? {} : { limit: wholeNumber(limit, '--limit') }
  await print(keys.list({ ...options, ...limited }), ({ key, version, isFolder }) => {
    if (session.isJson) return JSON.stringify({ key, version, isFolder })
    // A key must not inject control sequences into a terminal.
    return invocation().stdout.isTTY ? escaped(key) : key
  })
  return CODE.ok
}

/**
 * Prints one JSON line per key: `{"key", "value"}`, or `{"key", "base64"}` if the value is not
 * UTF-8. `ttl` is the remaining time in seconds.
 */
export async function exportKeys(
  session: Session,
  prefix: string | undefined,
  range: RangeFlags,
): Promise<number> {
  const keys = await keysOf(session, range)
  await printExport(keys.list({ ...optionsOf(prefix, range), values: true }))
  const others = await keyspacesBeside(session, prefix, range)
  if (others?.isForbidden) say(`shardctl: note: ${UNLISTED}`)
  else if (others !== null) sayLeftOut(others, 'the export', 'shardctl backup saves all')
  return CODE.ok
}

/** Whether a command that reads this selection is asked for all the data. */
export function isEverything(prefix: string | undefined, { from, to }: RangeFlags): boolean {
  return !prefix && !from && !to
}

/** Null if only a part of the native keys was asked for. */
async function keyspacesBeside(
  session: Session,
  prefix: string | undefined,
  range: RangeFlags,
): Promise<LiveKeyspaces | null> {
  const isAll = range.keyspace === undefined && isEverything(prefix, range)
  return isAll ? liveKeyspaces(catalogOf(session)) : null
}

function sayLeftOut({ keyspaces, problems }: LiveKeyspaces, subject: string, hint: string): void {
  const text = keyspacesText(keyspaces)
  if (text !== null) say(`shardctl: note: ${subject} leaves out ${text}: ${hint}`)
  for (const problem of problems) say(`shardctl: note: ${escaped(problem)}`)
}

function optionsOf(
  prefix: string | undefined,
  { snapshot, keyspace: _, ...range }: RangeFlags,
): ListOptions {
  return { prefix: prefix ?? '', ...range, ...(snapshot && { consistency: 'snapshot' }) }
}

export async function printExport(
  keys: AsyncIterable<ExportedKey> | Iterable<ExportedKey>,
): Promise<void> {
  reserveOutput()
  const count = await print(keys, exportLine)
  syncOutput()
  say(`${count} keys`)
}

/** Prints one line per key and returns the count. Waits for a slow reader, to bound memory. */
async function print<Key>(
  keys: AsyncIterable<Key> | Iterable<Key>,
  lineOf: (key: Key) => string,
): Promise<number> {
  let count = 0
  let text = ''
  try {
    for await (const key of keys) {
      count += 1
      text += `${lineOf(key)}\n`
      if (text.length < OUTPUT_CHARS) continue
      const batch = text
      text = ''
      await writeOutput(batch)
    }
  } catch (error) {
    invocation().stdout.write(text)
    throw error
  }
  await writeOutput(text)
  return count
}
