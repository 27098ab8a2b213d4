// Turns the core's events into plain numbers that are read at scrape time. The switches here and in
// the `*-metrics.ts` files are exhaustive, so a new event does not compile until it is counted or
// explicitly ignored.

import type { Event, Now } from '../../base/contract.ts'
import type { EventSink } from '../telemetry.ts'
import { HealthSignals } from './health-signals.ts'
import { PaxosMetrics } from './paxos-metrics.ts'
import { ShardMetrics } from './shard-metrics.ts'

export class EventMetrics {
  readonly signals: HealthSignals
  readonly paxos: PaxosMetrics
  readonly shards: ShardMetrics

  /** `nowMicros` is the clock of the events' timestamps. */
  constructor(gid: number, nowMicros: () => number) {
    this.shards = new ShardMetrics(gid)
    this.signals = new HealthSignals(nowMicros)
    this.paxos = new PaxosMetrics(nowMicros)
  }

  readonly sink: EventSink = (events, now) => {
    for (const event of events) this.on(event, now)
  }

  private on(event: Event, { micros }: Now): void {
    this.signals.on(event, micros)
    switch (event.type) {
      case 'configHeard':
      case 'membersConfigLogged':
      case 'configAdopted':
      case 'configSettled':
      case 'handoffPlanned':
      case 'handoffFrozen':
      case 'handoffAwaited':
      case 'handoffChunk':
      case 'handoffInstalled':
      case 'handoffAcknowledged':
      case 'handoffReleased':
      case 'handoffCancelled':
      case 'shardSwept':
      case 'shardCompared':
      case 'requestRepeated':
      case 'sessionsRetired':
      case 'keysExpired':
      case 'writesPaused':
      case 'atomicDecided':
      case 'atomicBegun':
      case 'atomicHeld':
      case 'atomicFinished':
      case 'shardsReconciled':
      case 'transactionResolved':
      case 'keySampled':
      case 'keyConflicted':
      case 'lockWaited':
        return this.shards.on(event, micros)
      case 'configDecided':
        return this.shards.onDecided(event)
      case 'changeRefused':
        return this.shards.onRefused(event)
      case 'fleetChanged':
        return this.shards.onFleetChanged(event)
      case 'statesCompared':
      case 'stateDiffers':
        return this.paxos.onCompared(event)
      case 'batchSkipped':
        if (event.isLeader) this.paxos.skippedBatches += 1
        return
      case 'copyDiffers': // these are only logged
      case 'dataMissing':
      case 'tokenChanged':
      case 'historyMissing':
      case 'rulesChanged': // a gauge reads the cluster version from the status
        return
      default:
        return this.paxos.on(event, micros)
    }
  }
}
