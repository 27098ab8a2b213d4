// The schemas of a list that asks for sizes, and of its page (kv/list-sizes.ts).

import { KEY_BYTES_MAX } from '../../base/limits.ts'
import { byteString, integer, list, nullable, object, uint } from '../../base/schema.ts'
import type { Folders } from '../kv/list-order.ts'
import {
  type FolderCount,
  type KeyRange,
  PAGE_COST_MAX,
  PAGE_CUTS_MAX,
  PAGE_RANGES_MAX,
  type SizedSpan,
  type SizesCursor,
  type SizesPage,
  type SizesQuery,
} from '../kv/list-sizes.ts'

const key = byteString(KEY_BYTES_MAX)
/** A bound may name the position just after a key. */
const bound = byteString(KEY_BYTES_MAX + 1)
const range = integer(0, PAGE_RANGES_MAX - 1)
const folders = list(object<FolderCount>({ name: key, keys: uint, bytes: uint }), PAGE_COST_MAX)
const span = object<SizedSpan>({ range, first: key, last: key, folders, squares: uint })

export const sizesQuery = object<SizesQuery>({
  folders: object<Folders>({ prefix: key, delimiter: key }),
  ranges: list(object<KeyRange>({ from: bound, to: bound }), PAGE_RANGES_MAX),
  cuts: integer(0, PAGE_CUTS_MAX),
})

export const sizesPage = object<SizesPage>({
  spans: list(span, PAGE_COST_MAX),
  next: nullable(object<SizesCursor>({ range, from: bound })),
  cost: uint,
})
