// What a host (host.ts) needs of the rest of its process.

import type { NodeStatus } from '../base/backend.ts'
import type { Event, Now, Replica } from '../base/contract.ts'
import type { Transport } from '../network/transport.ts'
import type { Slot } from '../paxos/message.ts'
import type { LogRecord } from '../paxos/record.ts'
import type { Clock } from './clock.ts'

/** The write-ahead log, as far as the host uses it (log-writer.ts). */
export type HostLog = {
  append(payload: Uint8Array, slot: Slot, tail: Uint8Array | null): number
  /** `isAwaited` false: others are ahead, and large records may become durable beside other work. */
  flush(isAwaited: boolean): void
  trimBelow(slot: Slot): void
  close(): Promise<void> | void
}

/** The store's durability; the core itself reads and writes it. */
export type HostStore = {
  /** Ends when all that was applied before the call is durable. */
  flush(): Promise<void> | void
  close?(): Promise<void> | void
}

export type HostOptions<Request, Reply> = {
  readonly replica: Replica<Request, Reply>
  /** Null: nothing is kept (`--storage memory`), and everything counts as durable. */
  readonly log: HostLog | null
  readonly store: HostStore
  readonly transport: Pick<Transport<Request, Reply>, 'send' | 'flush'>
  readonly clock: Clock
  /** What a request is told that is not even shown to the core: too many wait, … */
  readonly overloaded: Reply
  /** … or the replica has stopped. */
  notLeader(leader: number | null): Reply
  /** The process's part of `/v1/status`. */
  readonly node: Pick<NodeStatus, 'kind' | 'cluster' | 'version' | 'commit'>
  /** The last slot in the store. Asked once a step at most. */
  appliedSlot(): Slot
  encodeHead(record: LogRecord): Uint8Array
  /** What stands behind the head in the log. */
  tailOf(record: LogRecord): Uint8Array | null
  /** The slot that a record belongs to, 0 for none. */
  slotOf(record: LogRecord): Slot
  onEvents(events: readonly Event[], now: Now): void
  /** The process must stop at once. Called once; no step of the core follows. */
  onFatal(error: unknown): void
}
