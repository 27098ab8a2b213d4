// The leases of a keyspace. A lease ends by the shard's clock (kv/group-time.ts), which never runs
// faster than real time, and only when a logged command finds it due.
//
// That clock also counts time in which no client could renew. So a leader states when the last
// outage ended (handoff/grace-periods.ts), and a lease that falls due within its grace from then is
// extended instead.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { type Budget, SCAN_COST, sliceBudget, WRITE_COST } from './budget.ts'
import { deleteSlice, isAttached } from './deletion.ts'
import { type Editor, leaseOf, type View } from './editor.ts'
import { failed } from './header.ts'
import type { Result } from './results.ts'
import {
  attached,
  EVERYTHING,
  LEASE,
  type LeaseRow,
  leaseForm,
  leaseIn,
  leaseKey,
  TIMER,
  timerIn,
  timerRow,
} from './rows.ts'

const SECOND_MS = 1_000
/** The expiry of a loaded lease, whose TTL begins once the keyspace serves. */
export const UNSTARTED = 0

export function grant(editor: Editor, lease: bigint, seconds: number): Result {
  if (leaseOf(editor.rows, lease) !== null) return failed(editor.header, 'leaseExists')
  editor.setLease(lease, null, restarted(editor, seconds))
  return leaseResult(editor, seconds)
}

export function renew(editor: Editor, lease: bigint): Result {
  const before = leaseOf(editor.rows, lease)
  if (before === null || editor.header.deletion?.lease === lease) return leaseResult(editor, 0)
  const after = restarted(editor, before.seconds)
  const extendsLease = after.floor > before.floor || after.dueAt > before.dueAt
  if (extendsLease) editor.setLease(lease, before, after)
  return leaseResult(editor, before.seconds)
}

export function revoke(editor: Editor, lease: bigint, total: Budget): Result {
  const { header } = editor
  if (leaseOf(editor.rows, lease) === null) return failed(header, 'leaseNotFound')
  const budget = sliceBudget(editor.rules)
  end(editor, lease, budget)
  total.charge(budget.spent)
  const isDeleting = header.deletion !== null
  return { type: 'done', revision: header.revision, isDeleting, outcome: null }
}

function end(editor: Editor, lease: bigint, budget: Budget): void {
  editor.header.deletion = { ...EVERYTHING, lease, sub: 0 }
  deleteSlice(editor, budget)
}

/** Ends or extends the leases that are due. `servedSince` is in ms of the shard's clock. */
export function expireLeases(editor: Editor, servedSince: number, budget: Budget): void {
  const { rows, header, time, rules } = editor
  assert(header.load === null, 'no lease expires during a load')
  const due: ByteString[] = []
  for (const [key] of rows.range(TIMER, EVERYTHING)) {
    const timer = timerIn(key)
    if (timer.floor === header.floor && timer.dueAt > time) break
    if (due.push(key) * 4 * (1 + WRITE_COST) >= rules.keyspaceWork) break
  }
  for (const key of due) {
    const { lease } = timerIn(key)
    if (budget.isSpent || header.deletion !== null) return
    budget.charge(1 + WRITE_COST)
    const before = leaseOf(rows, lease)
    // A shard that was reopened after an interrupted restore may have only some of its rows.
    if (before === null || timerRow(lease, before) !== TIMER + key) {
      rows.delete(TIMER + key)
      continue
    }
    const dueAt = expiryOf(editor, before, servedSince)
    if (dueAt > time || before.floor !== header.floor)
      editor.setLease(lease, before, { ...before, floor: header.floor, dueAt })
    else {
      assert(before.floor === header.floor && before.dueAt <= time, 'no lease ends early')
      end(editor, lease, budget)
    }
  }
}

/** When the first timer needs a command, in ms of the shard's clock. */
export function firstTimerAt({ rows, header }: Pick<View, 'rows' | 'header'>): number {
  if (header.leases === 0) return Number.POSITIVE_INFINITY
  for (const [key] of rows.range(TIMER, EVERYTHING)) {
    const { floor, dueAt } = timerIn(key)
    return floor === header.floor ? dueAt : Number.NEGATIVE_INFINITY
  }
  return Number.POSITIVE_INFINITY
}

export function readLease(
  view: View,
  { lease, keysFrom }: { readonly lease: bigint; readonly keysFrom: ByteString | null },
  servedSince: number,
  budget: Budget,
): Result {
  const row = leaseOf(view.rows, lease)
  if (row === null) return leaseResult(view, 0)
  const remainingMs = Math.max(0, expiryOf(view, row, servedSince) - view.time)
  const page = keysFrom === null ? {} : keysOf(view, lease, keysFrom, budget)
  return { ...leaseResult(view, row.seconds), remainingMs, ...page }
}

export function listLeases({ rows, header }: View, from: bigint | null, budget: Budget): Result {
  const leases: bigint[] = []
  const dueAt: number[] = []
  const page = { type: 'leases', revision: header.revision, leases, dueAt } as const
  const span = { from: from === null ? '' : leaseKey(from), to: '' }
  for (const row = rows.cursor(LEASE, span); row.next();) {
    if (budget.isSpent) return { ...page, next: leaseIn(row.name) }
    budget.charge(2 * SCAN_COST)
    leases.push(leaseIn(row.name))
    dueAt.push(row.read(leaseForm).dueAt)
  }
  return { ...page, next: null }
}

function keysOf(
  { rows }: View,
  lease: bigint,
  from: ByteString,
  budget: Budget,
): { readonly keys: readonly ByteString[]; readonly next: ByteString | null } {
  const keys: ByteString[] = []
  for (const row = rows.cursor(attached(lease), { from, to: '' }); row.next();) {
    if (budget.isSpent) return { keys, next: row.name }
    budget.charge(2 * SCAN_COST, row.nameLength)
    if (isAttached(rows, lease, row.name)) keys.push(row.name)
    else budget.charge(1)
  }
  return { keys, next: null }
}

/** A lease from before a restore or a recovery starts anew: its renewals may have been lost. */
function expiryOf(view: View, lease: LeaseRow, servedSince: number): number {
  if (lease.floor !== view.header.floor) return restarted(view, lease.seconds).dueAt
  if (lease.dueAt === UNSTARTED) return restarted(view, lease.seconds).dueAt
  return Math.max(lease.dueAt, servedSince + graceMs(lease, view.rules))
}

function graceMs({ seconds }: LeaseRow, { leaseGraceMs }: Rules): number {
  return Math.min(seconds * SECOND_MS, leaseGraceMs)
}

function restarted({ header, time }: View, seconds: number): LeaseRow {
  return { seconds, floor: header.floor, dueAt: time + seconds * SECOND_MS }
}

function leaseResult({ header }: View, seconds: number): Extract<Result, { type: 'lease' }> {
  const remainingMs = seconds * SECOND_MS
  return { type: 'lease', revision: header.revision, seconds, remainingMs, keys: [], next: null }
}
