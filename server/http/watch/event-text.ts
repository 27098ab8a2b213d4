// Encodes keys and their changes for watchers, as JSON in server-sent events.

import { type ByteString, textOf } from '../../base/bytes.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import { shownValue } from '../routes/json-values.ts'

/** A change encoded once for all its listeners. It does not retain the raw value. */
export type EncodedChange = {
  readonly shard: number
  readonly version: number
  readonly key: ByteString
  /** The raw size of key and value. The JSON text may be six times as long. */
  readonly bytes: number
  readonly isDeleted: boolean
  readonly text: string
}

export function encodeChange(change: Change): EncodedChange {
  const { shard, version, key, value } = change
  const text = plainText(change) ?? JSON.stringify(changeJson(change))
  return {
    shard,
    version,
    key,
    bytes: key.length + (value?.length ?? 0),
    isDeleted: value === null,
    text,
  }
}

/** Formats one event. `data` is an object or its JSON text. */
export function eventOf(name: string, data: object | string, cursor: string | null = null): string {
  const id = cursor === null ? '' : `id: ${cursor}\n`
  return `${id}event: ${name}\ndata: ${typeof data === 'string' ? data : JSON.stringify(data)}\n\n`
}

export function listEventOf(
  name: 'keys' | 'changes',
  all: readonly EncodedChange[],
  cursor: string | null,
): string {
  return eventOf(name, `{"${name}":[${all.map(({ text }) => text).join()}]}`, cursor)
}

/** Printable ASCII that needs no escaping in JSON. */
const PLAIN = /^[ !#-[\]-~]*$/

/**
 * Builds the JSON of a put whose key and value need no escaping; null for any other change. This
 * avoids JSON.stringify, whose result is a rope (an unflattened V8 string) that every event would
 * have to flatten.
 */
function plainText({ key, version, value }: Change): string | null {
  if (!Buffer.isBuffer(value) || !PLAIN.test(key)) return null
  const text = value.toString('latin1')
  if (!PLAIN.test(text)) return null
  return ['{"key":"', key, '","version":', version, ',"value":"', text, '"}'].join('')
}

function entryJson({ key, version, value }: ListedEntry): object {
  return { key: textOf(key), version, value: shownValue(value) }
}

function changeJson({ key, version, value, isExpired }: Change): object {
  if (value !== null) return entryJson({ key, version, value })
  return { key: textOf(key), version, deleted: true, ...(isExpired === true && { expired: true }) }
}
