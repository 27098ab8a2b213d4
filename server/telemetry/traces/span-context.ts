// The state that all of a replica's span builders share: its identity, clocks, leader and voters.

import type { Ballot } from '../../paxos/ballot.ts'
import type { PaxosEvent } from '../../paxos/event.ts'
import type { Member, Membership } from '../../paxos/message.ts'
import { monotonicMicros } from '../../process/clock.ts'
import type { LogName } from '../otlp/span-model.ts'
import type { Spans } from './span.ts'
import { WallTime } from './wall-time.ts'

/**
 * An event older than this gets no span. The margin covers clock skew and the delay until it is
 * applied.
 */
const OLD_MS = 10_000

/** The last membership change: `members` vote from `slot` on, and `before` voted until then. */
type Voters = {
  readonly slot: number
  readonly before: readonly Member[]
  readonly members: readonly Member[]
}

export class SpanContext {
  readonly cluster: string
  readonly gid: number
  readonly replica: number
  readonly spans: Spans
  /** Reads the core's monotonic clock, in µs. */
  readonly clock: () => number
  readonly time = new WallTime()
  /** The monotonic time in µs of the step whose events are being handled. */
  now = 0
  /** The wall time of that step, in ms since 1970. */
  wallMs = 0
  /** The ballot of the last known leader. */
  leader: Ballot | null = null
  /** The ballot under which this replica leads, or null if it does not. */
  leading: Ballot | null = null
  /** True while the events come from a restarted replica replaying its log. */
  isReplay = false
  log: LogName
  private voters: Voters = { slot: 0, before: [], members: [] }

  constructor(options: {
    readonly cluster: string
    readonly gid: number
    readonly replica: number
    readonly spans: Spans
    readonly clock?: () => number
  }) {
    this.cluster = options.cluster
    this.gid = options.gid
    this.replica = options.replica
    this.spans = options.spans
    this.clock = options.clock ?? monotonicMicros
    this.log = { cluster: this.cluster, gid: this.gid, formation: '' }
  }

  formed({ id, members }: Membership): void {
    const { cluster, gid } = this
    this.log = { cluster, gid, formation: id }
    this.voters = { slot: 0, before: members, members }
  }

  onMembers({ slot, before, formation }: Extract<PaxosEvent, { type: 'membersChanged' }>): void {
    this.voters = { slot, before, members: formation.members }
  }

  /**
   * The voters of a slot. The previous voters are still needed, because a change is announced
   * before their last slot is decided.
   */
  votersAt(slot: number): readonly Member[] {
    return slot < this.voters.slot ? this.voters.before : this.voters.members
  }

  /**
   * Whether a command logged at `loggedMs` is too old to trace: the leader of its time has done so.
   */
  isOld(loggedMs: number): boolean {
    // Log time follows the leaders' clocks. It may be that of the cluster, this node's, or ahead.
    const nowMs = this.wallMs - Math.max(0, this.time.correctionMs)
    return this.isReplay || nowMs - loggedMs > OLD_MS
  }

  /** The time of an applied command in µs since 1970: now, or when it was logged if that is old. */
  timeOf(loggedMs: number): number {
    const now = this.time.of(this.now)
    // A leader whose clock is ahead logs times in the future.
    return this.isOld(loggedMs) ? Math.min(loggedMs * 1000, now) : now
  }

  /** Identifies this replica as the author of a span, in computed span ids. */
  get author(): string {
    return `${this.gid}/${this.replica}`
  }
}
