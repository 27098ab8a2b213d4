// The calls with which prefix deletes and restores work through many keys. They are not part of the
// Clerk's public interface.

import type { PacedKind } from '../../shardkv/kv/operation.ts'
import type { Clerk } from '../clerk.ts'
import type { ListOptions, Page } from './list.ts'

/** Names the Clerk's method that returns `BulkKeys`. */
export const BULK_KEYS = Symbol('bulk keys')

export type BulkKeys = Pick<Clerk, 'list' | 'batch' | 'config'> & {
  /** Reads the first page of a list. The node chooses its length. */
  page(options: ListOptions): Promise<Page>
}

/** The header that makes leaders pace a list or a batch. */
export function pacedHeader(kind: PacedKind | undefined): Readonly<Record<string, string>> {
  return kind === undefined ? {} : { 'shardglass-paced': kind }
}
