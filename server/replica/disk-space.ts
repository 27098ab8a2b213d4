// Tracks whether a group has disk space for more data. Each replica reports a full disk to the
// others. The leader rejects writes that add data when the reachable voters with space are no
// majority, so one full disk of three is tolerated like any other failure. This state is not
// replicated: it only decides what is proposed. Tight disks are reported in the same way, and a
// single one holds off incoming shards, since a move can wait.

import type { DiskLevel, Sender, Slot } from '../base/contract.ts'
import type { Space } from '../base/machine.ts'
import type { ReplicaStatus } from '../base/status.ts'
import type { Leadership } from '../paxos/leadership.ts'
import { type PeerState, quorumOf } from '../paxos/state.ts'

const REPORT_MICROS = 500_000
/**
 * A report expires after this time unless it is repeated: its sender may have restarted with a
 * larger disk.
 */
const EXPIRY_MICROS = 6 * REPORT_MICROS

export class DiskSpace {
  private readonly peer: PeerState
  /** For each replica with a full disk, including this one: when its report expires, µs. */
  private readonly fullUntil = new Map<number, number>()
  /** The same for the disks that are tight or full. */
  private readonly tightUntil = new Map<number, number>()
  private reportAt = Number.POSITIVE_INFINITY
  /** While this replica leads a full group: the last slot that may hold an admitted write. */
  private writeStop: { readonly leadership: Leadership; lastSlot: Slot } | null = null

  constructor(peer: PeerState) {
    this.peer = peer
  }

  get space(): Space {
    if (this.writeStop === null) return 'free'
    return this.peer.applied < this.writeStop.lastSlot ? 'draining' : 'full'
  }

  get hasTightDisk(): boolean {
    const { leadership, membership, now } = this.peer
    if (leadership === null || membership === null) return false
    return membership.members.some(({ replica }) => (this.tightUntil.get(replica) ?? now) > now)
  }

  get isShortOfSpace(): boolean {
    const { leadership, now } = this.peer
    if (leadership === null || this.tightUntil.size === 0) return false
    return this.lacksQuorum(leadership, replica => (this.tightUntil.get(replica) ?? now) > now)
  }

  onOwnDisk(level: DiskLevel): void {
    const { self, now } = this.peer
    const wasTight = this.tightUntil.has(self.replica)
    this.note(self.replica, level, Number.POSITIVE_INFINITY)
    if (wasTight || this.tightUntil.has(self.replica)) this.reportAt = now
  }

  onReport({ replica }: Sender, level: DiskLevel): void {
    this.note(replica, level, this.peer.now + EXPIRY_MICROS)
  }

  /**
   * Sends this replica's report if due, and starts or ends the write stop. `queued` counts the
   * commands that have no slot yet.
   */
  tick(queued: number): void {
    const { leadership, now } = this.peer
    if (now >= this.reportAt) this.report()
    if (this.fullUntil.size === 0 && this.writeStop === null) return
    for (const [replica, until] of this.fullUntil) if (until <= now) this.fullUntil.delete(replica)
    if (leadership === null || !this.lacksQuorum(leadership, one => this.fullUntil.has(one))) {
      this.writeStop = null
      return
    }
    if (this.writeStop?.leadership !== leadership) {
      this.writeStop = { leadership, lastSlot: Number.POSITIVE_INFINITY }
    }
    if (queued > 0) return
    const proposed = Math.max(leadership.barrier, leadership.nextSlot - 1)
    this.writeStop.lastSlot = Math.min(this.writeStop.lastSlot, proposed)
  }

  wakeAt(): number {
    return this.reportAt
  }

  status(): Pick<ReplicaStatus, 'isGroupFull'> {
    return this.writeStop === null ? {} : { isGroupFull: true }
  }

  private note(replica: number, { isFull, isTight }: DiskLevel, until: number): void {
    if (isFull) this.fullUntil.set(replica, until)
    else this.fullUntil.delete(replica)
    if (isFull || isTight) this.tightUntil.set(replica, until)
    else this.tightUntil.delete(replica)
  }

  private report(): void {
    const { self, now, others, effects } = this.peer
    const isFull = this.fullUntil.has(self.replica)
    const isTight = this.tightUntil.has(self.replica)
    effects.broadcast(others, { type: 'diskSpace', isFull, ...(isTight && !isFull && { isTight }) })
    this.reportAt = isTight ? now + REPORT_MICROS : Number.POSITIVE_INFINITY
  }

  /** Whether the reachable voters with space are no majority. */
  private lacksQuorum(
    { followers }: Leadership,
    lacksSpace: (replica: number) => boolean,
  ): boolean {
    const { membership, self, now } = this.peer
    const voters = membership?.members ?? []
    const withSpace = voters.filter(({ replica }) => !lacksSpace(replica))
    if (withSpace.length === voters.length) return false
    const reachable = withSpace.filter(({ replica }) => {
      const lastContactAt = replica === self.replica ? now : followers.get(replica)?.lastContactAt
      // A stopped replica must count as unreachable before its report expires. Otherwise it would
      // briefly count as a voter with space.
      return lastContactAt !== undefined && now - lastContactAt < EXPIRY_MICROS / 2
    })
    return reachable.length < quorumOf(this.peer)
  }
}
