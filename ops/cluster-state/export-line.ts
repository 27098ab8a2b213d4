// The format of an export, which shardctl and the dashboard write and `shardctl import` reads.

import { isUtf8 } from 'node:buffer'
import type { ListedKey } from '../../server/client/clerk.ts'

export type ExportedKey = Pick<ListedKey, 'key' | 'value' | 'ttlMs'>

/** One key as JSON, without a line end. `ttl` is the remaining time in seconds. */
export function exportLine({ key, value, ttlMs }: ExportedKey): string {
  const ttl = ttlMs === null ? {} : { ttl: ttlMs / 1000 }
  return JSON.stringify({ key, ...jsonValue(value ?? Buffer.alloc(0)), ...ttl })
}

/** A value as a JSON member: `value` if it is UTF-8, otherwise `base64`. */
export function jsonValue(value: Buffer): { value: string } | { base64: string } {
  return isUtf8(value) ? { value: value.toString('utf8') } : { base64: value.toString('base64') }
}
