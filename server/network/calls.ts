// Tracks calls: forwarded requests that wait for their reply. Each call ends exactly once: with the
// reply, at its deadline, when its connection closes, or when its peer is found down. A call that
// fails before it is written to a socket had no effect; after that its outcome is unknown.

import { assert } from '../base/assert.ts'
import type { Requester, Unreachable } from '../base/backend.ts'
import type { Sender } from '../base/contract.ts'
import { PEER_CALLS_MAX } from '../base/limits.ts'
import { DeadlineList, type Timed } from '../client/calls/deadline-list.ts'
import type { PeerLink } from './link.ts'

export const WITHOUT_EFFECT: Unreachable = { type: 'unreachable', isDefinite: true }

/** The connection that a call was written to, or `self` for a call to the local replica. */
type Carrier = PeerLink | 'self'

type PendingCall<Reply> = Timed & {
  readonly resolve: (reply: Reply | Unreachable) => void
  /** The connection that carries the call, or null while the call waits in a queue. */
  carrier: Carrier | null
}

export class PeerCalls<Reply> {
  private readonly pending = new Map<number, PendingCall<Reply>>()
  private readonly deadlines = new DeadlineList()
  private lastId = 0

  /**
   * Opens a call. `start` receives the call's id and sends it; `onTimeout` runs if no reply arrives
   * in time.
   */
  open(timeoutMs: number, start: (id: number) => void, onTimeout: () => void) {
    return new Promise<Reply | Unreachable>(resolve => {
      if (this.pending.size >= PEER_CALLS_MAX) {
        resolve(WITHOUT_EFFECT)
        return
      }
      const id = ++this.lastId
      const call: PendingCall<Reply> = {
        deadlineAt: performance.now() + timeoutMs,
        before: null,
        after: null,
        isTimed: false,
        onDeadline: () => {
          onTimeout()
          this.fail(id)
        },
        resolve,
        carrier: null,
      }
      this.pending.set(id, call)
      this.deadlines.add(call)
      start(id)
    })
  }

  /** Opens a call that the local replica serves. */
  run<Request>(
    timeoutMs: number,
    request: Request,
    from: Sender,
    onCall: (
      request: Request,
      done: (reply: Reply) => void,
      from: Sender,
      requester?: Requester,
    ) => void,
    requester?: Requester,
  ): Promise<Reply | Unreachable> {
    const start = (id: number) => {
      this.onWritten(id, 'self')
      onCall(request, reply => this.settle(id, 'self', reply), from, requester)
    }
    return this.open(timeoutMs, start, () => {})
  }

  /** Whether the call is still pending. A call that has expired in a queue is not sent. */
  isOpen(id: number): boolean {
    return this.pending.has(id)
  }

  onWritten(id: number, carrier: Carrier): void {
    const call = this.pending.get(id)
    if (call === undefined) return
    // A second write could execute the request twice.
    assert(call.carrier === null, 'a call is written once', id)
    call.carrier = carrier
    if (carrier !== 'self') carrier.openCalls += 1
  }

  /** Delivers a reply, unless it is late, duplicated or from another connection. */
  settle(id: number, carrier: Carrier, reply: Reply | Unreachable): void {
    if (this.pending.get(id)?.carrier === carrier) this.take(id)?.resolve(reply)
  }

  fail(id: number): void {
    const call = this.take(id)
    call?.resolve({ type: 'unreachable', isDefinite: call.carrier === null })
  }

  failAll(link: PeerLink): void {
    if (link.openCalls === 0) return
    for (const [id, call] of this.pending) if (call.carrier === link) this.fail(id)
  }

  close(): void {
    for (const id of [...this.pending.keys()]) this.fail(id)
    this.deadlines.close()
  }

  private take(id: number): PendingCall<Reply> | undefined {
    const call = this.pending.get(id)
    if (call === undefined) return undefined
    this.pending.delete(id)
    this.deadlines.remove(call)
    if (call.carrier !== null && call.carrier !== 'self') call.carrier.openCalls -= 1
    return call
  }
}
