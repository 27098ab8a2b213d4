// How the rows of keyspaces (shardkv/keyspaces/) are told from native keys. A row's key is
// 0xFF | keyspace id (4 bytes) | rest. No UTF-8 text contains 0xFF, so rows sort after all native keys.

import type { ByteString } from './bytes.ts'
import {
  KEY_BYTES_MAX,
  KEYSPACE_KEY_BYTES_MAX,
  KEYSPACE_REQUEST_BYTES_MAX,
  VALUE_BYTES_MAX,
} from './limits.ts'

export const ROW_MARK = '\xff'
export const ROW_PREFIX_LENGTH = 5
export const KEYSPACE_ID_MAX = 2 ** 32 - 2

const NATIVE_LIMITS = { key: KEY_BYTES_MAX, value: VALUE_BYTES_MAX }
export const ROW_LIMITS = {
  /** The row that attaches a key to a lease: prefix, kind, lease and key. */
  key: ROW_PREFIX_LENGTH + 1 + 8 + KEYSPACE_KEY_BYTES_MAX,
  /** A change: a value, its key, and the numbers beside them. */
  value: KEYSPACE_REQUEST_BYTES_MAX + KEYSPACE_KEY_BYTES_MAX + 128,
}

/** The keyspace whose keys are the names of the others. No token reaches it. */
export const CATALOG_ID = 0
/** The keyspace `default`. Like the catalog it always exists, and has no row until it is written. */
export const DEFAULT_KEYSPACE = { name: 'default', id: 1 } as const

export function isRow(key: ByteString): boolean {
  return key.charCodeAt(0) === 0xff
}

/** The most bytes of a stored key of this kind, and of its value. */
export function limitsOf(key: ByteString): { readonly key: number; readonly value: number } {
  return isRow(key) ? ROW_LIMITS : NATIVE_LIMITS
}

export function rowPrefix(id: number): ByteString {
  return String.fromCharCode(0xff, id >>> 24, (id >>> 16) & 255, (id >>> 8) & 255, id & 255)
}

export function keyspaceOfRow(key: ByteString): number {
  let id = 0
  for (let at = 1; at < ROW_PREFIX_LENGTH; at++) id = id * 256 + (key.charCodeAt(at) || 0)
  return id
}
