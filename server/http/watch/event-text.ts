// Encodes keys and their changes for watchers, as JSON in server-sent events.

import { type ByteString, textOf } from '../../base/bytes.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import { type Body, type Piece, type SharedPiece, textBody, withCommas } from '../responses/body.ts'
import { shownValue } from '../routes/json-values.ts'

/** A change encoded once for all its listeners. It does not retain the raw value. */
export type EncodedChange = SharedPiece & {
  readonly shard: number
  readonly version: number
  readonly key: ByteString
  /** The raw size of key and value. The JSON text may be six times as long. */
  readonly bytes: number
  readonly isDeleted: boolean
}

/** One event of a watch. `cursor` is its id. */
export type WatchEvent = { readonly cursor: string | null } & (
  | { readonly name: 'current' | 'advanced' | 'stalled' | 'reset'; readonly data: EventData }
  /** The consumer empties `changes`, which the waiting producer would otherwise keep in memory. */
  | { readonly name: 'keys' | 'changes'; readonly changes: EncodedChange[] }
)
type EventData = { readonly reason?: string; readonly detail?: string }

/** What a watch sends in one write: comments, or events. */
export type WatchOutput = string | readonly WatchEvent[]

/** A longer text is kept as bytes, which sockets can share and which take no room on the heap. */
const STRING_BYTES_MAX = 16 * 1024

export function encodeChange(change: Change): EncodedChange {
  const { shard, version, key, value } = change
  const text = plainText(change) ?? JSON.stringify(changeJson(change))
  const size = Buffer.byteLength(text)
  return {
    shard,
    version,
    key,
    bytes: key.length + (value?.length ?? 0),
    isDeleted: value === null,
    text: size > STRING_BYTES_MAX ? Buffer.from(text) : text,
    size,
    holders: 0,
  }
}

/** Formats events as server-sent events. */
export function streamText(output: WatchOutput): string | Body {
  return typeof output === 'string' ? output : textBody(output.flatMap(piecesOf))
}

function piecesOf(event: WatchEvent): Piece[] {
  const { name, cursor } = event
  const head = `${cursor === null ? '' : `id: ${cursor}\n`}event: ${name}\ndata: `
  if ('data' in event) return [`${head}${JSON.stringify(event.data)}\n\n`]
  return [`${head}{"${name}":[`, ...withCommas(event.changes.splice(0)), ']}\n\n']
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
