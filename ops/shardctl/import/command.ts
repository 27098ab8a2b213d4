// `shardctl import`: writes the keys of a file, or with --dry-run only checks it.

import { createReadStream } from 'node:fs'
import { type Command, Option } from 'commander'
import { NO_OPTIONS } from '../../../server/client/arguments.ts'
import { Batches } from '../../../server/client/bulk/batches.ts'
import { operationOf } from '../../../server/client/calls/build-operation.ts'
import { keyBytes } from '../../../server/client/calls/operation.ts'
import { ArgumentError, type Operation, ShardglassError } from '../../../server/client/clerk.ts'
import { givenPath, invocation, isInputDirectory } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { GREATEST_LIMITS } from '../../../server/shardkv/keyspaces/limits.ts'
import { jsonValue } from '../../cluster-state/export-line.ts'
import { ttlMsOf } from '../keys/keys.ts'
import { type KeyspaceFlag, keysOf, keyspaceOption } from '../keys/keyspace-flag.ts'
import {
  CODE,
  codeOf,
  type Output,
  type Run,
  type Session,
  say,
  sayFailure,
  show,
  UsageError,
} from '../session.ts'
import { excerpt, FORMATS, type Pair } from './fields.ts'
import type { FileOptions } from './files.ts'
import { waitingForLimits } from './limited.ts'
import { withoutShorterTtls } from './ttls.ts'

type ImportFlags = Omit<FileOptions, 'onNote'> &
  KeyspaceFlag & {
    readonly prefix?: string
    readonly leaseTtl?: string
    readonly dryRun?: boolean
  }
type Put = Extract<Operation, { readonly op: 'put' }>

/** A dry run shows this many keys: enough to see a wrong column or encoding. */
const SAMPLE_KEYS = 5

export function addImportCommand(program: Command, run: Run): void {
  program
    .command('import <file>')
    .description(
      'import an export, a CSV or TSV table, or an etcd or Consul dump; - for standard input',
    )
    .option('--dry-run', 'check the whole file and show its first keys; write nothing')
    .addOption(new Option('--format <name>', 'default: detected from the content').choices(FORMATS))
    .option('--encoding <name>', 'if it is not UTF-8, such as utf-16 or windows-1252')
    .option('--delimiter <char>', 'of a table; default: comma, semicolon, tab or |')
    .option('--no-header', 'every row of the table is a key and a value')
    .option('--allow-empty-values', 'accept an etcd dump in which no key has a value')
    .option('--lease-ttl <time>', 'the TTL of keys that have an etcd lease, or never')
    .option('--prefix <text>', 'prepend this to each key')
    .addOption(keyspaceOption())
    .action(
      run(importKeys, (output, file, flags) =>
        flags.dryRun === true ? dryRun(output, file, flags) : null,
      ),
    )
}

/** Imports the file. Stops at the first invalid entry, and reports how many keys were imported. */
async function importKeys(session: Session, file: string, flags: ImportFlags): Promise<number> {
  const keys = waitingForLimits(await keysOf(session, flags))
  const batches = new Batches(flags.keyspace === undefined ? withoutShorterTtls(keys) : keys)
  let last = ''
  function* putsOf(pairs: Iterable<Pair>): Generator<Put> {
    for (const pair of pairs) {
      yield putOf(pair, flags)
      last = pair.where
    }
  }
  try {
    for await (const pairs of read(file, flags)) await batches.add(putsOf(pairs))
    await batches.end()
  } catch (error) {
    const isWritten = await batches.end().then(
      () => true,
      () => false,
    )
    // Some keys of a failed batch may have been written.
    const count = `${isWritten ? '' : 'at least '}${batches.done} keys are imported`
    const detail = `${messageOf(error)}; ${count}${last === '' ? '' : `, of those up to ${last}`}`
    const outcome = batches.mayHaveEffect ? 'unknown' : 'not_applied'
    sayFailure({ code: 'not-imported', detail, outcome }, session.isJson)
    return error instanceof ShardglassError ? codeOf(error) : CODE.usage
  }
  show(session, { imported: batches.done }, `${batches.done} keys imported`)
  return CODE.ok
}

