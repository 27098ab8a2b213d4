// A backup as one read of all keys, at the instant that it claims. It joins the history of each single key at that
// instant, and the history of transactions as one read-only transaction.

import type { BackupRecord, Cut } from '../../../ops/procedures/backup/records.ts'
import { checkHistory } from './checker.ts'
import type { Operation } from './history.ts'
import { findAnomaly, type TransactionRecord } from './transactions.ts'

/** `ttlMs` null: the key does not expire. */
export type Contents = ReadonlyMap<
  string,
  { readonly value: string; readonly ttlMs: number | null }
>

/** The two times bound the instant of the cut. */
export type BackupRead = Pick<Operation, 'client' | 'calledAt' | 'returnedAt'> & {
  readonly contents: Contents
}

export type Histories = {
  readonly operations: readonly Operation[]
  readonly transactions: readonly TransactionRecord[]
  /** Their values add up to `sum`, once any exists. */
  readonly accounts: { readonly keys: readonly string[]; readonly sum: number }
}

/** The history of a key with this value records its TTL in place of a value, in units that outlast any run. */
export const LEASE = 'lease'
export const LEASE_UNIT_MS = 3_600_000

/** Replays the records of a backup. */
export class Replay {
  private readonly keys = new Map<string, { shard: number; value: string; dueAt: number }>()

  apply(records: readonly BackupRecord[]): void {
    for (const record of records) {
      if (record.type === 'tokens') continue
      if (record.type === 'rescan') this.forget(record.shard)
      else if (record.type === 'delete') this.keys.delete(record.key)
      else
        this.keys.set(record.key, {
          ...record,
          value: Buffer.from(record.value).toString('latin1'),
        })
    }
  }

  private forget(rescanned: number): void {
    for (const [key, { shard }] of this.keys) if (shard === rescanned) this.keys.delete(key)
  }

  contentsAt({ times }: Cut): Contents {
    const entries = [...this.keys].map(([key, { shard, value, dueAt }]) => {
      return [key, { value, ttlMs: dueAt === 0 ? null : dueAt - times[shard]! }] as const
    })
    return new Map(entries)
  }
}

/** Null if all backups fit the histories. */
export function findBackupAnomaly(
  backups: readonly BackupRead[],
  histories: Histories,
): string | null {
  const { operations, transactions, accounts } = histories
  for (const { client, calledAt, contents } of backups) {
    const amounts = accounts.keys.flatMap(key => contents.get(key)?.value ?? []).map(Number)
    const sum = amounts.reduce((total, amount) => total + amount, 0)
    if (amounts.length > 0 && sum !== accounts.sum) {
      return `${client} at ${calledAt} has accounts of ${sum}, not ${accounts.sum}`
    }
  }
  const keys = [...new Set(operations.map(({ key }) => key))]
  const gets = backups.flatMap(backup => keys.map(key => asGet(backup, key)))
  const verdict = checkHistory([...operations, ...gets])
  if (verdict.type !== 'linearizable') return `${verdict.key} is ${verdict.type}: ${verdict.detail}`
  return findAnomaly(withBackups(transactions, backups)) ?? findOverwritten(transactions, backups)
}

function asGet({ contents, ...call }: BackupRead, key: string): Operation {
  const get = { ...call, key, action: { op: 'get' } } as const
  const found = contents.get(key)
  if (found === undefined) return { ...get, outcome: { type: 'noSuchKey' } }
  const units = Math.round((found.ttlMs ?? 0) / LEASE_UNIT_MS)
  const value = found.value === LEASE ? String(units) : found.value
  return { ...get, outcome: { type: 'ok', value, version: 0 } }
}

/**
 * A backup has no versions, so it takes them from clients that saw the same value. A value that no client saw stands
 * for a key of its own, which still orders the backup after its writer.
 */
function withBackups(
  transactions: readonly TransactionRecord[],
  backups: readonly BackupRead[],
): readonly TransactionRecord[] {
  const versions = new Map<string, number>()
  const keys = new Set<string>()
  for (const { key, value, version } of transactions.flatMap(one => [
    ...one.reads,
    ...one.writes,
  ])) {
    keys.add(key)
    if (version !== null) versions.set(`${key}=${value}`, version)
  }
  const writers = transactions.map(one => {
    const aliases = one.writes.map(({ key, value }) => ({
      key: `${key}=${value}`,
      value,
      version: null,
    }))
    return { ...one, writes: [...one.writes, ...aliases] }
  })
  const readers = backups.map(({ contents, ...call }): TransactionRecord => {
    const reads = [...keys].map(key => {
      const value = contents.get(key)?.value ?? null
      const version = value === null ? 0 : versions.get(`${key}=${value}`)
      return version === undefined
        ? { key: `${key}=${value}`, value, version: 1 }
        : { key, value, version }
    })
    return { ...call, outcome: 'done', reads, writes: [] }
  })
  return [...writers, ...readers]
}

/** Needs no versions: a write that began after the value's has returned before the backup, or is partly in it. */
function findOverwritten(
  transactions: readonly TransactionRecord[],
  backups: readonly BackupRead[],
): string | null {
  const done = transactions.filter(({ outcome }) => outcome === 'done')
  const writes = done.flatMap(one => one.writes.map(write => ({ ...one, ...write })))
  const writtenAt = new Map(writes.map(one => [`${one.key}=${one.value}`, one.returnedAt]))
  for (const { client, calledAt, contents } of backups) {
    const missed = writes.find(({ key, ...write }) => {
      const at = writtenAt.get(`${key}=${contents.get(key)?.value}`)
      if (at === undefined || at >= write.calledAt) return false
      return (
        write.returnedAt < calledAt ||
        write.writes.some(one => contents.get(one.key)?.value === one.value)
      )
    })
    if (missed !== undefined) return `${client} at ${calledAt} misses ${missed.key}=${missed.value}`
  }
  return null
}
