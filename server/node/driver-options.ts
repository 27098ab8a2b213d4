// The dependencies that a driver (driver.ts) gets from its process.

import type { Requester } from '../base/backend.ts'
import type { Event, Now, Replica } from '../base/contract.ts'
import type { NodeStatus } from '../base/status.ts'
import type { Transport } from '../network/transport.ts'
import type { Slot } from '../paxos/message.ts'
import type { LogRecord } from '../paxos/record.ts'
import type { Clock } from '../process/clock.ts'
import type { AdmissionPolicy } from './admission/admission.ts'
import type { HostPacer } from './host-pacer.ts'
import type { Turns } from './turns.ts'

/** The part of the write-ahead log's writer that the driver uses. */
export type DriverLog = {
  append(payload: Uint8Array, slot: Slot, tail: Uint8Array | null): number
  /**
   * Writes the appended records. If `isAwaited` is false, no quorum waits for this write, so a
   * large one may be synced in the background.
   */
  flush(isAwaited: boolean): void
  trimBelow(slot: Slot): void
  close(): Promise<void> | void
}

/**
 * The part of the store that the driver uses: flushing and closing. The core does the reads and
 * writes.
 */
export type DriverStore = {
  /** Resolves when everything applied before the call is durable. */
  flush(): Promise<void> | void
  close?(): Promise<void> | void
}

/** Sees each request as it arrives. Returns a listener for its reply, or null. */
export type RequestObserver<Request, Reply> = (
  request: Request,
  requester?: Requester,
) => ((reply: Reply) => void) | null

export type DriverOptions<Request, Reply> = {
  readonly replica: Replica<Request, Reply>
  /** The write-ahead log. Null with `--storage memory`, where every record is durable at once. */
  readonly log: DriverLog | null
  readonly store: DriverStore
  readonly transport: Pick<Transport<Request, Reply>, 'send' | 'flush'>
  readonly clock: Clock
  /** Shared by the replicas of one process; default its own. */
  readonly turns?: Turns
  readonly pacer?: HostPacer
  /** The reply to a request that is rejected because too many are pending. */
  readonly overloaded: Reply
  /** Without a policy, all requests enter the core at once. */
  readonly admission?: AdmissionPolicy<Request, Reply> | undefined
  readonly observe?: RequestObserver<Request, Reply> | undefined
  /** The reply to a request after the replica has stopped. */
  notLeader(leader: number | null): Reply
  /** The process's part of `/v1/status`. */
  readonly node: Pick<NodeStatus, 'kind' | 'cluster' | 'version' | 'commit'>
  /** The last slot applied to the store. Called at most once per step. */
  appliedSlot(): Slot
  /** Encodes a record without its trailing value, which `tailOf` returns. */
  encodeHead(record: LogRecord): Uint8Array
  /** The bytes that follow the record's head in the log, such as a slot's value. */
  tailOf(record: LogRecord): Uint8Array | null
  /** The slot that a record belongs to, 0 for none. */
  slotOf(record: LogRecord): Slot
  onEvents(events: readonly Event[], now: Now): void
  /** Called after the last step, to end the background I/O that the core has asked for. */
  onHalt?(): void
  /** Reports an error after which the replica must stop at once. Called once; no step follows. */
  onFatal(error: unknown): void
}
