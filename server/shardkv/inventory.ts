// What counts as a cluster's data: its native keys, and the keys of its keyspaces. Exports, backups,
// counts and the guards against a loss take their answer from here, so that none forgets one kind.
//
// The rows of a keyspace (keyspaces/rows.ts) are no measure of its data. A key takes several rows,
// history takes more, and the catalog and a deleted keyspace have rows but no keys.

import { type ByteString, DecodeError } from '../base/bytes.ts'
import { CATALOG_ID, isRow, keyspaceOfRow, ROW_PREFIX_LENGTH } from '../base/keyspace-rows.ts'
import type { Store } from '../base/store.ts'
import type { LoadPurpose } from './keyspaces/calls.ts'
import { decode } from './keyspaces/form.ts'
import { type Header, hasAddedFields, headerForm, nameOf } from './keyspaces/header.ts'
import { LEAST_LIMITS } from './keyspaces/limits.ts'
import { CHANGE_HEAD_BYTES, HEADER, hasVersion7Form, INDEX, Rows } from './keyspaces/rows.ts'
import { keyspacesIn } from './keyspaces/upkeep.ts'

export type KeyspaceEntry = {
  readonly id: number
  /** The id in parentheses if the name is not known, as after a deletion. */
  readonly name: string
  /**
   * A keyspace that is being loaded has only some of its keys, and cannot be restored. `unreadable`:
   * its header is damaged, or of a later release.
   */
  readonly state: 'open' | 'deleted' | 'unreadable' | LoadPurpose
  readonly keys: number
  /** While `restoring`: the time of the backup that is being restored, ms since 1970. */
  readonly asOf?: number
}

export type Inventory = {
  readonly hasNativeKeys: boolean
  /** Without the catalog. */
  readonly keyspaces: readonly KeyspaceEntry[]
}

/** The clients' keys in one shard. */
export type KeyCount = { readonly nativeKeys: number; readonly keyspaceKeys: number }

/**
 * The clients' keys in a shard whose own count is `keys`. Only a shard with rows needs a `KeyCount`,
 * and only its leader has one (key-counts.ts).
 */
export function keysOf(shard: { readonly keys: number } & Partial<KeyCount>): number {
  return (shard.nativeKeys ?? shard.keys) + (shard.keyspaceKeys ?? 0)
}

/** None for the catalog, whose keys are not a client's. */
export function entriesOf(id: number, header: Header | null): readonly KeyspaceEntry[] {
  if (header === null || id === CATALOG_ID) return []
  const { exists, load, keys } = header
  const state = exists ? (load?.purpose ?? 'open') : 'deleted'
  const source = load?.purpose === 'restoring' && { asOf: load.asOf }
  return [{ id, name: nameOf(id, header), state, keys, ...source }]
}

export function keyspacesOfShard(shard: number, store: Store): readonly KeyspaceEntry[] {
  return [...keyspacesIn(shard, store)].flatMap(id =>
    entriesOf(id, new Rows(shard, id, store).header()),
  )
}

/** The keyspaces whose keys a backup with this inventory can bring back. */
export function restorableIds({ keyspaces }: Inventory): readonly number[] {
  return keyspaces.filter(({ state, keys }) => state === 'open' && keys > 0).map(({ id }) => id)
}

/** Whether somebody who asks for all the data must be told of the keyspace. */
export function holdsData({ state, keys }: KeyspaceEntry): boolean {
  return state === 'open' ? keys > 0 : state !== 'deleted'
}

/** Whether a backup with this inventory can bring any key back. */
export function hasKeys(inventory: Inventory): boolean {
  return inventory.hasNativeKeys || restorableIds(inventory).length > 0
}

/** Takes the inventory from a sequence of writes to stored keys, such as a backup. */
export class InventoryTaker {
  /** The shards with a put of a native key. A delete cannot tell whether it was the last. */
  private readonly nativeShards = new Set<number>()
  /** Shard → keyspace id → what its latest header says. */
  private readonly keyspaces = new Map<number, Map<number, readonly KeyspaceEntry[]>>()
  /** Whether any write had a row that only cluster version 7 reads. */
  needsVersion7 = false

  get inventory(): Inventory {
    const entries = [...this.keyspaces.values()].flatMap(ofShard => [...ofShard.values()].flat())
    return { hasNativeKeys: this.nativeShards.size > 0, keyspaces: entries }
  }

  /** A `value` of null deletes the key. */
  add(shard: number, key: ByteString, value: Uint8Array | null): void {
    if (!isRow(key)) {
      if (value !== null) this.nativeShards.add(shard)
      return
    }
    if (value !== null) this.needsVersion7 ||= needsVersion7(key.slice(ROW_PREFIX_LENGTH), value)
    if (key.length !== ROW_PREFIX_LENGTH + HEADER.length || !key.endsWith(HEADER)) return
    const id = keyspaceOfRow(key)
    const ofShard = this.keyspaces.get(shard) ?? new Map()
    ofShard.set(id, value === null ? [] : entriesOfRow(id, value))
    this.keyspaces.set(shard, ofShard)
  }

  /** Forgets all earlier writes to the shard. */
  clear(shard: number): void {
    this.nativeShards.delete(shard)
    this.keyspaces.delete(shard)
  }
}

function needsVersion7(row: ByteString, value: Uint8Array): boolean {
  const { keyBytes, requestBytes } = LEAST_LIMITS
  if (hasVersion7Form(row, value)) return true
  if (row.startsWith(INDEX)) return row.length > INDEX.length + keyBytes
  if (row !== HEADER) return value.length > requestBytes + keyBytes + CHANGE_HEAD_BYTES
  const header = headerIn(value)
  return header !== null && hasAddedFields(header)
}

function entriesOfRow(id: number, stored: Uint8Array): readonly KeyspaceEntry[] {
  const header = headerIn(stored)
  if (header !== null || id === CATALOG_ID) return entriesOf(id, header)
  return [{ id, name: `(${id})`, state: 'unreadable', keys: 0 }]
}

/** Null if it cannot be read. A backup copies such a row, and a restore loads it. */
function headerIn(stored: Uint8Array): Header | null {
  try {
    return decode(headerForm, stored)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return null
  }
}
