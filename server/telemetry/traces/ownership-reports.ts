// A leader's periodic report of the shards that its group serves, from which the archive's audit
// checks that no two groups serve a shard at once. Each response of the archive carries a *stamp*
// of its logical clock. A report echoes the newest stamp that arrived before a quorum confirmed
// this leader, which lets the audit order reports without trusting any wall clock.

import type { Attestation } from '../../base/ownership.ts'
import { ATTR, EVENT, SPAN } from '../otlp/span-model.ts'
import { auditSpan } from './audit-spans.ts'
import { randomTraceId, type SpanEvent } from './span.ts'
import type { SpanContext } from './span-context.ts'

export const OWNERSHIP_TICK_MS = 1_000
/** After a change, a report is sent on this many ticks in a row, and then on every TICKS-th. */
const TICKS = 5
/** The most stamps that are kept. Fewer than this arrive between two heartbeats. */
const STAMPS_MAX = 16
/** The most shard ranges in one event, since the archive cuts texts at 2,048 characters. */
const RANGES_PER_EVENT = 150

export class OwnershipReports {
  private readonly context: SpanContext
  /** The latest stamps with their arrival times, newest first. */
  private stamps: readonly { readonly stamp: string; readonly at: number }[] = []
  private previous: Attestation | null = null
  private sequence = 0
  private ticks = 0

  constructor(context: SpanContext) {
    this.context = context
  }

  onStamp(stamp: string): void {
    this.stamps = [{ stamp, at: this.context.clock() }, ...this.stamps].slice(0, STAMPS_MAX)
  }

  /**
   * Makes reports frequent again. Call it when the leader or the served shards may have changed.
   */
  onChange(): void {
    this.ticks = 0
  }

  tick(attest: () => Attestation | null): void {
    this.ticks += 1
    if (this.ticks > TICKS && this.ticks % TICKS !== 0) return
    const attestation = attest()
    if (attestation !== null) this.report(attestation)
    this.previous = attestation
  }

  private report(attestation: Attestation): void {
    const { context } = this
    const { ballot, slot, config, digest, shardCount, confirmedAt } = attestation
    this.sequence += 1
    const attributes = {
      [ATTR.ballot]: ballot,
      [ATTR.sequence]: this.sequence,
      [ATTR.stamp]: this.stamps.find(({ at }) => at < confirmedAt)?.stamp ?? '',
      [ATTR.slot]: slot,
      [ATTR.config]: config,
      [ATTR.digest]: digest,
      [ATTR.shardCount]: shardCount,
    }
    const [traceId, events] = [randomTraceId(), this.eventsOf(attestation)]
    context.spans(auditSpan(context, { name: SPAN.ownership, traceId, attributes, events }))
  }

  private eventsOf({ served }: Attestation): readonly SpanEvent[] {
    const at = this.context.time.of(this.context.clock())
    const shards = [...served.keys()].sort((a, b) => a - b)
    const isKept = (shard: number) => this.previous?.served.get(shard) === served.get(shard)
    const events = (name: string, some: readonly number[]) =>
      rangeTexts(some).map(text => ({ name, at, attributes: { [ATTR.served]: text } }))
    const fresh = shards.filter(shard => !isKept(shard))
    return [...events(EVENT.stillServes, shards.filter(isKept)), ...events(EVENT.serves, fresh)]
  }
}

/** Ascending numbers as texts such as `0-31,40`. */
function rangeTexts(shards: readonly number[]): readonly string[] {
  const ranges: string[] = []
  let first = 0
  for (const [index, shard] of shards.entries()) {
    if (shards[index - 1] !== shard - 1) first = shard
    if (shards[index + 1] === shard + 1) continue
    ranges.push(first === shard ? `${shard}` : `${first}-${shard}`)
  }
  const texts: string[] = []
  while (ranges.length > 0) texts.push(ranges.splice(0, RANGES_PER_EVENT).join())
  return texts
}
