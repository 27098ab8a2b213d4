// Keeps a restricted token from the leases of keys that it may not write. Revoking such a lease would
// delete those keys, and attaching a key to it would keep their owner from revoking it. As in etcd the
// check is part of the write, so no key can be attached in between.

import { type Budget, sliceBudget } from './budget.ts'
import { type Call, isInSpan, type Op, type Span, type Txn } from './calls.ts'
import { isAttached } from './deletion.ts'
import type { View } from './editor.ts'
import type { Failure } from './results.ts'
import { attached, type Rows } from './rows.ts'

const SEEK_COST = 4

/** The call with the spans that its leases must have no key in, if it names a lease. */
export function guarded(call: Call, unwritable: readonly Span[]): Call {
  if (call.type !== 'revoke' && (call.type !== 'txn' || leasesOf(call).size === 0)) return call
  return { ...call, unwritable }
}

/** Why the call must not run; null if it may. */
export function guardFailure({ rows, rules }: View, call: Call, total: Budget): Failure | null {
  if ((call.type !== 'txn' && call.type !== 'revoke') || call.unwritable === undefined) return null
  const budget = sliceBudget(rules)
  let failure: Failure | null = null
  for (const lease of call.type === 'txn' ? leasesOf(call) : [call.lease])
    failure ??= failureIn(rows, lease, call.unwritable, budget)
  total.charge(budget.spent)
  return failure
}

/**
 * The spans are sorted, so a seek that finds a later key rules out all spans before that. A key under
 * a tombstone keeps its row until the next compaction, so a search may pass many.
 */
function failureIn(
  rows: Rows,
  lease: bigint,
  spans: readonly Span[],
  budget: Budget,
): Failure | null {
  let next = ''
  for (const span of spans) {
    if (span.to !== '' && span.to <= next) continue
    if (budget.isSpent) return 'tooMuchWork'
    budget.charge(SEEK_COST)
    for (
      const row = rows.cursor(attached(lease), { from: span.from, to: '' });
      ;
      budget.charge(1)
    ) {
      if (!row.next()) return null
      next = row.name
      if (!isInSpan(next, span)) break
      if (isAttached(rows, lease, next)) return 'denied'
      if (budget.isSpent) return 'tooMuchWork'
    }
  }
  return null
}

/** The leases that the transaction's puts name, in all its branches. */
function leasesOf({ success, failure }: Txn, leases = new Set<bigint>()): ReadonlySet<bigint> {
  const add = (op: Op): void => {
    if (op.type === 'txn') leasesOf(op, leases)
    else if (op.type === 'put' && op.lease) leases.add(op.lease)
  }
  success.forEach(add)
  failure.forEach(add)
  return leases
}
