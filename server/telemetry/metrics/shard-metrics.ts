// Counts the events of both state machines: configurations, handoffs and transactions. Durations
// are measured between steps of this process, so events that are replayed in one step have none.

import { unreachable } from '../../base/assert.ts'
import { Histogram } from '../../base/histogram.ts'
import type { ShardkvEvent } from '../../shardkv/event.ts'
import type { ShardmasterEvent } from '../../shardmaster/event.ts'
import { KeyMetrics } from './key-metrics.ts'
import { LONG } from './metric-family.ts'
import { NamedCounts } from './named-counts.ts'

type Of<Type extends ShardkvEvent['type']> = Extract<ShardkvEvent, { type: Type }>

const SECOND = 1e6
/** Bounds the adopted configurations that are tracked until they settle. Older ones are dropped. */
const UNSETTLED_MAX = 1024

/** A local shard, as `/v1/status` reports it. `peer` is the other group of its handoff, or 0. */
export type HeldShard = { readonly shard: number; readonly phase: string; readonly peer: number }

export class ShardMetrics {
  /** The newest configuration that this replica has received as leader; -1 for none. */
  heard = -1
  /** The newest configuration whose handoffs are all complete; -1 for none. */
  settled = -1
  readonly handoffs = { in: 0, out: 0 }
  readonly compared = { equal: 0, different: 0 }
  readonly bytes = { in: 0, out: 0 }
  readonly keys = { in: 0, out: 0 }
  readonly phases = {
    receive: new Histogram(LONG),
    send: new Histogram(LONG),
    sweep: new Histogram(LONG),
  } as const
  readonly reconfigurations = new Histogram(LONG)
  /** Configuration changes, by operation and result. */
  readonly changes = new NamedCounts()
  movedShards = 0
  /** The controller's steps while this replica led, by op and purpose. */
  readonly steps = new NamedCounts()
  /** Outgoing handoffs that were cancelled. */
  cancelled = 0
  /** Retried requests that their session deduplicated. */
  repeated = 0
  /** Idle sessions that were retired. */
  retired = 0
  /** Keys that were deleted because their TTL ended. */
  expired = 0
  /** Transactions whose coordinator is in this group, by outcome. */
  readonly atomic = { done: 0, failed: 0, late: 0 }
  /** Shards that a forced recovery acted on, by outcome. */
  readonly reconciled = { suspended: 0, fenced: 0, resumed: 0, dropped: 0, lost: 0, reopened: 0 }
  /** Transactions that a forced recovery left in doubt, by outcome. */
  readonly resolved = { committed: 0, aborted: 0, missing: 0 }
  readonly byKey = new KeyMetrics()
  private readonly gid: number
  /** Configuration number → when it was adopted, in µs. */
  private readonly adoptedAt = new Map<number, number>()
  /** Shard → when its handoff began, and when its current phase did. */
  private readonly moving = new Map<number, { readonly since: number; phaseSince: number }>()

  /** `gid` is the local group. */
  constructor(gid: number) {
    this.gid = gid
  }

  on(event: ShardkvEvent, micros: number): void {
    switch (event.type) {
      case 'keySampled':
      case 'keyConflicted':
      case 'lockWaited':
        return this.byKey.on(event, micros)
      case 'requestRepeated':
        this.repeated += 1
        return
      case 'handoffChunk':
        this.keys[event.direction] += event.keys
        this.bytes[event.direction] += event.bytes
        return
      case 'membersConfigLogged':
        return // its gauge is read from the status
      case 'configHeard':
        this.heard = Math.max(this.heard, event.config)
        return
      case 'configAdopted':
        return this.onAdopted(event, micros)
      case 'configSettled':
        return this.onSettled(event, micros)
      case 'handoffFrozen':
        return this.onFrozen(event, micros)
      case 'handoffPlanned':
      case 'handoffAwaited':
        return this.begin(event.shard, micros)
      case 'handoffInstalled':
        return this.onInstalled(event, micros)
      case 'handoffReleased':
        return this.onReleased(event, micros)
      case 'handoffCancelled':
        this.moving.delete(event.shard)
        if (event.from === this.gid) this.cancelled += 1
        return
      case 'shardSwept':
        return this.onSwept(event, micros)
      case 'sessionsRetired':
        this.retired += event.count
        return
      case 'atomicDecided':
        this.atomic[event.outcome] += 1
        if (event.isLeader && event.reason !== undefined) this.byKey.onAborted(event.reason)
        return
      case 'writesPaused':
        return this.byKey.onPaused(event)
      case 'keysExpired':
        this.expired += event.count
        return
      case 'shardsReconciled':
        this.reconciled[event.outcome] += event.shards.length
        return
      case 'transactionResolved':
        this.resolved[event.outcome] += 1
        return
      case 'shardCompared':
        this.compared[event.isEqual ? 'equal' : 'different'] += 1
        return
      case 'copyDiffers': // these two are only logged
      case 'dataMissing':
      case 'handoffAcknowledged': // counted at the release that follows
      case 'atomicBegun': // transactions are counted when decided
      case 'atomicHeld':
      case 'atomicFinished':
        return
      default:
        return unreachable(event)
    }
  }

