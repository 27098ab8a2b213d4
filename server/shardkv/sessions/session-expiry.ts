// Expires the sessions of clients that have gone away. In each round the leader proposes `expire`
// commands, each of which scans a bounded number of one shard's sessions. The wall time in the log
// decides, so all replicas agree. An idle session is first retired: it drops its replies, and
// rejects their request numbers. Much later it is deleted.
//
// Only a few commands are in flight at once, and a round begins after the last has ended. On a slow
// disk the commands would otherwise pile up ahead of all other work.

import { assert, isStrict } from '../../base/assert.ts'
import type { Now } from '../../base/contract.ts'
import { SESSION_EXPIRIES_OPEN_MAX } from '../../base/limits.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreEntry, StoreTransaction } from '../../base/store.ts'
import { decodeSession, encodeSession, retired } from '../../replica/session.ts'
import { isSession, relativeKey, sessionRangeAfter } from '../layout.ts'
import type { GroupState } from '../state.ts'
import { type Command, encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'

const MS = 1000

/** The result of scanning a shard's sessions. Valid while the shard's `installed` is unchanged. */
type ScanResult = {
  readonly installed: number
  /** No scanned session expires before this wall time, in ms. */
  until: number
  /** The scan has reached the shard's last session. */
  isComplete: boolean
}

export class SessionExpiry {
  private readonly state: GroupState
  private nextAt = Number.POSITIVE_INFINITY
  /** The scans that remain in this round: a shard, and the last client that was scanned in it. */
  private remaining: { readonly shard: number; readonly after: string }[] = []
  /**
   * The last scan of each shard. A round skips shards with nothing due, because among millions of
   * keys a scan takes several ms.
   */
  private scans = new Map<number, ScanResult>()
  /** Commands proposed and not applied. */
  private inFlight = 0

  constructor(state: GroupState) {
    this.state = state
  }

  clear(): void {
    this.nextAt = Number.POSITIVE_INFINITY
    this.remaining = []
    this.scans = new Map()
    this.inFlight = 0
  }

  wakeAt(): number {
    if (this.inFlight >= SESSION_EXPIRIES_OPEN_MAX) return Number.POSITIVE_INFINITY
    if (this.remaining.length > 0) return 0
    return this.inFlight > 0 ? Number.POSITIVE_INFINITY : this.nextAt
  }

  /** Proposes the round's next `expire` commands. Called only on the leader. */
  tick(context: MachineContext<ShardkvReply>): void {
    if (this.inFlight === 0 && this.remaining.length === 0) this.beginRound(context.now)
    const capacity = SESSION_EXPIRIES_OPEN_MAX - this.inFlight
    for (const { shard, after } of this.remaining.splice(0, capacity)) {
      if (context.propose(encodeCommand({ type: 'expire', shard, after }), null) === 'taken') {
        this.inFlight += 1
      }
    }
  }

  private beginRound({ micros, wallMs }: Now): void {
    const isFirst = this.nextAt === Number.POSITIVE_INFINITY
    if (!isFirst && micros < this.nextAt) return
    this.nextAt = micros + this.state.settings.sessionExpiryIntervalMs * MS
    if (isFirst) return
    for (const [shard, { phase, installed }] of this.state.shards) {
      const scan = this.scans.get(shard)
      const isKnown = scan?.isComplete === true && scan.installed === installed
      const isQuiet = isKnown && wallMs < scan.until
      if (phase === 'serving' && !isQuiet) this.remaining.push({ shard, after: '' })
    }
  }

  /** Applies `expire`. Skips a shard in a handoff, whose copy at the destination must match. */
  apply(
    command: Extract<Command, { type: 'expire' }>,
    applied: Applied,
    transaction: StoreTransaction,
    context: MachineContext<ShardkvReply>,
  ): void {
    const { shard, after } = command
    this.inFlight = Math.max(0, this.inFlight - 1)
    const { phase, installed } = this.state.shard(shard)
    if (phase !== 'serving') return
    const { sessionExpiryStep, sessionIdleMs } = applied.rules
    const entries: StoreEntry[] = []
    for (const entry of transaction.range(sessionRangeAfter(shard, after))) {
      entries.push(entry)
      if (entries.length >= sessionExpiryStep) break
    }
    // Sessions that begin after this scan cannot be idle before `until`.
    const first = { installed, until: applied.wallMs + sessionIdleMs, isComplete: false }
    const scan = after === '' ? first : (this.scans.get(shard) ?? first)
    this.scans.set(shard, scan)
    let count = 0
    for (const entry of entries) {
      const { dueAt, isRetired } = this.expire(shard, entry, applied, transaction)
      scan.until = Math.min(scan.until, dueAt)
      if (isRetired) count += 1
    }
    if (count > 0) context.event({ type: 'sessionsRetired', shard, count })
    const last = entries.at(-1)?.[0]
    scan.isComplete = entries.length < sessionExpiryStep || last === undefined
    if (scan.isComplete || last === undefined || !context.isLeader) return
    this.remaining.push({ shard, after: relativeKey(last).slice(1) })
  }

  /** Retires or deletes one session if it is due. `dueAt`: when the session is due next. */
  private expire(
    shard: number,
    [key, value]: StoreEntry,
    { wallMs, rules }: Applied,
    transaction: StoreTransaction,
  ): { readonly dueAt: number; readonly isRetired: boolean } {
    if (isStrict)
      assert(isSession(relativeKey(key)), 'the expiry of sessions touches nothing else', shard)
    const session = decodeSession(value)
    const idleAt = session.activeAt + rules.sessionIdleMs
    const forgottenAt = session.activeAt + rules.sessionForgetMs
    if (wallMs >= forgottenAt) {
      transaction.delete(key)
      this.state.sessions.add(shard, -1)
      return { dueAt: Number.POSITIVE_INFINITY, isRetired: false }
    }
    if (session.kept.length === 0) return { dueAt: forgottenAt, isRetired: false }
    if (wallMs < idleAt) return { dueAt: idleAt, isRetired: false }
    transaction.put(key, encodeSession(retired(session)))
    return { dueAt: forgottenAt, isRetired: true }
  }
}
