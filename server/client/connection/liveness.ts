// Decides whether a silent request is given up before its deadline. Silence alone proves nothing,
// and a resend would add to the load of a slow node. Only two things count as evidence:
//
// 1. The node misses a probe while another node answers one. If all are slow, or the client's own
//    network is, nobody is blamed.
// 2. A copy of the request, sent on another connection, is answered first. The first connection is
//    then dead: a load balancer has given it to a frozen machine, or a NAT has forgotten it. Where
//    any node serves any request, the copy goes to another. That also finds a node of an earlier
//    release which is cut off from its peers, and holds requests until their deadline.

import type { Exchange } from './connections.ts'
import { type FailureMonitor, PROBE_MS_MIN } from './failure-monitor.ts'

/** How many other nodes are probed at a time. */
const WITNESSES_MAX = 2

/** What a caller that would retry the request elsewhere has to supply. */
export type Evidence = {
  /** The other addresses that could serve the request. Null if there never is another. */
  readonly others: (() => readonly string[]) | null
  /**
   * A request that does the work of this one, or a part of it, and is safe to run twice. Null if none
   * is to be sent. Its response is dropped, so a write that it carries counts as `unknown`.
   */
  readonly copy?: () => Exchange | null
  /** Another address that would serve the copy itself. By default it goes to the same one. */
  readonly copyTo?: (() => string | undefined) | undefined
  /** The most extra time that the node gets for the request bodies that are in transit to it. */
  readonly transitMsMax?: number
}

/** The request and its connections, as they are judged here. Times are in ms of `performance.now()`. */
export type Subject = {
  readonly monitor: FailureMonitor
  /** When the request last made progress, and whether the node may have all of it. */
  readonly request: { readonly progressAt: number; readonly isSent: boolean }
  /** When a TLS handshake with the node last ended, or it was heard in another way that `monitor` misses. */
  handshakeAt(): number
  /** The time that the bodies in transit would take on the slowest link. */
  transitMs(): number
  /** Resolves to whether the node has responded to a probe. */
  probe(): Promise<boolean>
  /** The same for another node, whose probe must have no head start on one sent at `since`. */
  probeOther(other: string, since: number): Promise<boolean>
  /** Resolves to whether the node has served the copy. */
  send(copy: Exchange, other: string | undefined): Promise<boolean>
  /** Dials again beside the handshake that the request waits for. */
  redial(): void
  /** The node has responded to something else while this request waits. */
  onAlive(): void
  onSilent(): void
  /** Gives up all requests to the node that have been silent since this time, or longer. */
  onOvertaken(since: number, isSameNode: boolean): void
}

export class Liveness {
  private readonly evidence: Evidence
  private readonly subject: Subject
  /** When the node's current silence began, and when it was probed in that silence. */
  private silentSince = 0
  private probedAt: number | null = null
  /** The probes and rounds of witnesses so far. Each makes the next wait twice as long. */
  private probes = 0
  private rounds = 0
  private witnessesTurn = 0

  constructor(evidence: Evidence, subject: Subject) {
    this.evidence = evidence
    this.subject = subject
  }

  /** Does what is due, and returns when to check again. Call it after the sockets were read. */
  check(now: number): number {
    return Math.min(this.checkNode(now), this.checkConnection(now))
  }

  private checkNode(now: number): number {
    const { subject, evidence } = this
    if (evidence.others === null) {
      subject.onAlive()
      return Number.POSITIVE_INFINITY
    }
    if (this.lastSignOfLife() > this.silentSince) {
      this.silentSince = this.lastSignOfLife()
      this.probedAt = null
      this.rounds = 0
    }
    const timeoutMs = subject.monitor.probeTimeout.ms(now)
    if (this.probedAt === null) {
      const probeAt = this.silentSince + Math.max(PROBE_MS_MIN * 2 ** this.probes, timeoutMs / 2)
      if (now < probeAt) return probeAt
      this.probe(now)
    }
    const dueAt = (this.probedAt ?? now) + timeoutMs * 2 ** this.rounds + this.transitMs()
    // The bodies in transit may arrive sooner than the slowest link would deliver them.
    if (now < dueAt) return Math.min(dueAt, now + timeoutMs)
    this.askWitnesses(evidence.others(), now - timeoutMs / 2)
    return now + timeoutMs
  }

  private lastSignOfLife(): number {
    const { monitor, request, handshakeAt } = this.subject
    return Math.max(monitor.heardAt, request.progressAt, handshakeAt())
  }

  private transitMs(): number {
    const { transitMsMax = Number.POSITIVE_INFINITY } = this.evidence
    return Math.min(transitMsMax, this.subject.transitMs())
  }

  private probe(now: number): void {
    this.probedAt = now
    this.probes += 1
    void this.subject.probe().then(responds => responds && this.subject.onAlive())
  }

  private askWitnesses(others: readonly string[], since: number): void {
    const { subject, silentSince } = this
    this.rounds += 1
    for (let count = 0; count < Math.min(WITNESSES_MAX, others.length); count++) {
      const other = others[this.witnessesTurn++ % others.length] ?? ''
      void subject.probeOther(other, since).then(responds => {
        if (responds && this.lastSignOfLife() === silentSince) subject.onSilent()
      })
    }
  }

  /** An address gets one copy per timeout, which then doubles, however many requests are overdue. */
  private checkConnection(now: number): number {
    const { subject, evidence } = this
    const { monitor, request } = subject
    if (evidence.copy === undefined) return Number.POSITIVE_INFINITY
    const timeoutMs = monitor.responseTimeout.ms(now)
    const since = Math.max(request.progressAt + this.transitMs(), monitor.copiedAt)
    if (now < since + timeoutMs) return Math.min(since, now) + timeoutMs
    if (!request.isSent) return this.checkHandshake(now, timeoutMs)
    const copy = evidence.copy()
    if (copy === null) return now + timeoutMs
    const { progressAt } = request
    monitor.copiedAt = now
    monitor.responseTimeout.onWaited(since, now)
    const other = evidence.copyTo?.()
    void subject.send(copy, other).then(isServed => {
      if (isServed && request.progressAt === progressAt)
        subject.onOvertaken(now - PROBE_MS_MIN, other === undefined)
    })
    return now + timeoutMs
  }

  /** A handshake costs the node more than a request, so it gets twice the time. */
  private checkHandshake(now: number, timeoutMs: number): number {
    const { monitor, request, handshakeAt, redial } = this.subject
    const dueAt = Math.max(request.progressAt, handshakeAt(), monitor.copiedAt) + 2 * timeoutMs
    if (now < dueAt) return Math.min(dueAt, now + timeoutMs)
    monitor.copiedAt = now
    redial()
    return now + timeoutMs
  }
}