  private onAdopted({ config }: Of<'configAdopted'>, micros: number): void {
    this.adoptedAt.set(config, micros)
    const [oldest] = this.adoptedAt.keys()
    if (this.adoptedAt.size > UNSETTLED_MAX && oldest !== undefined) this.adoptedAt.delete(oldest)
  }

  /** Records how long this configuration, and all older ones, took to complete their handoffs. */
  private onSettled({ config }: Of<'configSettled'>, micros: number): void {
    this.settled = config
    for (const [num, at] of this.adoptedAt) {
      if (num > config) continue
      this.adoptedAt.delete(num)
      if (micros > at) this.reconfigurations.add((micros - at) / SECOND)
    }
  }

  /**
   * Records that an outgoing shard was frozen. A shard frozen for group 0 (no owner) stays here,
   * and is not a handoff.
   */
  private onFrozen({ shard, to }: Of<'handoffFrozen'>, micros: number): void {
    const handoff = this.moving.get(shard)
    if (handoff !== undefined) handoff.phaseSince = micros
    else if (to !== 0) this.begin(shard, micros)
  }

  /** Counts an incoming handoff, unless the shard is new or its data had stayed here. */
  private onInstalled({ shard, from }: Of<'handoffInstalled'>, micros: number): void {
    const handoff = this.moving.get(shard)
    this.moving.delete(shard)
    if (from === 0 || from === this.gid) return
    this.handoffs.in += 1
    if (handoff !== undefined && micros > handoff.since)
      this.phases.receive.add((micros - handoff.since) / SECOND)
  }

  private onReleased({ shard }: Of<'handoffReleased'>, micros: number): void {
    this.handoffs.out += 1
    const handoff = this.moving.get(shard)
    if (handoff === undefined) return
    if (micros > handoff.phaseSince) this.phases.send.add((micros - handoff.phaseSince) / SECOND)
    handoff.phaseSince = micros
  }

  private onSwept({ shard }: Of<'shardSwept'>, micros: number): void {
    const handoff = this.moving.get(shard)
    this.moving.delete(shard)
    if (handoff !== undefined && micros > handoff.phaseSince) {
      this.phases.sweep.add((micros - handoff.phaseSince) / SECOND)
    }
  }

  onRefused({ op, kind }: Extract<ShardmasterEvent, { type: 'changeRefused' }>): void {
    this.changes.add(`${op} ${kind}`)
  }

  onDecided({ cause, movedShards }: Extract<ShardmasterEvent, { type: 'configDecided' }>): void {
    if (cause.op === 'init') return
    this.changes.add(`${cause.op} decided`)
    this.movedShards += movedShards
  }

  onFleetChanged({ entry, isLeader }: Extract<ShardmasterEvent, { type: 'fleetChanged' }>): void {
    if (isLeader && entry.purpose !== null) this.steps.add(`${entry.op} ${entry.purpose}`)
  }

  /**
   * The age in seconds of the oldest unfinished handoff. Deleting a released shard is not counted,
   * since no request waits for it. A handoff that began before this process counts from the first
   * scrape. Also forgets handoffs that ended without an event, as when a snapshot was installed.
   */
  oldestAge(held: readonly HeldShard[], micros: number): number {
    const inTransit = new Map(held.filter(isMoving).map(({ shard, phase }) => [shard, phase]))
    for (const shard of this.moving.keys()) if (!inTransit.has(shard)) this.moving.delete(shard)
    let oldest = micros
    for (const [shard, phase] of inTransit) {
      if (!this.moving.has(shard)) this.begin(shard, micros)
      if (phase === 'releasing') continue
      oldest = Math.min(oldest, this.moving.get(shard)?.since ?? micros)
    }
    return (micros - oldest) / SECOND
  }

  private begin(shard: number, micros: number): void {
    this.moving.set(shard, { since: micros, phaseSince: micros })
  }
}

/** Whether the shard is part of a handoff between two groups. */
export function isMoving({ phase, peer }: HeldShard): boolean {
  return phase === 'awaited' || phase === 'releasing' || (peer !== 0 && phase !== 'kept')
}
