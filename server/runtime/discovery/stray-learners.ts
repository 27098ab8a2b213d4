// Keeps a stray process from getting a vote. A peer that cannot be dialled is reached over the
// connection that it opened itself. So a copy of a machine's folder, or a machine that was replaced,
// can follow the log while the rightful replica is down, and would be promoted in its place. The
// leader therefore ignores the progress of a learner until it has reached that learner at the
// replica's address. A node that sets out to change that address (join.ts) is exempt.

import type { Message, Sender } from '../../base/contract.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import type { Stray } from '../../network/transport.ts'
import type { Log } from '../../process/log.ts'

export type StrayLearnersOptions = {
  readonly strayOf: (peer: Sender) => Stray | null
  readonly voters: () => ReplicaStatus['members']
  readonly log: Log
  readonly nowMs?: () => number
}

/** A learner that has just started may connect before it is dialled again, so the report waits. */
const REPORT_AFTER_MS = 5_000
const TEXT =
  "not promoting a learner that is not at its replica's address: stop it, or correct the address with shardctl members address"

export class StrayLearners {
  private readonly options: StrayLearnersOptions
  /** Replica id → the last stray with that id, and when to log it; Infinity once it is logged. */
  private readonly strays = new Map<number, { readonly incarnation: string; reportAt: number }>()

  constructor(options: StrayLearnersOptions) {
    this.options = options
  }

  /** Whether the message reports a stray learner's progress, and must not reach the core. */
  intercepts(from: Sender, message: Message): boolean {
    if (message.type !== 'heartbeatReply') return false
    const { strayOf, voters, log, nowMs = () => performance.now() } = this.options
    const { gid, replica, incarnation } = from
    const stray = strayOf(from)
    if (stray === null || voters().some(voter => voter.incarnation === incarnation)) return false
    const known = this.strays.get(replica)
    if (known?.incarnation !== incarnation) {
      this.strays.set(replica, { incarnation, reportAt: nowMs() + REPORT_AFTER_MS })
    } else if (nowMs() >= known.reportAt) {
      known.reportAt = Number.POSITIVE_INFINITY
      log('error', TEXT, {
        event: 'strayLearner',
        peer: `${gid}/${replica}`,
        incarnation,
        ...stray,
      })
    }
    return true
  }
}
