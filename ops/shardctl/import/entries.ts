// Turns one JSON object into a key and a value. Dumps of etcd and Consul use base64. They are
// recognized by the object's own members, so this also works if jq has reshaped the document around
// the object.

import { isUtf8 } from 'node:buffer'
import { isRecord } from '../../../server/base/json.ts'
import { UsageError } from '../session.ts'
import { decodeBase64, excerpt, isBlank, type Pair, readTtlMs, strictBase64 } from './fields.ts'
import { membersOf } from './json-source.ts'
import type { Notes } from './notes.ts'

export type Dialect = 'json' | 'etcd' | 'consul'
type Fields = Readonly<Record<string, unknown>>
export type JsonEntry = { readonly fields: Fields; readonly source: string; readonly where: string }

const COMMON = ['key', 'value', 'ttl', 'ttlMs']
/**
 * The members that cause no note about being ignored: those that are imported, and the source's
 * bookkeeping, which nobody expects to be kept.
 */
const KNOWN_MEMBERS: Readonly<Record<Dialect, readonly string[]>> = {
  json: [...COMMON, 'base64', 'version'],
  etcd: [...COMMON, 'lease', 'version', 'create_revision', 'mod_revision'],
  consul: [...COMMON, 'flags', 'Key', 'Value', 'Flags', 'CreateIndex', 'ModifyIndex', 'LockIndex'],
}

export function dialectOf(fields: Fields): Dialect {
  if ('create_revision' in fields || 'mod_revision' in fields) return 'etcd'
  return 'flags' in fields || ('Key' in fields && 'Flags' in fields) ? 'consul' : 'json'
}

/** Converts one entry. `isDetected` means that the dialect was detected, not named by the user. */
export function pairOf(
  entry: JsonEntry,
  dialect: Dialect,
  isDetected: boolean,
  notes: Notes,
): Pair {
  const { fields, source, where } = entry
  // Canonical JSON, such as `export` writes, skips the slower search for repeated members.
  const isCanonical = JSON.stringify(fields) === source
  const key = dialect === 'consul' ? (fields.key ?? fields.Key) : fields.key
  if (typeof key !== 'string') throw new UsageError(`${where} has no "key" that is a string`)
  for (const name of isCanonical ? Object.keys(fields) : membersOf(source, where).keys()) {
    if (!KNOWN_MEMBERS[dialect].includes(name))
      notes.add(`the member ${excerpt(name)} is ignored`, where)
  }
  const ttlMs = entryTtlMs(entry, notes)
  if (dialect === 'json') return { key, value: plainValue(entry), where, ttlMs }
  if (Number(fields.flags ?? fields.Flags)) notes.add('Consul flags are dropped', where)
  if (dialect === 'consul')
    return { key, value: consulValue(entry, isDetected, notes), where, ttlMs }
  const keyBytes = decodeDumpField(key, 'an etcd key', where)
  if (!isUtf8(keyBytes)) throw new UsageError(`${where}: the decoded key is not UTF-8`)
  return {
    key: keyBytes.toString(),
    value: decodeDumpField(fields.value ?? '', 'an etcd value', where),
    where,
    ttlMs,
    ...(Number(fields.lease) ? { isLeased: true } : {}),
  }
}

/** The entry's TTL. A TTL of 0 becomes 1 ms: `export` writes 0 for an expired, undeleted key. */
function entryTtlMs({ fields, where }: JsonEntry, notes: Notes): number | undefined {
  if (fields.ttl !== 0 || !isBlank(fields.ttlMs)) return readTtlMs(fields, where)
  notes.add('a key with "ttl": 0 expires at once; use null for no expiry', where)
  return 1
}

function plainValue({ fields: { value, base64 }, source, where }: JsonEntry): string | Buffer {
  if (!isBlank(base64) && (value ?? '') !== '')
    throw new UsageError(`${where} has both "value" and "base64"`)
  if (!isBlank(base64) || (base64 === '' && (value ?? '') === ''))
    return decodeBase64(base64, where)
  if (typeof value === 'string') return value
  // Use the source text: 1.10 and integers beyond 2⁵³ do not survive parsing.
  if (['number', 'boolean'].includes(typeof value))
    return membersOf(source, where).get('value') ?? ''
  if (isRecord(value) && Object.keys(value).join() === 'base64')
    return decodeBase64(value.base64, where)
  if (value === undefined) throw new UsageError(`${where} has neither "value" nor "base64"`)
  throw new UsageError(
    `${where}: "value" must be a string, a number or a boolean, not ${excerpt(value)}`,
  )
}

/**
 * Decodes a Consul value. Its HTTP API capitalizes the members, and has null for an empty value.
 */
function consulValue({ fields, where }: JsonEntry, isDetected: boolean, notes: Notes): Buffer {
  const value = 'value' in fields ? fields.value : fields.Value
  const bytes = decodeDumpField(value === null ? '' : value, 'a Consul value', where)
  // People edit these dumps, and "8080" and "true" happen to be valid base64.
  if (!isUtf8(bytes) && /^(\d+|[A-Za-z][a-z]+)$/.test(String(value))) {
    if (isDetected && /^(\d+|true)$/.test(String(value))) {
      throw new UsageError(
        `${where}: the Consul value ${excerpt(value)} seems not to be encoded (--format consul decodes it anyway)`,
      )
    }
    notes.add('the value looks like plain text, but is decoded from base64 to binary data', where)
  }
  return bytes
}

function decodeDumpField(text: unknown, what: string, where: string): Buffer {
  const bytes = typeof text === 'string' ? strictBase64(text.replace(/[\r\n]/g, '')) : null
  if (bytes !== null) return bytes
  const hint = 'if the file is not encoded, use --format json'
  throw new UsageError(`${where}: ${what} must be a base64 string, not ${excerpt(text)} (${hint})`)
}
