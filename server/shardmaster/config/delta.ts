// A configuration as its difference from its predecessor, the *base*. Every group receives and logs
// every configuration, and a whole one lists all groups: those bytes would grow with the square of
// the cluster's size.
//
// Only a configuration with the cluster's identity can be a base. Groups adopt such a one at cluster
// version 4 or later, and so store all of its fields; an earlier release drops those it does not know.
//
// Deltas are logged, so the encoding and the checksum's input must not change:
//   base's num | base's at | checksum of the result, as `encodeConfig` writes it | edits as JSON
// An edit is `[field, value]`, or `[field, key, value]` for an entry of a table. Null deletes.

import { ByteReader, ByteWriter, DecodeError, fnv1aBytes } from '../../base/bytes.ts'
import type { Config } from './config.ts'
import { decodeConfig, encodeConfig, text } from './decode.ts'

/** The fields with an entry for each shard or group. Any other field is replaced as a whole. */
const TABLES = new Set(['shards', 'holders', 'groups', 'addresses', 'seats', 'abandoned'])

export function canBeBase(config: Config | null): config is Config {
  return config?.identity !== undefined
}

/** The delta that turns `base` into `next`; null if `next` must go whole, or is no larger. */
export function deltaOf(base: Config | null, next: Config): Uint8Array | null {
  return base?.num === next.num - 1 ? deltaBetween(base, next) : null
}

/** Like `deltaOf`, from any earlier configuration. */
export function deltaBetween(base: Config | null, next: Config): Uint8Array | null {
  if (!canBeBase(base)) return null
  // Disaster recovery depends on as little earlier state as possible.
  if (next.cause.op === 'rebuild' || next.cause.op === 'recover') return null
  const target = configOf(fieldsOf(next))
  const before = fieldsOf(base)
  const edits = changesOf(before, fieldsOf(target)).flatMap(([field, value]): unknown[][] => {
    const table = before.get(field)
    if (!TABLES.has(field) || table === undefined || value === null) return [[field, value]]
    return changesOf(entriesOf(table), entriesOf(value)).map(entry => [field, ...entry])
  })
  const whole = encodeConfig(target)
  const delta = new ByteWriter()
    .uint(base.num)
    .uint(base.at)
    .uint(fnv1aBytes(whole))
    .json(edits)
    .done()
  // A logged delta that fails stops every replica of the group, so try it first.
  return delta.length < whole.length && applyDelta(base, delta) !== null ? delta : null
}

/** Whether the delta was made from this configuration. The time tells two histories apart. */
export function isBaseOf(config: Config | null, delta: Uint8Array): config is Config {
  const reader = new ByteReader(delta)
  return canBeBase(config) && reader.uint() === config.num && reader.uint() === config.at
}

/** The configuration after `base`; null if the delta is damaged, or gives another checksum. */
export function applyDelta(base: Config | null, delta: Uint8Array): Config | null {
  try {
    if (!isBaseOf(base, delta)) return null
    const reader = new ByteReader(delta)
    const [, , checksum] = [reader.uint(), reader.uint(), reader.uint()]
    const next = configOf(edited(fieldsOf(base), reader.json()))
    return fnv1aBytes(encodeConfig(next)) === checksum ? next : null
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

/** The configurations that successive deltas make of `base`, up to the first delta that fails. */
export function applyDeltas(base: Config | null, deltas: readonly Uint8Array[]): readonly Config[] {
  const configs: Config[] = []
  for (const delta of deltas) {
    const next = applyDelta(configs.at(-1) ?? base, delta)
    if (next === null) break
    configs.push(next)
  }
  return configs
}

type Entries = Map<string, unknown>

function edited(fields: Entries, edits: unknown): Entries {
  const tables = new Map<string, Entries>()
  for (const edit of listOf(edits).map(listOf)) {
    const field = text(edit[0])
    if (edit.length === 2) setEntry(fields, field, edit[1])
    else {
      const table = tables.get(field) ?? entriesOf(fields.get(field))
      tables.set(field, table)
      setEntry(table, text(edit[1]), edit[2])
    }
  }
  for (const [field, table] of tables) {
    const isList = Array.isArray(fields.get(field))
    fields.set(field, isList ? [...table.values()] : Object.fromEntries(table))
  }
  return fields
}

function setEntry(entries: Entries, key: string, value: unknown): void {
  if (value === null) entries.delete(key)
  else entries.set(key, value)
}

function changesOf(before: Entries, after: Entries): readonly (readonly [string, unknown])[] {
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter(key => JSON.stringify(before.get(key)) !== JSON.stringify(after.get(key)))
    .map(key => [key, after.get(key) ?? null])
}

/** Omits `holders` if it equals `shards`, whether or not the two are the same array. */
function fieldsOf(config: Config): Entries {
  const fields = entriesOf(config)
  if (config.holders.join() === config.shards.join()) fields.delete('holders')
  return fields
}

/** Validates the fields, and puts them in the order in which they are stored. */
function configOf(fields: Entries): Config {
  return decodeConfig(Buffer.from(JSON.stringify(Object.fromEntries(fields))))
}

function entriesOf(value: unknown): Entries {
  if (typeof value === 'object' && value !== null) return new Map(Object.entries(value))
  throw new DecodeError('not a table')
}

function listOf(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value
  throw new DecodeError('not a list')
}
