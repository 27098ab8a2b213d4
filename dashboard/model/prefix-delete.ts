// Previews and runs the delete of all keys with a prefix. A run is a round of a few seconds that
// says where the next one goes on, so the dashboard keeps no state, and no request takes long.

import * as z from 'zod'
import { LIST_KEYS_MAX, REQUEST_TIMEOUT_MS } from '../../server/base/limits.ts'
import { queryOf } from '../../server/client/bulk/list.ts'
import type { Size } from '../../server/client/bulk/sizes.ts'
import { timeHeaders } from '../../server/client/calls/time-headers.ts'
import { callJson } from '../../server/client/connection/call-node.ts'
import { measure } from './folder-sizes.ts'
import { type KeyAccess, nodesFor } from './key-client.ts'
import { readList } from './key-listing.ts'

export type DeletePreview = {
  /** The number of keys; `isPartial` if there are more, which could not be counted. */
  readonly count: Pick<Size, 'keys' | 'isEstimate'> & { readonly isPartial: boolean }
  /** Null if the keys could not be measured. */
  readonly size: Size | null
  /** The first keys. */
  readonly examples: readonly string[]
  /** The folder that the prefix names but for its delimiter, if it has keys: `store/` for `store`. */
  readonly folder: string | null
  /** The first keys and folders whose names go on after the prefix: `storefront/` for `store`. */
  readonly others: readonly string[]
}

type Selection = { readonly prefix: string; readonly delimiter: string }

export type DeleteRound = {
  /** The keys that are certainly deleted. */
  readonly deleted: number
  /** The key after which the next round goes on; null at the end, and after a failure. */
  readonly next: string | null
  readonly problem: string | null
  /** More keys than `deleted` may be gone, or may yet go. */
  readonly isUnknown: boolean
}

const EXAMPLES_MAX = 8
/** A node estimates from a sample if it cannot count all keys in half of this time. */
const MEASURE_MS = 4_000
/** A round begins no request after this time, or after this many keys. */
const ROUND_MS = 3_000
const ROUND_KEYS = 100_000
const DELETED = z.object({ deleted: z.number(), next: z.string().nullable() })
const FIRST_PAGE = { delimiter: '', reverse: false, after: '' }

export async function previewDelete(
  access: KeyAccess,
  selection: Selection,
): Promise<DeletePreview | { readonly problem: string }> {
  const { prefix } = selection
  const page = await readList(access, { ...FIRST_PAGE, prefix, limit: LIST_KEYS_MAX })
  if (page.problem !== null) return { problem: page.problem }
  const [sizes, neighbours] = await Promise.all([
    measure(access, { prefix, limit: 1, timeoutMs: MEASURE_MS }),
    neighboursOf(access, selection),
  ])
  const size = 'problem' in sizes ? null : sizes.total
  const listed = { keys: page.keys.length, isEstimate: false, isPartial: page.next !== null }
  const isMeasured = listed.isPartial && size !== null && size.keys >= listed.keys
  return {
    count: isMeasured ? { keys: size.keys, isEstimate: size.isEstimate, isPartial: false } : listed,
    size,
    examples: page.keys.slice(0, EXAMPLES_MAX).map(({ key }) => key),
    ...neighbours,
  }
}

async function neighboursOf(
  access: KeyAccess,
  { prefix, delimiter }: Selection,
): Promise<Pick<DeletePreview, 'folder' | 'others'>> {
  if (prefix.endsWith(delimiter)) return { folder: null, others: [] }
  const folder = prefix + delimiter
  const [inside, beside] = await Promise.all([
    readList(access, { ...FIRST_PAGE, prefix: folder, limit: 1 }),
    readList(access, { ...FIRST_PAGE, prefix, delimiter, limit: EXAMPLES_MAX + 2 }),
  ])
  const others = beside.keys.map(({ key }) => key).filter(key => key !== folder && key !== prefix)
  return { folder: inside.keys.length > 0 ? folder : null, others: others.slice(0, EXAMPLES_MAX) }
}

/** Deletes the keys with the prefix that follow `after`, for a few seconds. */
export async function deleteRound(
  access: KeyAccess,
  range: { readonly prefix: string; readonly after: string },
  traceParent: string | undefined,
): Promise<DeleteRound> {
  const endsAt = performance.now() + ROUND_MS
  const headers = {
    ...timeHeaders(REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS),
    ...(traceParent !== undefined && { traceparent: traceParent }),
  }
  let deleted = 0
  for (let { after } = range; ;) {
    const part = await deletePart(access, `/v1/keys?${queryOf({ ...range, after })}`, headers)
    deleted += part.deleted
    const isOver = deleted >= ROUND_KEYS || performance.now() > endsAt
    if (part.next === null || isOver) return { ...part, deleted }
    after = part.next
  }
}

async function deletePart(
  access: KeyAccess,
  path: string,
  headers: Readonly<Record<string, string>>,
): Promise<DeleteRound> {
  const { bulkConnections: connections, token } = access
  const call = { path, headers, token, connections, timeoutMs: REQUEST_TIMEOUT_MS }
  for (const url of nodesFor(access)) {
    const { value, error } = await callJson(url, { ...call, method: 'DELETE' }, DELETED)
    if (error === null) return { ...value, problem: null, isUnknown: false }
    const isUnknown = error.outcome === 'unknown'
    // Another node is tried only if this one was not reached.
    if (isUnknown || error.status !== null)
      return { deleted: error.deleted ?? 0, next: null, problem: error.detail, isUnknown }
  }
  return { deleted: 0, next: null, problem: 'no shardkv node is responding', isUnknown: false }
}
