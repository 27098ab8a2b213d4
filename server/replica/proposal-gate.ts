// Lets a state machine pause its own proposals, as a backup does. Paused proposals wait here, in
// order, and enter the command queue when the pause ends.

import { assert } from '../base/assert.ts'
import type { MachineContext, Space, Taken } from '../base/machine.ts'
import type { Leadership } from '../paxos/leadership.ts'
import { leaderOf } from '../paxos/peer-status.ts'
import type { PeerState } from '../paxos/state.ts'
import { CommandQueue, type Queued } from './command-queue.ts'

type Replica = Pick<MachineContext<never>, 'propose' | 'reply'> & { readonly space: () => Space }

export class ProposalGate {
  private readonly peer: PeerState
  private readonly replica: Replica
  private readonly waiting = new CommandQueue()
  /** The leadership during which the pause began. Waiting proposals never outlive it. */
  private paused: Leadership | null = null

  constructor(peer: PeerState, replica: Replica) {
    this.peer = peer
    this.replica = replica
  }

  /**
   * The group's disk space, reported as `draining` instead of `full` while writes wait here. Such a
   * write may still take effect, so its retry must not be told that it had none.
   */
  get space(): Space {
    const space = this.replica.space()
    return space === 'full' && this.waiting.length > 0 ? 'draining' : space
  }

  propose(command: Uint8Array, waiter: number | null, isUrgent = false): Taken {
    const { leadership, settings, now } = this.peer
    assert(this.paused !== null || this.waiting.length === 0, 'proposals wait only during a pause')
    const isOpen = this.paused === null || this.paused !== leadership || isUrgent
    if (isOpen) return this.replica.propose(command, waiter)
    if (waiter !== null && this.waiting.isFull(settings)) return 'overloaded'
    this.waiting.push({ command, waiter, at: now })
    return 'taken'
  }

  pause(): void {
    this.paused ??= this.peer.leadership
  }

  resume(): void {
    for (const queued of this.waiting.takeAll()) {
      const type = this.forward(queued)
      if (queued.waiter === null || type === 'taken') continue
      const leader = leaderOf(this.peer)
      this.replica.reply(queued.waiter, type === 'notLeader' ? { type, leader } : { type })
    }
    this.paused = null
  }

  private forward({ command, waiter }: Queued): Taken {
    if (this.paused !== this.peer.leadership) return 'notLeader'
    // The disks may have filled during the pause. Reject the write, so its retry is checked again.
    if (waiter !== null && this.replica.space() !== 'free') return 'overloaded'
    return this.replica.propose(command, waiter)
  }
}
