// A replicated running checksum of the outcomes of all writes of a group. Replicas compare it
// (../part.ts). It reveals a replica that applied a write differently, through a bug or faulty
// memory, long before all data has been compared.

import { ByteReader, ByteWriter, fnv1a, fnv1aBytes } from '../../base/bytes.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { OUTCOMES_KEY } from '../layout.ts'
import type { RefusedReply, RunReply } from '../wire/reply.ts'

export class OutcomeChecksum {
  private checksum = 0
  private isWritten = true

  load(store: StoreReader): void {
    const stored = store.get(OUTCOMES_KEY)
    this.checksum = stored === undefined ? 0 : new ByteReader(stored).uint()
    this.isWritten = true
  }

  get value(): number {
    return this.checksum
  }

  /** Folds in the outcome of the next write. */
  add(reply: RunReply | RefusedReply): void {
    const isDone = reply.type === 'ok'
    const outcome = isDone ? fnv1aBytes(reply.value, reply.version) : fnv1a(reply.type)
    this.checksum = Math.imul(this.checksum ^ outcome, 0x01000193) >>> 0
    this.isWritten = false
  }

  write(transaction: StoreTransaction): void {
    if (this.isWritten) return
    transaction.put(OUTCOMES_KEY, new ByteWriter(8).uint(this.checksum).done())
    this.isWritten = true
  }
}
