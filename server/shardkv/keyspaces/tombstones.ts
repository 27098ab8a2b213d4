// A large delete leaves its keys' index rows as they are, and adds one range tombstone. An index row
// stands for a deleted key if a later tombstone covers it. The sweep removes such rows, and then the
// tombstone, so a deleted key is written once and not twice.
//
// Every read of an index row consults the tombstones, so a keyspace has few. The more it has, the
// larger a delete must be to get one. Other deletes rewrite their index rows.

import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { sliceBudget, WRITE_COST } from './budget.ts'
import { boundForm, isInSpan, type Position, positionForm, type Span } from './calls.ts'
import * as form from './form.ts'

/** Covers the keys of the span that were written before it. It grows with each slice of its delete. */
export type Tombstone = Span & {
  /** Unless this is 0, it covers only the keys that are attached to this lease. */
  readonly lease: bigint
  /** That of its first deletion. The others follow in the order of their keys. */
  readonly position: Position
  /** The `sub` after its last deletion. */
  readonly end: number
}

type Indexed = { readonly position: Position; readonly version: number; readonly lease: bigint }

/** Oldest first. */
export const tombstonesForm = form.list(
  form.struct<Tombstone>({
    from: boundForm,
    to: boundForm,
    lease: form.int64,
    position: positionForm,
    end: form.uint,
  }),
)

/** The room for a keyspace's tombstones, and what each takes beside its bounds. */
const ROOM_BYTES = 8 * 1024
const TOMBSTONE_BYTES = 64
/** The share of a full slice that a delete must reach for the first tombstone: 60 keys. */
const SHARE_MIN = 0.1

/** Whether a delete whose slice has this many keys gets a tombstone. */
export function getsTombstone(keys: number, others: readonly Tombstone[], rules: Rules): boolean {
  const bytes = others.reduce(
    (sum, { from, to }) => sum + TOMBSTONE_BYTES + from.length + to.length,
    0,
  )
  const sliceKeys = sliceBudget(rules).left / (1 + WRITE_COST)
  const share = Math.max(SHARE_MIN, bytes / ROOM_BYTES)
  return rules.hasTombstones && share < 1 && keys >= share * sliceKeys
}

/** The position of the tombstone that has deleted the key; null if the index row is current. */
export function deletionOf(
  tombstones: readonly Tombstone[],
  key: ByteString,
  index: Indexed,
): Position | null {
  if (index.version === 0) return null
  for (const tombstone of tombstones) {
    const { position } = tombstone
    if (isBefore(index.position, position) && covers(tombstone, key, index.lease)) return position
  }
  return null
}

/** Whether the tombstone would delete an earlier key that has this lease. */
export function covers(tombstone: Tombstone, key: ByteString, lease: bigint): boolean {
  return (tombstone.lease === 0n || tombstone.lease === lease) && isInSpan(key, tombstone)
}

function isBefore(one: Position, other: Position): boolean {
  return one.revision < other.revision || (one.revision === other.revision && one.sub < other.sub)
}
