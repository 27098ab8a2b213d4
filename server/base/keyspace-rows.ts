// How the rows of keyspaces (shardkv/keyspaces/) are told from native keys. A row's key is
// 0xFF | keyspace id (4 bytes) | rest. No UTF-8 text contains 0xFF, so rows sort after all native keys.

import type { ByteString } from './bytes.ts'

export const ROW_MARK = '\xff'
export const ROW_PREFIX_LENGTH = 5
export const KEYSPACE_ID_MAX = 2 ** 32 - 2

/** The keyspace whose keys are the names of the others. No token reaches it. */
export const CATALOG_ID = 0
/** The keyspace `default`. Like the catalog it always exists, and has no row until it is written. */
export const DEFAULT_KEYSPACE = { name: 'default', id: 1 } as const

export function isRow(key: ByteString): boolean {
  return key.charCodeAt(0) === 0xff
}

export function rowPrefix(id: number): ByteString {
  return String.fromCharCode(0xff, id >>> 24, (id >>> 16) & 255, (id >>> 8) & 255, id & 255)
}

export function keyspaceOfRow(key: ByteString): number {
  let id = 0
  for (let at = 1; at < ROW_PREFIX_LENGTH; at++) id = id * 256 + (key.charCodeAt(at) || 0)
  return id
}
