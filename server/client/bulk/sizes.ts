// Asks a node for the sizes of the folders below a prefix.

import { isRecord } from '../../base/json.ts'
import { CALL_OPTIONS, checkOptions, isCount, isText } from '../arguments.ts'
import { type CallOptions, CallTime } from '../calls/retry.ts'
import { fetchPage, type ListSources, queryOf } from './list.ts'

export type SizesOptions = CallOptions & {
  /** Only keys with this prefix. Default: the token's. */
  readonly prefix?: string
  /** The text that ends a folder's name. Default `/`. */
  readonly delimiter?: string
  /** Inclusive lower bound. */
  readonly from?: string
  /** Exclusive upper bound. */
  readonly to?: string
  /** The number of folders, up to 1,000. Default 20. */
  readonly limit?: number
}

/** `bytes` is the length of keys and values, in one copy. */
export type Size = { readonly keys: number; readonly bytes: number; readonly isEstimate: boolean }
export type FolderSize = Size & { readonly prefix: string }

export type Sizes = {
  readonly prefix: string
  readonly delimiter: string
  /** Whether any figure, or the choice of the largest folders, is an estimate. */
  readonly isEstimate: boolean
  /** The sum of `folders`, `others` and `direct`. */
  readonly total: Size
  /** The folders with the most bytes, largest first. */
  readonly folders: readonly FolderSize[]
  /** All other folders. */
  readonly others: Size
  /** The keys that are in no folder. */
  readonly direct: Size
  /** The groups that did not respond. Their shards are estimated from the others. */
  readonly unavailableGroups: readonly number[]
  /** The shards whose data was lost in a disaster. They count as empty. */
  readonly lostShards: readonly number[]
}

export const SIZES_NEED_UPGRADE =
  'the sizes of folders need release 0.5.0 and cluster version 5: see shardctl upgrade'

const SIZES_OPTIONS = new Map([
  ...CALL_OPTIONS,
  ['prefix', isText],
  ['delimiter', isText],
  ['from', isText],
  ['to', isText],
  ['limit', isCount],
])

export async function readSizes(options: SizesOptions, sources: ListSources): Promise<Sizes> {
  checkOptions(options, SIZES_OPTIONS)
  const { prefix = '', delimiter = '', from = '', to = '', limit = '' } = options
  const path = `/v1/sizes?${queryOf({ prefix, delimiter, from, to, limit })}`
  const request = { path, shard: undefined, isLong: true, ifUnknown: SIZES_NEED_UPGRADE }
  const time = new CallTime(options.timeoutMs ?? sources.timeoutMs, options.signal)
  return fetchPage(request, sources, time, json => (isSizes(json) ? json : null))
}

function isSizes(sizes: unknown): sizes is Sizes {
  if (!isRecord(sizes) || !Array.isArray(sizes.folders)) return false
  const { total, others, direct, folders, unavailableGroups, lostShards } = sizes
  return (
    [total, others, direct, ...folders].every(isSize) &&
    [sizes, ...folders].every(({ prefix }) => typeof prefix === 'string') &&
    typeof sizes.delimiter === 'string' &&
    [unavailableGroups, lostShards].every(ids => Array.isArray(ids) && ids.every(Number.isInteger))
  )
}

function isSize(size: unknown): boolean {
  return isRecord(size) && isCount(size.keys) === null && isCount(size.bytes) === null
}
