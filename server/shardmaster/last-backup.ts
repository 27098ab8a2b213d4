// When the cluster was last backed up, as reported by whoever made the backup. It is replicated, so the alert on its
// age survives restarts and elections.

import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'

export type LastBackup = {
  /** When it was reported, ms since 1970 by the shardmasters' clock. */
  readonly at: number
  /** The age at which the next one is overdue; 0: never. */
  readonly alertAfterMs: number
}

const KEY = 'backup'

export function readLastBackup(store: StoreReader): LastBackup | null {
  const stored = store.get(KEY)
  if (stored === undefined) return null
  const reader = new ByteReader(stored)
  return { at: reader.uint(), alertAfterMs: reader.uint() }
}

export function writeLastBackup(transaction: StoreTransaction, last: LastBackup): void {
  transaction.put(KEY, new ByteWriter().uint(last.at).uint(last.alertAfterMs).done())
}
