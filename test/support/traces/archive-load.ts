// Batches of instances as a group's leader sends them, made by the nodes' own encoder.

import type { AcceptorTiming, ProposalStats } from '../../../server/paxos/event.ts'
import { InstanceRecord } from '../../../server/telemetry/traces/instance-record.ts'
import { resourceAttributes, SCOPE } from '../../../server/telemetry/traces/resource.ts'
import { SpanEncoder } from '../../../server/telemetry/traces/span-encoder.ts'

/** µs from one slot to the next. */
const SLOT_MICROS = 400
/** Events of each: queued, proposed, three times accepted, decided, applied. */
export const INSTANCE_EVENTS = 7

export class LeadersBatches {
  private readonly gid: number
  private readonly replica: number
  private readonly encoder: SpanEncoder

  constructor(gid: number, replica: number) {
    this.gid = gid
    this.replica = replica
    const name = `kv${gid}-${replica}`
    const kind = 'shardkv'
    const resource = resourceAttributes({
      cluster: 'bench',
      kind,
      name,
      gid,
      replica,
      version: '1',
    })
    this.encoder = new SpanEncoder({ resource, scope: SCOPE, version: '1' })
  }

  /** `endMicros`: about now, µs since 1970. */
  encode(firstSlot: number, count: number, endMicros: number): Buffer {
    const offset = endMicros - (count + 1) * SLOT_MICROS
    const formation = 'f'
    const log = { cluster: 'bench', gid: this.gid, formation }
    const group = { log, quorum: 2, members: 3, voters: '0, 1, 2', offset }
    const batch = Array.from({ length: count }, (_, index) => {
      const source = this.instance(firstSlot + index, (index + 1) * SLOT_MICROS, group)
      return { source, isThin: false }
    })
    return this.encoder.encode(batch)
  }

  private instance(slot: number, at: number, group: InstanceRecord['group']): InstanceRecord {
    const ballot = { round: 3, replica: this.replica, incarnation: 'ab12cd34' }
    const spread = (slot * 7_919) % 1_000
    const acceptors = [0, 1, 2].map((replica): AcceptorTiming => {
      const durableMicros = 300 + spread + replica
      const answeredMicros = durableMicros + 40
      const askedAt = at + 50
      return { replica, askedAt, at: askedAt + answeredMicros + 60, durableMicros, answeredMicros }
    })
    const size = { commands: 1 + (spread % 64), bytes: 300 + 200 * spread }
    const times = { queuedAt: at, proposedAt: at + 50, acceptors, resends: [] }
    const facts: ProposalStats = { slot, ballot, origin: 'own', ...size, ...times }
    const decidedAt = at + 600 + spread
    const ends = {
      phase1: null,
      abandoned: null,
      decidedAt,
      isLearned: false,
      recordedAt: decidedAt,
    }
    const record = new InstanceRecord({ facts, group, ...ends })
    record.appliedAt = decidedAt + 90
    return record
  }
}
