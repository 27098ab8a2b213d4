// Deletes the rows of a dropped or replaced keyspace, a slice at a time. Its header stays. So do the
// leases that a load has left in the header's count (load.ts), and the newest change of their keys.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { type Budget, WRITE_COST } from './budget.ts'
import { isAttached } from './deletion.ts'
import { type Editor, leaseOf } from './editor.ts'
import { decode } from './form.ts'
import type { Load } from './header.ts'
import { isLive, liveIndexOf } from './history.ts'
import { renew, UNSTARTED } from './leases.ts'
import {
  ATTACHED,
  attached,
  CHANGE,
  historyForm,
  INDEX,
  type IndexRow,
  indexForm,
  LEASE,
  leaseIn,
  positionKey,
  type Rows,
  TOMBSTONES,
} from './rows.ts'
import { SWEEP_COST } from './sweep.ts'

/** `index` is null unless the row is a key's index row. */
type Found = { readonly row: ByteString; readonly index: IndexRow | null; readonly stays: boolean }

export function wipe(editor: Editor, from: ByteString, budget: Budget): void {
  const { rows, header, rules } = editor
  const keeper = rules.loadsKeepLeases && header.leases > 0 ? header.load : null
  const found: Found[] = []
  header.wipeFrom = null
  for (const [row, stored] of rows.range('', { from, to: '' })) {
    if (budget.isSpent) {
      header.wipeFrom = row
      break
    }
    budget.chargePassed(SWEEP_COST, stored.length)
    const index = row.startsWith(INDEX) ? decode(indexForm, stored) : null
    const stays = keeper !== null && belongsToLease(rows, row, stored)
    if (stays && row.startsWith(LEASE)) budget.charge(WRITE_COST)
    found.push({ row, index, stays })
  }
  for (const { row, index, stays } of found) {
    const isLiveKey = index !== null && isLive(rows, row.slice(INDEX.length), index)
    if (keeper !== null && stays) keep(editor, keeper, row, index)
    else if (isLiveKey) rows.removeKey(row.slice(INDEX.length), header.load?.purpose ?? null)
    else rows.delete(row)
  }
}

function belongsToLease(rows: Rows, row: ByteString, stored: Uint8Array): boolean {
  if (row.startsWith(INDEX)) {
    const index = decode(indexForm, stored)
    return index.lease !== 0n && isLive(rows, row.slice(INDEX.length), index)
  }
  if (row.startsWith(ATTACHED)) {
    const lease = leaseIn(row.slice(ATTACHED.length))
    return isAttached(rows, lease, row.slice(attached(lease).length))
  }
  if (!row.startsWith(CHANGE)) return row !== TOMBSTONES
  const change = decode(historyForm, stored)
  const newest = 'keys' in change || change.lease === 0n ? null : liveIndexOf(rows, change.key)
  return newest !== null && row === CHANGE + positionKey(newest.position)
}

function keep(editor: Editor, load: Load, row: ByteString, index: IndexRow | null): void {
  if (index !== null) {
    assert(index.version > 0, 'a deleted key has no lease')
    editor.header.keys += 1
    // A loaded key may have the same revision, and must not take this position.
    load.sub = Math.max(load.sub, index.position.sub + 1)
  } else if (row.startsWith(LEASE)) {
    const lease = leaseIn(row.slice(LEASE.length))
    // A lease that the previous load has just added would pass for one of this load.
    if (leaseOf(editor.rows, lease)?.dueAt === UNSTARTED) renew(editor, lease)
  }
}
