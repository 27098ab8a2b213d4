// Admission (node/admission/) for the calls to one other replica. A request that was sent can no
// longer be refused, and its refusal by the leader costs two nodes as much as serving it. So only a
// window of calls is in flight, and the excess waits here or is refused unsent.

import type { Requester } from '../../base/backend.ts'
import { Admission, type AdmissionPolicy } from '../../node/admission/admission.ts'

/** `gone`: the replica is down or deposed. `expired`: the request's deadline came first. */
export type Ending = 'replied' | 'gone' | 'expired'

export type PeerCall<Request, Reply> = {
  readonly request: Request
  /** Sends the call. `onEnd` must be called exactly once. */
  send(onEnd: (ending: Ending) => void): void
  /** Ends the call unsent: with a refusal, or with null if the replica is silent or gone. */
  drop(refusal: Reply | null): void
}

export class PeerQueue<Request, Reply> {
  private readonly admission: Admission<PeerCall<Request, Reply>, Reply | null>
  /** The calls that have ended since the last step. */
  private ended = { reads: 0, writes: 0 }
  private inFlight = 0
  private readonly nowMs: () => number
  /** Since the queue was last idle. Until then the replica may be down rather than overloaded. */
  private hasReplied = false
  /** In µs. */
  private stepEndedAt = 0
  private isScheduled = false
  private timer: NodeJS.Timeout | undefined

  constructor(policy: AdmissionPolicy<Request, Reply>, nowMs: () => number) {
    this.nowMs = nowMs
    this.admission = new Admission<PeerCall<Request, Reply>, Reply | null>({
      policy: {
        full: policy.full,
        refusal: afterMs => (this.hasReplied ? policy.refusal(afterMs) : null),
        kindOf: ({ request }) => policy.kindOf(request),
        costOf: ({ request }) => policy.costOf(request),
        keysOf: ({ request }) => policy.keysOf(request),
        isRenewal: ({ request }) => policy.isRenewal?.(request) ?? false,
      },
      start: call => this.send(call, policy.kindOf(call.request) === 'read' ? 'reads' : 'writes'),
      nowMicros: () => 1000 * nowMs(),
    })
  }

  /** Sends or drops the call of a read or a write, now or later. */
  submit(call: PeerCall<Request, Reply>, requester: Requester): void {
    // A lone call cannot overload its replica, so it skips the window and its two steps.
    if (this.inFlight === 0 && this.admission.queued === 0) {
      this.hasReplied = false
      return this.send(call, null)
    }
    this.admission.submit(call, call.drop, requester)
    this.schedule()
  }

  /** `kind` names the window that has admitted the call, if any. */
  private send(call: PeerCall<Request, Reply>, kind: 'reads' | 'writes' | null): void {
    this.inFlight += 1
    call.send(ending => {
      this.inFlight -= 1
      if (ending !== 'expired') this.hasReplied = ending === 'replied'
      // The calls that wait need not discover a dead replica window by window.
      if (ending === 'gone') this.admission.rejectAll(null)
      if (kind === null) return
      this.ended[kind] += 1
      this.schedule()
    })
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    setImmediate(() => this.step())
  }

  private step(): void {
    const { admission, nowMs } = this
    this.isScheduled = false
    clearTimeout(this.timer)
    const now = 1000 * nowMs()
    // The work of a forwarding node, HTTP and voting, lies between these steps.
    admission.beforeStep(now, now - this.stepEndedAt)
    this.stepEndedAt = 1000 * nowMs()
    admission.afterReplies(now, this.ended)
    this.ended = { reads: 0, writes: 0 }
    const waitMs = (admission.wakeAt - now) / 1000
    if (waitMs <= 0) this.schedule()
    else if (Number.isFinite(waitMs)) this.timer = setTimeout(() => this.schedule(), waitMs)
  }
}
