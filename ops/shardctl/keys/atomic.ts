// `shardctl atomic`: runs a transaction given as the JSON body of `POST /v1/atomic`, in an argument
// or on standard input.

import { isRecord } from '../../../server/base/json.ts'
import { BATCH_REQUEST_BYTES_MAX } from '../../../server/base/limits.ts'
import type { AtomicOperation, Check, OperationResult } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { jsonValue } from '../../cluster-state/export-line.ts'
import { decodeBase64 } from '../import/fields.ts'
import { parseJson, refuseRepeatedMembers } from '../import/json-source.ts'
import { CODE, type Session, say, show, UsageError } from '../session.ts'
import { readInput } from './keys.ts'

/** An operation in JSON form. Only the extra fields are checked here; the Clerk checks the rest. */
type Operation = AtomicOperation & {
  readonly ttl?: number
  readonly version?: number
  readonly ifPresent?: true
}
type Change = {
  readonly checks?: readonly Check[]
  readonly ops?: readonly Operation[]
  readonly results?: boolean
}
export type AtomicFlags = { readonly results?: boolean }

const FORM =
  'the transaction must be JSON: { "checks": [{ key, version }], "ops": [{ op, key, … }] }'
/** The JSON levels checked for repeated members: transaction, operation list, operation, value. */
const DEPTH = 4

export async function atomic(
  session: Session,
  argument: string,
  flags: AtomicFlags,
): Promise<number> {
  const change = changeOf(argument === '-' ? await readText() : argument)
  const { checks = [], ops = [], results = false } = { ...change, ...flags }
  const own = ops.flatMap(({ key, version }) => (version === undefined ? [] : [{ key, version }]))
  const result = await session.clerk.atomic([...checks, ...own], ops.map(operationOf), { results })
  if (result.isDone) {
    const json = { ...result, results: result.results?.map(resultJson) }
    show(session, json, ['done', ...(result.results ?? []).map(resultLine)].join('\n'))
    return CODE.ok
  }
  const { key, version } = result
  const is = version === 0 ? 'is absent' : `has version ${version}`
  show(session, result, `nothing was changed: ${escaped(key)} ${is}`)
  return CODE.notMet
}

/** A result as the HTTP API has it, with the TTL in seconds. */
function resultJson({ ttlMs, value, ...result }: OperationResult): object {
  const json = { ...result, value: value && shownValue(value) }
  return ttlMs === undefined ? json : { ...json, ttl: ttlMs / 1000 }
}

function shownValue(value: Buffer): string | { base64: string } {
  const json = jsonValue(value)
  return 'value' in json ? json.value : json
}

function resultLine({ key, version, sum, existed, value }: OperationResult): string {
  if (value === null) return `${escaped(key)}: absent`
  if (value !== undefined) {
    return escaped(`${key}: version ${version}, value ${JSON.stringify(shownValue(value))}`)
  }
  if (existed !== undefined) return `${escaped(key)}: ${existed ? 'deleted' : 'was absent'}`
  return `${escaped(key)}: version ${version}${sum === undefined ? '' : `, sum ${sum}`}`
}

async function readText(): Promise<string> {
  const bytes = await readInput(BATCH_REQUEST_BYTES_MAX)
  if (bytes.length > BATCH_REQUEST_BYTES_MAX) {
    throw new UsageError(`a transaction is limited to ${BATCH_REQUEST_BYTES_MAX} bytes`)
  }
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch {
    throw new UsageError('standard input is not UTF-8')
  }
}

function changeOf(text: string): Change {
  if (!/^\s*\{/.test(text)) throw new UsageError(`${FORM}; to read a file, use: atomic - < FILE`)
  const found = parseJson(text, 'the transaction')
  if (!isRecord(found)) throw new UsageError(FORM)
  refuseRepeatedMembers(text.trim(), 'the transaction', DEPTH)
  rejectUnknownFields(found, ['checks', 'ops', 'results'])
  const { checks = [], ops = [] } = found
  if (!isRecords(checks) || !isRecords(ops)) throw new UsageError(FORM)
  for (const check of checks) {
    // Checks are often pasted from `get --json` or `list --json`, so their other fields are
    // allowed.
    rejectUnknownFields(check, ['key', 'version', 'value', 'base64', 'ttl'])
    if ('value' in check || 'base64' in check)
      say('shardctl: note: a check compares the version, not the value')
  }
  return found
}

function isRecords(list: unknown): list is readonly object[] {
  return Array.isArray(list) && list.every(isRecord)
}

function rejectUnknownFields(given: object, known: readonly string[]): void {
  const other = Object.keys(given).find(name => !known.includes(name))
  if (other === undefined) return
  throw new UsageError(`unknown field "${other}"; expected "${known.join('", "')}"`)
}

/**
 * Converts the JSON form (TTL in seconds, `{ base64 }` values, inline conditions) to the Clerk's.
 */
function operationOf(
  { ttl, version: _, ifPresent, ...rest }: Operation,
  index: number,
): AtomicOperation {
  const where = `op ${index + 1}`
  if (ttl !== undefined && (rest.op === 'delete' || typeof ttl !== 'number' || 'ttlMs' in rest)) {
    throw new UsageError(
      `${where}: "ttl" must be a number of seconds, and applies only to put, touch and add`,
    )
  }
  if ('condition' in rest) throw new UsageError(`${where}: a condition is "version" or "ifPresent"`)
  const operation = {
    ...rest,
    ...(ttl !== undefined && { ttlMs: ttl * 1000 }),
    ...(ifPresent !== undefined && { condition: { ifPresent } }),
  }
  if (operation.op !== 'put') return operation
  const given: unknown = operation.value
  if (!isRecord(given) || typeof given.base64 !== 'string') return operation
  rejectUnknownFields(given, ['base64'])
  return { ...operation, value: decodeBase64(given.base64, where) }
}
