// Asks a node for the sizes of the folders below a prefix.

import { anyList, anyText } from '../../base/lenient-schema.ts'
import { described, flag, object, uint, type ValueOf } from '../../base/schema.ts'
import { CALL_OPTIONS, checkOptions, isCount, isText } from '../arguments.ts'
import { type CallOptions, CallTime } from '../calls/retry.ts'
import { decodeOrNull } from '../shardmaster/config-decode.ts'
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

const sizeFields = {
  keys: uint,
  /** The length of keys and values, in one copy. */
  bytes: uint,
  isEstimate: flag,
}
const size = object(sizeFields)

export const sizes = object({
  prefix: anyText,
  delimiter: anyText,
  isEstimate: described(flag, 'of any figure, or of the choice of folders'),
  /** The sum of `folders`, `others` and `direct`. */
  total: size,
  /** The folders with the most bytes, largest first. */
  folders: anyList(object({ prefix: anyText, ...sizeFields })),
  others: described(size, 'the folders beyond the limit'),
  direct: described(size, 'the keys in no folder'),
  /** The groups that did not respond. */
  unavailableGroups: described(anyList(uint), 'their shards are estimated from the others'),
  /** The shards whose data was lost in a disaster. */
  lostShards: described(anyList(uint), 'they count as empty'),
})
export type Sizes = ValueOf<typeof sizes>
export type Size = Sizes['total']
export type FolderSize = Sizes['folders'][number]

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
  const request = { path, shard: undefined, isLong: true }
  const time = new CallTime(options.timeoutMs ?? sources.timeoutMs, options.signal)
  return fetchPage(request, sources, time, json => decodeOrNull(sizes, json))
}
