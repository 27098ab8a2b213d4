// Detects replicas whose state has diverged through a bug, a bad disk or a different build.
//
// In each round, the leader has every replica checksum the same part of its state after applying
// the same slot. That slot is the last one proposed, so no replica is past it yet. Successive
// rounds form a pass over the whole state, and passes repeat. A replica that differs from a
// majority is notified, and must discard its state and catch up anew.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import { nextMultiple } from '../base/cadence.ts'
import type { Sender, Slot } from '../base/contract.ts'
import type { Machine } from '../base/machine.ts'
import type { StoreTransaction } from '../base/store.ts'
import { isMember, type PeerState, quorumOf } from '../paxos/state.ts'
import type { CompareMessage } from './message.ts'

/** The version of the checksum algorithm. A request for another version is ignored. */
const CHECKSUM_VERSION = 1

/** A request for a checksum. `by` is the id of the leader that sent it. */
type Request = Extract<CompareMessage, { type: 'compare' }> & { readonly by: number }

/**
 * One round, on the leader. `turn` is its number, and `checksums` holds the responses by replica
 * id.
 */
type Round = { readonly turn: number; readonly slot: Slot; readonly checksums: Map<number, number> }

export class Comparison {
  private readonly peer: PeerState
  private readonly machine: Pick<Machine<never, never>, 'partOf'>
  private round: Round | null = null
  private nextAt = 0
  /** The number of the latest round. */
  private turn = 0
  /** The last key that was compared. */
  private after: ByteString = ''
  /** The round that began the current pass. */
  private passStart: RoundId = { turn: 1, slot: 0 }
  /** Whether the current pass has covered the whole state. */
  private isPassComplete = false
  /** The slot of the latest round. */
  private slot: Slot = 0
  /** When a round last found a new slot, µs. */
  private writtenAt = 0
  /** The request to respond to once its slot is applied. */
  private pending: Request | null = null
  /** The last request that this replica responded to. */
  private responded: Request | null = null

  constructor(peer: PeerState, machine: Pick<Machine<never, never>, 'partOf'>) {
    this.peer = peer
    this.machine = machine
  }

  /** When `tick` has something to do next, µs. */
  wakeAt(): number {
    return this.peer.leadership === null ? Number.POSITIVE_INFINITY : this.nextAt
  }

  /** Runs the work that is due. */
  tick(): void {
    this.tickRounds()
    if (this.isDue) this.peer.store.transact(transaction => this.reportChecksum(transaction))
  }

  /**
   * On the leader, when due: ends the current round with the responses so far, and starts the next.
   */
  private tickRounds(): void {
    const { leadership, now, settings, others, effects } = this.peer
    if (leadership === null) {
      this.round = null
      return
    }
    const slot = leadership.nextSlot - 1
    const isIdle = this.isPassComplete && slot === this.passStart.slot
    const passPause = Math.max(settings.compare, settings.comparePause)
    // A write cuts short the wait of an idle group, which is longer than any other.
    const busyPauseMax = Math.max(passPause, settings.compareQuiet)
    if (now < this.nextAt && (isIdle || this.nextAt - now <= busyPauseMax)) return
    this.endRound()
    if (slot !== this.slot) this.writtenAt = now
    const isQuiet = slot === this.slot && now - this.writtenAt >= settings.comparePause
    const pause = isQuiet ? settings.compareQuiet : settings.compare
    if (isIdle) this.nextAt = nextMultiple(now, settings.compareIdle)
    else this.nextAt = now + (this.isPassComplete ? passPause : pause)
    this.slot = slot
    if (slot === 0 || others.length === 0) return
    this.beginRound(slot)
    const { after, turn } = this
    const request = { type: 'compare', form: CHECKSUM_VERSION, slot, after, turn } as const
    this.pending = { ...request, by: this.peer.self.replica }
    effects.broadcast(others, request)
  }

  private beginRound(slot: Slot): void {
    this.turn += 1
    this.round = { turn: this.turn, slot, checksums: new Map() }
    if (!this.isPassComplete) return
    this.isPassComplete = false
    this.passStart = { turn: this.turn, slot }
  }

  onMessage(from: Sender, message: CompareMessage): void {
    const { leader } = this.peer
    if (!isMember(this.peer, from)) return
    if (message.type === 'compared') return this.onChecksum(from.replica, message)
    if (leader?.replica !== from.replica) return
    if (message.type === 'compare') {
      if (message.form === CHECKSUM_VERSION) this.pending = { ...message, by: from.replica }
    } else if (isSameRound(message, this.responded)) this.emitDiffers(message.slot)
  }

  /** Whether the store is at exactly the slot of the pending request. */
  get isDue(): boolean {
    return this.pending?.slot === this.peer.applied
  }

  /** Computes and reports the checksum. Call it when `isDue`. */
  reportChecksum(transaction: StoreTransaction): void {
    const { pending, peer } = this
    if (pending === null) return
    this.pending = null
    assert(pending.slot === peer.applied, 'states are compared at one slot', pending.slot)
    this.responded = pending
    const { sum, next, turns = 1 } = this.machine.partOf(transaction, pending)
    const { turn, slot, by } = pending
    const response = { type: 'compared', turn, slot, sum } as const
    if (by !== peer.self.replica) return peer.effects.send(by, response)
    this.after = next
    this.isPassComplete = next === '' && turn >= this.passStart.turn + turns - 1
    this.onChecksum(by, response)
  }

  private onChecksum(
    replica: number,
    response: Extract<CompareMessage, { type: 'compared' }>,
  ): void {
    const { round, peer } = this
    if (round === null || !isSameRound(response, round)) return
    round.checksums.set(replica, response.sum)
    if (round.checksums.size === peer.membership?.members.length) this.endRound()
  }

  private endRound(): void {
    const { round, peer } = this
    this.round = null
    if (round === null || round.checksums.size < 2) return
    const { turn, slot, checksums } = round
    const answered = [...checksums.keys()].sort((a, b) => a - b)
    const inMajority = answered.find(one => {
      const agreeing = answered.filter(other => checksums.get(other) === checksums.get(one))
      return agreeing.length >= quorumOf(peer)
    })
    const isEqual = new Set(checksums.values()).size === 1
    const majorityChecksum = inMajority === undefined ? undefined : checksums.get(inMajority)
    const different = answered.filter(
      replica => !isEqual && checksums.get(replica) !== majorityChecksum,
    )
    const isKnown = isEqual || majorityChecksum !== undefined
    peer.effects.event({
      type: 'statesCompared',
      slot,
      answered,
      different: isKnown ? different : null,
    })
    if (!isKnown) return
    for (const replica of different) {
      if (replica === peer.self.replica) this.emitDiffers(slot)
      else peer.effects.send(replica, { type: 'differs', turn, slot })
    }
  }

  private emitDiffers(slot: Slot): void {
    this.peer.effects.event({ type: 'stateDiffers', slot })
  }
}

type RoundId = { readonly turn: number; readonly slot: Slot }

/**
 * Whether both ids denote the same round. The slot alone is not enough: a response may be late, and
 * two rounds can share a slot.
 */
function isSameRound(one: RoundId, other: RoundId | null): boolean {
  return other !== null && one.turn === other.turn && one.slot === other.slot
}
