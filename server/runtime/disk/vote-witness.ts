// Detects peers whose disk was rolled back to an old copy. Each replica keeps a vote history
// (network/vote-history.ts) of itself and of its peers: their recent process starts, and how much
// they have logged. A handshake that contradicts the known history reveals a rollback.
//
// A rolled-back peer that has not voted since is rejected. If the group has already continued with
// that peer's votes, two logs exist. The local log must then be given up, although it may hold
// acknowledged writes that the other lacks. Handshakes carry all known histories, so a returning
// replica learns this from whichever peer it meets first.

import { randomInt } from 'node:crypto'
import type { Sender } from '../../base/contract.ts'
import {
  latestCount,
  parseHistories,
  type Rollback,
  rollbackOf,
  STARTS_KEPT,
  type VotedMessage,
  type VoteHistory,
} from '../../network/vote-history.ts'
import type { VoteFile } from '../../node/vote-file.ts'
import { alignedDelay } from '../../process/aligned-timer.ts'

/**
 * The first vote after a pause is reported at once, further ones at the multiples of this interval,
 * where the reports of a host's replicas share a write.
 */
const REPORT_MS = 100

export type VoteWitnessOptions = {
  readonly self: Pick<Sender, 'replica' | 'incarnation'>
  /** How often this replica has started, including this start. */
  readonly count: number
  /** The number of records in the log at this start. */
  readonly records: number
  readonly file: Pick<VoteFile, 'read' | 'write'>
  readonly send: (replicas: readonly number[], message: VotedMessage) => void
  /** Whether this replica is up to date in a group that has a leader. */
  readonly isReady: () => boolean
  /**
   * The group has continued with the given rolled-back replica. The local replica must not take
   * another step.
   */
  readonly onLostWrites: (rollback: Rollback) => void
  /** Replaces the random id of this start, in the simulation. */
  readonly start?: number
  /** Replaces the timer, which runs `work` within one period, in the simulation. */
  readonly later?: (periodMs: number, work: () => void) => void
}

export class VoteWitness {
  private readonly options: VoteWitnessOptions
  /** The random id of this start. */
  private readonly start: number
  private readonly peers = new Map<number, VoteHistory>()
  /**
   * The ids of rolled-back starts that this replica saw while it was up to date in a group with a
   * leader. Such a start cannot have split the group.
   */
  private readonly harmless = new Set<number>()
  private own: VoteHistory
  private isPausing = false
  private isStopped = false

  constructor(options: VoteWitnessOptions) {
    const { self, count, records, file } = options
    this.options = options
    this.start = options.start ?? randomInt(2 ** 32)
    const [stored, ...peers] = parseHistories(file.read())
    // A forced recovery keeps the directory, but starts a new incarnation and a new log.
    const before = stored?.incarnation === self.incarnation ? stored : null
    if (before !== null) for (const peer of peers) this.peers.set(peer.replica, peer)
    const earlier = before?.starts.filter(start => start.count < count) ?? []
    const starts = [...earlier, { count, id: this.start, records }].slice(-STARTS_KEPT)
    // The records that were read at startup may have come from the page cache, and need not be
    // durable.
    this.own = { ...self, starts, records: 0, votedIn: before?.votedIn ?? 0 }
    this.save()
  }

  /** Returns the JSON for a handshake: this replica's history, then those of its peers. */
  histories(): string {
    return JSON.stringify([this.own, ...this.peers.values()])
  }

  historyOf(replica: number): VoteHistory | undefined {
    return replica === this.own.replica ? this.own : this.peers.get(replica)
  }

  /** Checks the histories in a peer's handshake. Returns false to reject it as rolled back. */
  admits(from: Sender, histories: string | undefined): boolean {
    const { isReady, onLostWrites } = this.options
    const all = parseHistories(histories)
    for (const reported of all) {
      const known = this.peers.get(reported.replica)
      const rollback = known === undefined ? null : rollbackOf(known, reported)
      if (known === undefined || rollback === null) continue
      const { start, hasVoted } = rollback
      // If two histories disagree about the same start, only the replica that they describe can
      // show which is current. Ignore a third party's report.
      if (reported.replica !== from.replica && start.count <= latestCount(known)) continue
      if (isReady()) this.harmless.add(start.id)
      if (hasVoted && !this.harmless.has(start.id)) {
        onLostWrites(rollback)
        return true
      }
      if (reported.replica === from.replica) return false
    }
    const [sender] = all
    if (sender?.replica === from.replica) this.remember(sender)
    return true
  }

  onMessage({ replica }: Sender, { start, records, votedIn }: VotedMessage): void {
    const known = this.peers.get(replica)
    if (known?.starts.at(-1)?.id === start) this.remember({ ...known, records, votedIn })
  }

  /** Records that this many records of the local log are durable, and tells the peers. */
  onDurable(records: number): void {
    this.own = { ...this.own, records }
    if (!this.isPausing) this.report()
  }

  /** Records that this replica has accepted a value or won an election since it started. */
  onVoted(): void {
    if (this.own.votedIn === this.options.count) return
    this.own = { ...this.own, votedIn: this.options.count }
    this.save()
    this.report()
  }

  stop(): void {
    this.isStopped = true
  }

  private report(): void {
    if (this.isStopped) return
    const { start, own } = this
    const { records, votedIn } = own
    this.options.send([...this.peers.keys()], { type: 'voted', start, records, votedIn })
    if (this.isPausing) return
    this.isPausing = true
    const { later = atNextMultiple } = this.options
    later(REPORT_MS, () => {
      this.isPausing = false
      if (this.own !== own) this.report()
    })
  }

  private remember(reported: VoteHistory): void {
    const known = this.peers.get(reported.replica)
    const isSame = known?.incarnation === reported.incarnation
    if (isSame && latestCount(reported) < latestCount(known)) return
    const records = Math.max(reported.records, isSame ? known.records : 0)
    const votedIn = Math.max(reported.votedIn, isSame ? known.votedIn : 0)
    const isSameStart = isSame && latestCount(reported) === latestCount(known)
    if (isSameStart && records === known.records && votedIn === known.votedIn) return
    this.peers.set(reported.replica, { ...reported, records, votedIn })
    this.save()
  }

  private save(): void {
    if (!this.isStopped) this.options.file.write(this.histories())
  }
}

function atNextMultiple(periodMs: number, work: () => void): void {
  setTimeout(work, alignedDelay(periodMs)).unref()
}
