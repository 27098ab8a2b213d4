// Remembers recent events of a replica for the gauges in families-health.ts.

import type { Event } from '../../base/contract.ts'
import type { HEALTH_FAMILIES } from './families-health.ts'
import { by, type SourcesOf } from './metric-sources.ts'
import type { NodeNumbers } from './node-metrics.ts'

export type HealthName = Exclude<
  keyof typeof HEALTH_FAMILIES,
  'event_loop_frozen_ratio' | 'recent_crashes'
>

/** The latest notable events of a replica. Times are µs on the clock of the events. */
export class HealthSignals {
  /** The replicas whose state differed from the majority's in their last comparison. */
  readonly diverged = new Set<number>()
  /** When a comparison of states last found differences and no majority. */
  mismatchAt: number | null = null
  /** When data of an incoming shard last arrived. */
  arrivalAt: number | null = null
  /** The previous leader, and when another replica took over. */
  formerLeader: { readonly replica: number; readonly until: number } | null = null
  private leader: number | null = null
  private readonly nowMicros: () => number

  constructor(nowMicros: () => number) {
    this.nowMicros = nowMicros
  }

  on(event: Event, micros: number): void {
    switch (event.type) {
      case 'statesCompared':
        for (const replica of event.answered) this.diverged.delete(replica)
        for (const replica of event.different ?? []) this.diverged.add(replica)
        if (event.different === null) this.mismatchAt = micros
        return
      case 'leaderChanged':
        return this.onLeader(event.leader, micros)
      case 'handoffChunk':
        if (event.direction === 'in') this.arrivalAt = micros
        return
      case 'handoffInstalled':
        this.arrivalAt = micros
    }
  }

  /** Seconds since the given time, or -1 for null. */
  ageOf(micros: number | null): number {
    return micros === null ? -1 : (this.nowMicros() - micros) / 1e6
  }

  private onLeader(leader: number | null, micros: number): void {
    if (leader === null || leader === this.leader) return
    if (this.leader !== null) this.formerLeader = { replica: this.leader, until: micros }
    this.leader = leader
    // Only the leader learns that a replica agrees again, so the set would go stale.
    this.diverged.clear()
  }
}

export function healthSources(numbers: NodeNumbers): SourcesOf<HealthName> {
  const { storage, status, events } = numbers
  const { signals } = events
  const byPeer = (value: (replica: number) => number) =>
    by(
      'peer',
      status().members.map(({ replica }) => [replica, value(replica)]),
    )
  return {
    wal_sync_median_seconds: () => storage.recentSyncs.median(performance.now()) / 1000,
    store_quarantine_age_seconds: () => {
      const at = storage.quarantinedAt()
      return at === null ? -1 : Math.max(0, Date.now() - at) / 1000
    },
    state_is_diverged: () => byPeer(replica => Number(signals.diverged.has(replica))),
    state_mismatch_age_seconds: () => signals.ageOf(signals.mismatchAt),
    paxos_former_leader_age_seconds: () => {
      const former = signals.formerLeader
      return byPeer(replica => signals.ageOf(replica === former?.replica ? former.until : null))
    },
    handoff_arrival_age_seconds: () => signals.ageOf(signals.arrivalAt),
  }
}
