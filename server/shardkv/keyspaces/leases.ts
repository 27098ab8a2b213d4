// The leases of a keyspace. A lease ends by the shard's clock (kv/group-time.ts), which never runs
// faster than real time, and only when a logged command finds it due.
//
// That clock also counts time in which no client could renew. So a leader states when the last
// outage ended (handoff/grace-periods.ts), and a lease that falls due within its grace from then is
// extended instead.
//
// That grace also covers the renewals that an earlier leader did not log (renewals.ts). If a TTL is
// longer than the grace, they reach at most one grace beyond the logged expiry, which is extended so.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import type { Rules } from '../../base/rules.ts'
import { type Budget, SCAN_COST, sliceBudget, WRITE_COST } from './budget.ts'
import { deleteSlice, isAttached } from './deletion.ts'
import { type Editor, leaseOf, type View } from './editor.ts'
import { failed } from './header.ts'
import type { Renewal } from './renewals.ts'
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
  extend(editor, { lease, at: editor.time }, before)
  return leaseResult(editor, before.seconds)
}

/** A lease that was granted anew since its renewal ends later already. */
export function logRenewals(editor: Editor, renewals: readonly Renewal[], budget: Budget): void {
  assert(editor.rules.defersRenewals, 'renewals are deferred only from cluster version 7 on')
  for (const renewal of renewals) {
    const before = leaseOf(editor.rows, renewal.lease)
    if (before?.floor === editor.header.floor && before.dueAt !== UNSTARTED)
      extend(editor, renewal, before)
  }
  budget.charge(renewals.length * (1 + WRITE_COST))
}

function extend(editor: Editor, { lease, at }: Renewal, before: LeaseRow): void {
  const { header, rules } = editor
  const mayDefer = (rules.defersRenewals && isLong(before, rules)) || undefined
  const after = { ...restarted({ header, time: at }, before.seconds), mayDefer }
  const extendsLease = after.floor > before.floor || after.dueAt > before.dueAt
  if (extendsLease) editor.setLease(lease, before, after)
}

/** Whether the lease would keep a renewal that is not logged, also after an election. */
export function mayDefer(view: View, lease: bigint, row = leaseOf(view.rows, lease)): boolean {
  const { header, rules, time, renewals } = view
  if (row === null || renewals === undefined || renewals.isFull) return false
  if (!header.exists || header.load !== null || header.deletion?.lease === lease) return false
  // A command that ends the lease may be on its way.
  if (row.floor !== header.floor || row.dueAt <= time) return false
  if (!isLong(row, rules)) return true
  return row.mayDefer === true && time + row.seconds * SECOND_MS <= row.dueAt + rules.leaseGraceMs
}

/** Runs on the leader, as a read. After `again` the renewal is logged. */
export function deferRenewal(view: View, lease: bigint): Result {
  const row = leaseOf(view.rows, lease)
  if (row === null || !mayDefer(view, lease, row)) return { type: 'again' }
  view.renewals?.add({ lease, at: view.time })
  return leaseResult(view, row.seconds)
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
      editor.setLease(lease, before, { seconds: before.seconds, floor: header.floor, dueAt })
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
  const dueAt = Math.max(expiryOf(view, row, servedSince), deferredExpiry(view, lease, row))
  const remainingMs = Math.max(0, dueAt - view.time)
  const page = keysFrom === null ? {} : keysOf(view, lease, keysFrom, budget)
  return { ...leaseResult(view, row.seconds), remainingMs, ...page }
}

export function listLeases(
  view: View,
  { from, hasSeconds }: { readonly from: bigint | null; readonly hasSeconds?: boolean | undefined },
  budget: Budget,
): Result {
  const { rows, header } = view
  const leases: bigint[] = []
  const dueAt: number[] = []
  const seconds: number[] = []
  const page = {
    type: 'leases',
    revision: header.revision,
    leases,
    dueAt,
    ...(hasSeconds && { seconds }),
  } as const
  const span = { from: from === null ? '' : leaseKey(from), to: '' }
  for (const row = rows.cursor(LEASE, span); row.next();) {
    if (budget.isSpent) return { ...page, next: leaseIn(row.name) }
    budget.charge(2 * SCAN_COST)
    const lease = leaseIn(row.name)
    const logged = row.read(leaseForm)
    leases.push(lease)
    seconds.push(logged.seconds)
    dueAt.push(Math.max(logged.dueAt, deferredExpiry(view, lease, logged)))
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
  const grace = graceMs(lease, view.rules)
  const lost = lease.mayDefer ? servedSince + lease.seconds * SECOND_MS : 0
  return Math.max(lease.dueAt, servedSince + grace, Math.min(lost, lease.dueAt + grace))
}

/** 0 if the log has the lease's last renewal. */
function deferredExpiry({ renewals }: View, lease: bigint, { seconds }: LeaseRow): number {
  const at = renewals?.timeOf(lease)
  return at === undefined ? 0 : at + seconds * SECOND_MS
}

function isLong({ seconds }: LeaseRow, { leaseGraceMs }: Rules): boolean {
  return seconds * SECOND_MS > leaseGraceMs
}

function graceMs({ seconds }: LeaseRow, { leaseGraceMs }: Rules): number {
  return Math.min(seconds * SECOND_MS, leaseGraceMs)
}

function restarted({ header, time }: Pick<View, 'header' | 'time'>, seconds: number): LeaseRow {
  return { seconds, floor: header.floor, dueAt: time + seconds * SECOND_MS }
}

function leaseResult({ header }: View, seconds: number): Extract<Result, { type: 'lease' }> {
  const remainingMs = seconds * SECOND_MS
  return { type: 'lease', revision: header.revision, seconds, remainingMs, keys: [], next: null }
}
