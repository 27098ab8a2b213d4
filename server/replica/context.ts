// Builds the context through which a state machine sees its replica. The context is created once;
// its getters always return current values.

import type { Now } from '../base/contract.ts'
import type { MachineContext, Space } from '../base/machine.ts'
import { leaderOf } from '../paxos/peer-status.ts'
import type { PeerState } from '../paxos/state.ts'
import { hasStraggler } from '../paxos/stragglers.ts'
import { ProposalGate } from './proposal-gate.ts'

type PassedThrough = 'self' | 'rules' | 'propose' | 'read' | 'timeRequest' | 'reply' | 'send'

/** The parts of the context that the replica supplies, rather than the Paxos peer. */
type ReplicaParts<Reply> = Pick<MachineContext<Reply>, PassedThrough> & {
  readonly now: () => Now
  readonly isLeader: () => boolean
  readonly space: () => Space
  readonly hasTightDisk: () => boolean
  readonly isShortOfSpace: () => boolean
}

export function createContext<Reply>(
  peer: PeerState,
  parts: ReplicaParts<Reply>,
): MachineContext<Reply> {
  const { now, space, self, rules, propose, read, timeRequest, reply, send } = parts
  const gate = new ProposalGate(peer, { propose, reply, space })
  return {
    self,
    rules,
    pacer: peer.pacer,
    propose: (command, waiter, isUrgent) => gate.propose(command, waiter, isUrgent),
    pauseProposals: isPaused => (isPaused ? gate.pause() : gate.resume()),
    read,
    timeRequest,
    reply,
    send,
    event: event => peer.effects.event(event),
    get now() {
      return now()
    },
    get isLeader() {
      return parts.isLeader()
    },
    get leader() {
      return leaderOf(peer)
    },
    get leaderSilentMicros() {
      return peer.leadership === null ? peer.now - peer.leaderContactAt : 0
    },
    get hasStraggler() {
      return hasStraggler(peer)
    },
    get answerMicros() {
      return peer.leadership?.roundTrip.mean ?? 0
    },
    get space() {
      return gate.space
    },
    get isShortOfSpace() {
      return parts.isShortOfSpace()
    },
    get hasTightDisk() {
      return parts.hasTightDisk()
    },
    get store() {
      return peer.store
    },
    get life() {
      return peer.initialMembership?.id ?? null
    },
  }
}
