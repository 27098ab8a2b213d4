// Detects replicas whose state has diverged through a bug, a bad disk or a different build.
//
// In each round, the leader has every replica checksum the same part of its state after applying
// the same slot. That slot is the last one proposed, so no replica is past it yet. Successive
// rounds form a pass over the whole state, and passes repeat. A replica that differs from a
// majority is notified, and must discard its state and catch up anew.

import type { ByteString } from '../base/bytes.ts'
import type { Sender, Slot } from '../base/contract.ts'
import type { Machine } from '../base/machine.ts'
import type { StoreTransaction } from '../base/store.ts'
import { isMember, type PeerState, quorumOf } from '../paxos/state.ts'
import type { CompareMessage } from './message.ts'

/** The version of the checksum algorithm. A request for another version is ignored. */
const FORM = 1

type Asked = Extract<CompareMessage, { type: 'compare' }> & { readonly by: number }

/** One round, on the leader. `checksums` holds the responses by replica id. */
type Round = { readonly turn: number; readonly slot: Slot; readonly sums: Map<number, number> }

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
  private passAt: Question = { turn: 1, slot: 0 }
  /** Whether the current pass has covered the whole state. */
  private isAllCompared = false
  /** The slot of the latest round. */
  private slot: Slot = 0
  /** The request to respond to once its slot is applied. */
  private asked: Asked | null = null
  /** The last request that this replica responded to. */
  private summed: Asked | null = null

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
    this.lead()
    if (this.isDue) this.peer.store.transact(transaction => this.sumUp(transaction))
  }

  /**
   * On the leader, when due: ends the current round with the responses so far, and starts the next.
   */
  private lead(): void {
    const { leadership, now, settings, others, effects } = this.peer
    if (leadership === null) {
      this.round = null
      return
    }
    const slot = leadership.nextSlot - 1
    const isIdle = this.isAllCompared && slot === this.passAt.slot
    const rest = Math.max(settings.compare, settings.comparePause)
    if (now < this.nextAt && (isIdle || this.nextAt - now <= rest)) return
    this.conclude()
    const pause = slot === this.slot ? settings.compareQuiet : settings.compare
    if (isIdle) this.nextAt = now + settings.compareIdle
    else this.nextAt = now + (this.isAllCompared ? rest : pause)
    this.slot = slot
    if (slot === 0 || others.length === 0) return
    this.begin(slot)
    const { after, turn } = this
    const ask = { type: 'compare', form: FORM, slot, after, turn } as const
    this.asked = { ...ask, by: this.peer.self.replica }
    effects.broadcast(others, ask)
  }

  private begin(slot: Slot): void {
    this.turn += 1
    this.round = { turn: this.turn, slot, sums: new Map() }
    if (!this.isAllCompared) return
    this.isAllCompared = false
    this.passAt = { turn: this.turn, slot }
  }

  onMessage(from: Sender, message: CompareMessage): void {
    const { leader } = this.peer
    if (!isMember(this.peer, from)) return
    if (message.type === 'compared') return this.onSum(from.replica, message)
    if (leader?.replica !== from.replica) return
    if (message.type === 'compare') {
      if (message.form === FORM) this.asked = { ...message, by: from.replica }
    } else if (isSame(message, this.summed)) this.tellDiffers(message.slot)
  }

  /** Whether the store is at exactly the slot of the pending request. */
  get isDue(): boolean {
    return this.asked?.slot === this.peer.applied
  }

  /** Computes and reports the checksum. Call it when `isDue`. */
  sumUp(transaction: StoreTransaction): void {
    const { asked, peer } = this
    if (asked === null) return
    this.asked = null
    this.summed = asked
    const { sum, next, turns = 1 } = this.machine.partOf(transaction, asked)
    const { turn, slot, by } = asked
    const answer = { type: 'compared', turn, slot, sum } as const
    if (by !== peer.self.replica) return peer.effects.send(by, answer)
    this.after = next
    this.isAllCompared = next === '' && turn >= this.passAt.turn + turns - 1
    this.onSum(by, answer)
  }

  private onSum(replica: number, answer: Extract<CompareMessage, { type: 'compared' }>): void {
    const { round, peer } = this
    if (round === null || !isSame(answer, round)) return
    round.sums.set(replica, answer.sum)
    if (round.sums.size === peer.membership?.members.length) this.conclude()
  }

  private conclude(): void {
    const { round, peer } = this
    this.round = null
    if (round === null || round.sums.size < 2) return
    const { turn, slot, sums } = round
    const answered = [...sums.keys()].sort((a, b) => a - b)
    const most = answered.find(one => {
      return answered.filter(other => sums.get(other) === sums.get(one)).length >= quorumOf(peer)
    })
    const isEqual = new Set(sums.values()).size === 1
    const usual = most === undefined ? undefined : sums.get(most)
    const different = answered.filter(replica => !isEqual && sums.get(replica) !== usual)
    const isKnown = isEqual || usual !== undefined
    peer.effects.event({
      type: 'statesCompared',
      slot,
      answered,
      different: isKnown ? different : null,
    })
    if (!isKnown) return
    for (const replica of different) {
      if (replica === peer.self.replica) this.tellDiffers(slot)
      else peer.effects.send(replica, { type: 'differs', turn, slot })
    }
  }

  private tellDiffers(slot: Slot): void {
    this.peer.effects.event({ type: 'stateDiffers', slot })
  }
}

type Question = { readonly turn: number; readonly slot: Slot }

/** Compares the round number too: a response may be late, and two rounds can share a slot. */
function isSame(one: Question, other: Question | null): boolean {
  return other !== null && one.turn === other.turn && one.slot === other.slot
}
