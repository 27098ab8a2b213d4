// The floor: a group below `FLOOR_VERSION` raises itself to it, through its log, before it serves.
// Every log starts at version 0, so this holds for a new group as for one of an earlier release.
//
// The raise is a slot like any other. Converting a directory when it is opened would be unsafe: a
// replica that stopped at slot 99 would apply slot 100 under another version than its peers did.
// So the group elects a leader, which settles the undecided slots, and then proposes the raise.
// Until a replica has applied that, its state machine only applies the log: it never leads, and
// gets no request, message or tick (replica.ts).
//
// A majority suffices, unlike for a later upgrade (group-rules.ts), and nobody is polled. The
// handshake admits only builds that support the floor (network/identity.ts), and each acceptor
// writes its version marker before the value (paxos/version-marker.ts). A replica that reaches no
// such majority writes no marker, so its earlier release still starts on its data.

import { assert } from '../base/assert.ts'
import { FLOOR_VERSION } from '../base/rules.ts'
import { encodeVersionChange } from '../paxos/batch.ts'
import { canPropose, type Leadership } from '../paxos/leadership.ts'
import { proposeAt } from '../paxos/proposer.ts'
import type { PeerState } from '../paxos/state.ts'

export class FloorRaise {
  /** The leadership that has proposed the raise. A later one may not inherit that proposal. */
  private proposedBy: Leadership | null = null

  /** Proposes the raise when it is due. `version` is the one in effect. */
  tick(peer: PeerState, version: number): void {
    assert(version < FLOOR_VERSION, 'only a group below the floor raises itself', version)
    const { leadership, applied, now } = peer
    if (leadership === null || leadership === this.proposedBy) return
    // The slots of earlier leaders may hold the raise already.
    if (applied < leadership.barrier || !canPropose(peer, leadership)) return
    this.proposedBy = leadership
    const value = encodeVersionChange({ rules: FLOOR_VERSION, without: [] })
    proposeAt(peer, leadership.nextSlot, { value, origin: 'own', waiters: [], queuedAt: now })
  }
}
