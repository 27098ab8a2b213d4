// Requests passed to other replicas and not yet answered. Each ends once: with a reply, at its
// deadline, or when the connection that carried it is gone. Until a request was given to a socket,
// it certainly had no effect; afterwards nobody knows.

import type { Unreachable } from '../base/backend.ts'
import type { Sender } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { PEER_CALLS_MAX } from '../base/limits.ts'
import { DeadlineList, type Timed } from '../client/deadline-list.ts'
import type { PeerLink } from './link.ts'

export const WITHOUT_EFFECT: Unreachable = { type: 'unreachable', isDefinite: true }

/** Whether a call ended before it was given to a socket. */
export function wasNotSent(reply: unknown): boolean {
  return isRecord(reply) && reply.type === 'unreachable' && reply.isDefinite === true
}

/** What carries a call: a connection, or nothing at all when it is for this replica itself. */
type Carrier = PeerLink | 'self'

type PendingCall<Reply> = Timed & {
  readonly resolve: (reply: Reply | Unreachable) => void
  /** The connection that it was given to; null as long as it waits in a queue. */
  carrier: Carrier | null
}

export class PeerCalls<Reply> {
  private readonly pending = new Map<number, PendingCall<Reply>>()
  private readonly deadlines = new DeadlineList()
  private lastId = 0

  /** `start` is given the call's number and sends it; `onTimeout` is told if no reply came. */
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

  /** The same for a request that this very process answers. */
  run<Request>(
    timeoutMs: number,
    request: Request,
    from: Sender,
    onCall: (request: Request, done: (reply: Reply) => void, from: Sender) => void,
  ): Promise<Reply | Unreachable> {
    const start = (id: number) => {
      this.onWritten(id, 'self')
      onCall(request, reply => this.settle(id, 'self', reply), from)
    }
    return this.open(timeoutMs, start, () => {})
  }

  /** Whether anyone still waits for it: what has expired in a queue is not sent any more. */
  isOpen(id: number): boolean {
    return this.pending.has(id)
  }

  onWritten(id: number, carrier: Carrier): void {
    const call = this.pending.get(id)
    if (call !== undefined) call.carrier = carrier
  }

  /** A late or doubled reply, or one from someone who was not asked, finds no call: dropped. */
  settle(id: number, carrier: Carrier, reply: Reply | Unreachable): void {
    if (this.pending.get(id)?.carrier === carrier) this.take(id)?.resolve(reply)
  }

  fail(id: number): void {
    const call = this.take(id)
    call?.resolve({ type: 'unreachable', isDefinite: call.carrier === null })
  }

  onLinkClosed(link: PeerLink): void {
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
    return call
  }
}
