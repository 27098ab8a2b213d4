// The fields of an imported entry that mean the same in every format.

import { ambiguityOf, microsIn, SECOND } from '../../../server/base/duration.ts'
import { UsageError } from '../session.ts'

export const FORMATS = ['json', 'jsonl', 'etcd', 'consul', 'csv', 'tsv'] as const

export type Pair = {
  readonly key: string
  readonly value: string | Uint8Array
  /** The entry's place for messages: `line 7`, or `entry 7` of a dump. */
  readonly where: string
  readonly ttlMs?: number | undefined
  /** The key has an etcd lease, whose TTL is not in a dump. */
  readonly isLeased?: true
}

/** The size limit of one entry: more than the longest value needs, even with every byte escaped. */
export const ENTRY_CHARS_MAX = 8 * 1024 * 1024

/** Returns null unless the text is canonical base64. Node's decoder skips invalid characters. */
export function strictBase64(text: string): Buffer | null {
  const bytes = Buffer.from(text, 'base64')
  return bytes.toString('base64') === text ? bytes : null
}

/** Decodes base64 leniently: accepts wrapped lines, the URL alphabet and missing padding. */
export function decodeBase64(text: unknown, where: string): Buffer {
  if (typeof text === 'string') {
    const digits = text.replace(/\s/g, '').replaceAll('-', '+').replaceAll('_', '/')
    const bytes = strictBase64(digits.padEnd(Math.ceil(digits.length / 4) * 4, '='))
    if (bytes !== null && !/\S +\S/.test(text)) return bytes
  }
  throw new UsageError(`${where}: ${excerpt(text)} is not a base64 string`)
}

export function isBlank(field: unknown): boolean {
  return field === undefined || field === null || (typeof field === 'string' && field.trim() === '')
}

/**
 * An entry's TTL in ms; undefined if it does not expire. Without a unit, `ttl` is in seconds and
 * `ttlMs` in ms.
 */
export function readTtlMs(
  { ttl, ttlMs }: { readonly ttl?: unknown; readonly ttlMs?: unknown },
  where: string,
): number | undefined {
  if (isBlank(ttl) && isBlank(ttlMs)) return undefined
  if (!isBlank(ttl) && !isBlank(ttlMs)) throw new UsageError(`${where} has both "ttl" and "ttlMs"`)
  const [name, given, unit] = isBlank(ttl)
    ? (['ttlMs', ttlMs, 1e3] as const)
    : (['ttl', ttl, SECOND] as const)
  if (typeof given === 'string' && /^[1-9]\d{0,2}\.\d{3}$/.test(given.trim())) {
    throw new UsageError(
      `${where}: the dot in "${name}" ${given} may group thousands: remove it, or add a unit`,
    )
  }
  const micros = typeof given === 'object' ? null : microsIn(String(given), unit)
  if (micros !== null && micros > 0) return Math.max(1, Math.ceil(Math.round(micros) / 1e3))
  const ambiguity = typeof given === 'string' ? ambiguityOf(given) : null
  if (ambiguity !== null) throw new UsageError(`${where}: "${name}": ${ambiguity}`)
  const wanted = 'a positive number, a duration such as 30min, or empty for no expiry'
  throw new UsageError(`${where}: "${name}" must be ${wanted}, not ${excerpt(given)}`)
}

/** Quotes and shortens a value for a message. */
export function excerpt(value: unknown): string {
  const text = JSON.stringify(value) ?? 'nothing'
  return text.length > 60 ? `${text.slice(0, 60)}…` : text
}
