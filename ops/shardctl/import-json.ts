// Keys and values in JSON: lines as `shardctl export` and `GET /v1/keys` write them, and dumps of etcd and Consul.

import { TextDecoder } from 'node:util'
import { isRecord } from '../../server/base/json.ts'
import { UsageError } from './session.ts'

export type Pair = {
  readonly key: string
  readonly value: string | Uint8Array
  /** `line 7`, or `entry 7` of a dump. */
  readonly where: string
  /** How long it had left when it was written down. */
  readonly ttlMs?: number | undefined
}

type Fields = Readonly<Record<string, unknown>>
type OnNote = (text: string) => void

/** The longest value, with each of its bytes escaped, has fewer. */
export const ENTRY_CHARS_MAX = 8 * 1024 * 1024
const LINE_END = /\r\n|\n|\r/

/** `etcdctl get -w json`, `consul kv export`, or what `export` writes as one list. */
export function* dumped(text: string, onNote: OnNote): Generator<Pair> {
  const found = parsed(text)
  if (found === undefined) throw new UsageError('the file begins as JSON, and is none')
  const isOfEtcd = isRecord(found) && (Array.isArray(found.kvs) || found.header !== undefined)
  const entries = isOfEtcd ? (found.kvs ?? []) : found
  if (!Array.isArray(entries)) {
    throw new UsageError('the file is no dump of etcd or Consul, and no lines of {"key", "value"}')
  }
  if (isOfEtcd && found.more === true) onNote('etcd had more keys than this dump: it had a --limit')
  noteLosses(entries.filter(isRecord), onNote)
  for (const [index, entry] of entries.entries()) {
    const where = `entry ${index + 1}`
    if (!isRecord(entry) || typeof entry.key !== 'string')
      throw new UsageError(`${where} has no "key"`)
    if (!isOfEtcd && !('flags' in entry)) {
      yield exported(entry, where)
      continue
    }
    const value = decoded(typeof entry.value === 'string' ? entry.value : '', where)
    const key = isOfEtcd ? utf8(decoded(entry.key, where), where) : entry.key
    yield { key, value, where }
  }
}

/** A dump does not say when a lease ends, and keys have no flags here. */
function noteLosses(entries: readonly Fields[], onNote: OnNote): void {
  const countOf = (name: string): number => entries.filter(entry => Number(entry[name]) > 0).length
  const [leased, flagged] = [countOf('lease'), countOf('flags')]
  if (leased > 0) onNote(`keys with a lease of etcd, which stay for ever here: ${leased}`)
  if (flagged > 0) onNote(`keys with flags of Consul, which are left out: ${flagged}`)
}

export async function* ofLines(
  text: AsyncIterable<string>,
  onNote: OnNote,
): AsyncGenerator<Iterable<Pair>> {
  const reader = new LineReader()
  let rest = ''
  for await (const part of text) {
    const text = rest + part
    // The second half of an end may come with the next part.
    const whole = text.endsWith('\r') ? text.slice(0, -1) : text
    const lines = whole.split(LINE_END)
    rest = (lines.pop() ?? '') + text.slice(whole.length)
    yield reader.pairsOf(lines)
    if (rest.length > ENTRY_CHARS_MAX) {
      throw new UsageError(`line ${reader.number + 1} has more than ${ENTRY_CHARS_MAX} characters`)
    }
  }
  yield reader.pairsOf([rest])
  if (reader.isInList) onNote('a whole list of GET /v1/keys ends with {"next":null}: this does not')
}

class LineReader {
  /** Of the last line. */
  number = 0
  /** The last line was of a node's list, which has versions, and was not its end. */
  isInList = false;

  *pairsOf(lines: readonly string[]): Generator<Pair> {
    for (const line of lines) {
      this.number += 1
      if (line.trim() === '') continue
      const where = `line ${this.number}`
      const found = parsed(line)
      if (found === undefined) {
        throw new UsageError(`${where} is no JSON: each is to be {"key": "…", "value": "…"}`)
      }
      this.isInList = isRecord(found) && found.version !== undefined
      if (!isEndOfList(found)) yield exported(found, where)
    }
  }
}

function isEndOfList(found: unknown): boolean {
  return isRecord(found) && found.next === null && Object.keys(found).length === 1
}

/** One entry as `export` writes it. */
function exported(found: unknown, where: string): Pair {
  if (!isRecord(found) || typeof found.key !== 'string') {
    throw new UsageError(`${where} has no "key"`)
  }
  const { key, ttl } = found
  if (ttl === undefined) return { key, value: shownValue(found, where), where }
  if (typeof ttl !== 'number' || ttl < 0) throw new UsageError(`${where}: "ttl" is to be seconds`)
  // A key whose time is over is listed until it is deleted: it gets the shortest life that there is.
  return { key, value: shownValue(found, where), where, ttlMs: Math.max(1, ttl * 1000) }
}

function shownValue(found: Fields, where: string): string | Buffer {
  const { value } = found
  if (typeof value === 'string') return value
  const { base64 } = isRecord(value) && Object.keys(value).length === 1 ? value : found
  if (typeof base64 === 'string') return decoded(base64, where)
  throw new UsageError(`${where} has neither a "value", a text, nor "base64"`)
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Node would pass over what does not belong there. */
export function decoded(base64: string, where: string): Buffer {
  if (/[^\w\s+/=-]|=\s*[^=\s]/.test(base64))
    throw new UsageError(`${where} has text where base64 is to be`)
  return Buffer.from(base64, 'base64')
}

function utf8(bytes: Buffer, where: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    throw new UsageError(`${where}: its key is not UTF-8, as keys are to be`)
  }
}
