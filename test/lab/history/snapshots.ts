// A snapshot as one read of its whole range. Every key of the histories that it covers and does
// not return counts as read absent, also a key that was first written much later. The snapshot
// joins the history of transactions as one read-only transaction, and that of each single key as a
// get.
//
// Keys that are deleted or expire are checked only one by one. test/server/shardkv/snapshot/ tests
// their order across keys.

import type { Operation } from './history.ts'
import type { TransactionRecord } from './transactions.ts'

export type SnapshotRecord = Pick<TransactionRecord, 'client' | 'calledAt' | 'returnedAt'> & {
  readonly covers: (key: string) => boolean
  readonly found: TransactionRecord['reads']
}

/** The transactions, and one more for each snapshot. */
export function withSnapshots(
  transactions: readonly TransactionRecord[],
  snapshots: readonly SnapshotRecord[],
): readonly TransactionRecord[] {
  const keys = keysOf(transactions.flatMap(({ reads, writes }) => [...reads, ...writes]))
  const readers = snapshots.map((snapshot): TransactionRecord => {
    const { client, calledAt, returnedAt } = snapshot
    const reads = readsOf(snapshot, keys)
    return { client, calledAt, returnedAt, outcome: 'done', reads, writes: [] }
  })
  return [...transactions, ...readers]
}

/** The operations on single keys, and a get for each of these keys in each snapshot. */
export function withSnapshotGets(
  operations: readonly Operation[],
  snapshots: readonly SnapshotRecord[],
  keys: readonly string[] = keysOf(operations),
): readonly Operation[] {
  const gets = snapshots.flatMap(snapshot => {
    const { client, calledAt, returnedAt } = snapshot
    return readsOf(snapshot, keys).map(({ key, value, version }): Operation => {
      const outcome: Operation['outcome'] =
        value === null ? { type: 'noSuchKey' } : { type: 'ok', value, version }
      return { client, calledAt, returnedAt, key, action: { op: 'get' }, outcome }
    })
  })
  return [...operations, ...gets]
}

/**
 * Finds a snapshot that is wrong by itself: it has a key twice or out of range, or covers all
 * accounts without their sum.
 */
export function findMalformedSnapshot(
  snapshots: readonly SnapshotRecord[],
  accounts: { readonly keys: readonly string[]; readonly sum: number },
): string | null {
  for (const { client, calledAt, returnedAt, covers, found } of snapshots) {
    const name = `${client} [${calledAt}, ${returnedAt}]`
    if (keysOf(found).filter(covers).length < found.length) {
      return `${name} has a key twice, or out of range`
    }
    const balances = found.filter(({ key }) => accounts.keys.includes(key))
    const sum = balances.reduce((total, { value }) => total + Number(value), 0)
    if (balances.length > 0 && accounts.keys.every(covers) && sum !== accounts.sum) {
      return `${name} has accounts of ${sum}, not ${accounts.sum}`
    }
  }
  return null
}

function readsOf({ covers, found }: SnapshotRecord, keys: readonly string[]) {
  const entries = new Map(found.map(entry => [entry.key, entry]))
  return keys.filter(covers).map(key => entries.get(key) ?? { key, version: 0, value: null })
}

function keysOf(uses: readonly { readonly key: string }[]): readonly string[] {
  return [...new Set(uses.map(({ key }) => key))]
}
