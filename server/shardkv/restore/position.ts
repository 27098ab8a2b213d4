// How far a group has loaded the latest restore. It is stored in the same transaction as the keys.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { RESTORE_KEY } from '../layout.ts'

export class RestorePosition {
  /** The configuration that began the restore, which identifies it. */
  private since = 0
  private position = 0

  load(store: StoreReader): void {
    const stored = store.get(RESTORE_KEY)
    const reader = stored === undefined ? null : new ByteReader(stored)
    this.since = reader?.uint() ?? 0
    this.position = reader?.uint() ?? 0
  }

  /** The position in the restore that began in configuration `since`; 0 if none of it is loaded. */
  of(since: number): number {
    return since === this.since ? this.position : 0
  }

  set(since: number, position: number, transaction: StoreTransaction): void {
    this.since = since
    this.position = position
    transaction.put(RESTORE_KEY, new ByteWriter().uint(since).uint(position).done())
  }
}