async function dryRun(output: Output, file: string, flags: ImportFlags): Promise<number> {
  const first: Put[] = []
  let count = 0
  try {
    for await (const pairs of read(file, flags)) {
      for (const pair of pairs) {
        const put = putOf(pair, flags)
        if (++count <= SAMPLE_KEYS) first.push(put)
      }
    }
  } catch (error) {
    sayFailure({ code: 'not-imported', detail: messageOf(error) }, output.isJson)
    return CODE.usage
  }
  const sample = first.map(({ key, value, ttlMs }) => {
    return {
      key,
      ...jsonValue(Buffer.from(value)),
      ...(ttlMs !== undefined && { ttl: ttlMs / 1000 }),
    }
  })
  const lines = sample.map(entry =>
    Object.entries(entry)
      .map(([name, field]) => `${name} ${excerpt(field)}`)
      .join(', '),
  )
  const text = [...lines.map(escaped), `${count} keys would be imported`].join('\n')
  show(output, { imported: 0, wouldImport: count, sample }, text)
  return CODE.ok
}

async function* read(file: string, flags: ImportFlags): AsyncIterable<Iterable<Pair>> {
  // A mistake in the flag must not wait for the first key with a lease.
  if (flags.leaseTtl !== undefined) parseLeaseTtl(flags.leaseTtl)
  if (file === '-' && isInputDirectory()) throw new UsageError('standard input is a directory')
  const onNote = (text: string): void => say(`shardctl: note: ${escaped(text)}`)
  // Loaded on use, so that other commands start without csv-parse.
  const { pairsIn } = await import('./files.ts')
  yield* pairsIn(file === '-' ? invocation().stdin : createReadStream(givenPath(file)), {
    ...flags,
    onNote,
  })
}

/**
 * Builds the put for one entry, and validates it as a node would. An error thus names its place in
 * the file, and nothing after it is sent.
 */
function putOf(pair: Pair, { prefix = '', leaseTtl, keyspace }: ImportFlags): Put {
  const { key, value, where, isLeased } = pair
  const ttlMs = pair.ttlMs ?? (isLeased && leaseTtlMsOf(leaseTtl, where))
  try {
    const put = { op: 'put', key: prefix + key, value } as const
    if (keyspace === undefined) {
      keyBytes(put.key)
      operationOf(put, ttlMs === undefined ? NO_OPTIONS : { ttlMs })
    } else checkForKeyspace(put, where)
    return ttlMs === undefined ? put : { ...put, ttlMs }
  } catch (error) {
    if (!(error instanceof ShardglassError || error instanceof ArgumentError)) throw error
    throw new UsageError(`${where}: ${error.detail}`)
  }
}

/** A keyspace's own limit on a request may be lower, and then fails the put. */
function checkForKeyspace({ key, value }: Put, where: string): void {
  const { keyBytes, requestBytes } = GREATEST_LIMITS
  if (key === '' || !key.isWellFormed() || Buffer.byteLength(key) > keyBytes)
    throw new UsageError(`${where}: the key must be text of 1 to ${keyBytes} bytes`)
  if (Buffer.byteLength(value) > requestBytes)
    throw new UsageError(`${where}: the value exceeds ${requestBytes} bytes`)
  if (typeof value === 'string' && !value.isWellFormed())
    throw new UsageError(`${where}: the value has half a surrogate pair`)
}

/** No default is safe: a lock must not stay for ever, and a long lease must not end early. */
function leaseTtlMsOf(text: string | undefined, where: string): number | undefined {
  if (text !== undefined) return parseLeaseTtl(text)
  throw new UsageError(
    `${where} has an etcd lease, whose TTL is not in the dump: give --lease-ttl with a duration, or never`,
  )
}

function parseLeaseTtl(text: string): number | undefined {
  return text === 'never' ? undefined : ttlMsOf(text, '--lease-ttl')
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
