// Keys and their changes as watchers read them: JSON in server-sent events.

import { type ByteString, textOf } from '../../base/bytes.ts'
import type { Change } from '../../shardkv/watch/recent.ts'
import type { ListedEntry } from '../../shardkv/wire/reply.ts'
import { shownValue } from '../routes/kv-batch.ts'

/** A change that somebody listens to. Its text is made once for all of them, and its value is let go. */
export type Told = {
  readonly shard: number
  readonly version: number
  readonly key: ByteString
  /** Of key and value: as text they may be six times as long. */
  readonly bytes: number
  readonly isDeleted: boolean
  readonly text: string
}

export function toldOf(change: Change): Told {
  const { shard, version, key, value } = change
  const text = plainText(change) ?? JSON.stringify(changed(change))
  return {
    shard,
    version,
    key,
    bytes: key.length + (value?.length ?? 0),
    isDeleted: value === null,
    text,
  }
}

/** `data`: an object, or its JSON. */
export function eventOf(name: string, data: object | string, cursor: string | null = null): string {
  const id = cursor === null ? '' : `id: ${cursor}\n`
  return `${id}event: ${name}\ndata: ${typeof data === 'string' ? data : JSON.stringify(data)}\n\n`
}

export function eventOfAll(
  name: 'keys' | 'changes',
  all: readonly Told[],
  cursor: string | null,
): string {
  return eventOf(name, `{"${name}":[${all.map(({ text }) => text).join()}]}`, cursor)
}

/** What JSON takes as it is, and is the same as bytes and as text. */
const PLAIN = /^[ !#-[\]-~]*$/

/** The same as by JSON.stringify, whose text is many pieces that each event would have to put together. */
function plainText({ key, version, value }: Change): string | null {
  if (!Buffer.isBuffer(value) || !PLAIN.test(key)) return null
  const text = value.toString('latin1')
  if (!PLAIN.test(text)) return null
  return ['{"key":"', key, '","version":', version, ',"value":"', text, '"}'].join('')
}

function shown({ key, version, value }: ListedEntry): object {
  return { key: textOf(key), version, value: shownValue(value) }
}

function changed({ key, version, value, isExpired }: Change): object {
  if (value !== null) return shown({ key, version, value })
  return { key: textOf(key), version, deleted: true, ...(isExpired === true && { expired: true }) }
}
