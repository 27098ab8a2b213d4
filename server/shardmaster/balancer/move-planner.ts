// Decides which shards the balancer moves next. These rules keep shards from going back and forth:
//
// 1. Size goes first. A move for load never makes sizes uneven, and swaps shards where it would.
// 2. A move for load must have helped through most of the last day.
// 3. A move for size against the direction of an earlier one must also suit the day's peak sizes.
// 4. No shard returns to a group from which the balancer has recently taken it. As a last
//    resort, a move for load may correct one for size, which had no evidence of the load.

import { assert } from '../../base/assert.ts'
import { bytesText } from '../../base/bytes-text.ts'
import { periodText } from '../../base/duration.ts'
import { pinnedOf } from '../changes/change.ts'
import type { ShardSize } from '../changes/sizes.ts'
import type { Config, ShardMove } from '../config/config.ts'
import type { ReasonedStep } from '../fleet/step.ts'
import type { Weight } from '../operation.ts'
import { evensAlike, fitsDisks, helpsThroughout, keepsEven } from './constraints.ts'
import type { Room } from './disks.ts'
import type { OwnMove, RecentMoves } from './recent-moves.ts'
import type { BalancerStatus } from './settings.ts'
import { type Constraint, findTransfer, type Pair, Scale, type Transfer } from './transfer.ts'
import { EVIDENCE_HOURS, type UsageHistory } from './usage-history.ts'

/** A group within this many bytes, or requests a second, of its share is even. */
const SLACK_MIN: Readonly<Record<Weight, number>> = { bytes: 4 * 2 ** 20, load: 20 }
/** A load that lasts fewer hours a day is a burst. */
const BUSY_HOURS_MIN = 6
/** A step ends with the shard that reaches this size, so that other work can come between. */
const STEP_BYTES = 2 ** 30
/** A step that also suits the load may be this much smaller. Less would take too many steps. */
const PREFERRED_SHARE_MIN = 1 / 8
/**
 * This long after the last move the load's tolerance widens, or noise would sooner or later carry a
 * group that was left just inside it over the limit.
 */
const RESTED = { afterMs: (EVIDENCE_HOURS + 1) * 3_600_000, tolerance: 0.18 }
const NOUNS: Readonly<Record<Weight, string>> = { bytes: 'size', load: 'load' }

export type MoveInputs = {
  readonly config: Config
  /** By shard. */
  readonly sizes: readonly ShardSize[]
  readonly usage: UsageHistory
  /** The latest configuration's number when `usage` began. */
  readonly usageSince: number
  readonly recent: RecentMoves
  readonly room: Room
  readonly holdMs: number
  readonly wallMs: number
}

/** A step, or why there is none. */
export type Proposal = ReasonedStep | BalancerStatus

/** `skew` is 0 unless a move would help, at once or when a hold has ended. */
export type Assessment = { readonly proposal: Proposal; readonly skew: number }

/** The rules that a search leaves out, to find out whether they are in the way. */
type Waiver = 'holds' | 'holds and room' | null

export class MovePlanner {
  private readonly inputs: MoveInputs
  private readonly scales: Readonly<Record<Weight, Scale>>
  private readonly pinned: ReadonlySet<number>
  private hours: readonly Scale[] | null = null
  private peaks: Scale | null = null

  constructor(inputs: MoveInputs) {
    const { config, sizes, usage, recent, wallMs } = inputs
    const hasRested = wallMs - (recent.movedAt ?? wallMs) >= RESTED.afterMs
    const bytes = sizes.map(size => size.bytes)
    this.inputs = inputs
    this.pinned = new Set(pinnedOf(config))
    this.scales = {
      bytes: new Scale(config, bytes, SLACK_MIN.bytes),
      load: new Scale(
        config,
        usage.loads,
        SLACK_MIN.load,
        hasRested ? RESTED.tolerance : undefined,
      ),
    }
  }

  plan(by: Weight): Assessment {
    const { usage, holdMs } = this.inputs
    const { skew } = this.scales[by]
    const uneven = `the groups differ in ${NOUNS[by]}`
    const none = (state: BalancerStatus['state'], reason: string) => ({
      proposal: { state, reason },
      skew: 0,
    })
    if (skew === 0) return none('resting', `the groups have about the same ${NOUNS[by]}`)
    if (by === 'load' && !usage.isComplete)
      return none(
        'resting',
        `${uneven}, which this leader has watched for ${usage.hours.length} of ${EVIDENCE_HOURS} hours`,
      )
    const ideal = this.search(by, 'holds and room')
    if (ideal === null)
      return none(
        'resting',
        `${uneven}, but no move would help for long: shards are pinned, too heavy or recently moved, or the skew comes and goes`,
      )
    const transfer = this.search(by, null)
    if (transfer !== null) return { proposal: this.stepOf(transfer, by), skew }
    if (this.search(by, 'holds') === null)
      return none(
        'blocked',
        `${uneven}, but a disk lacks room for a move from group ${ideal.from} to group ${ideal.to}: add space`,
      )
    const hold = `shards that were moved by hand stay for ${periodText(holdMs)}`
    return {
      ...none('waiting', `${uneven}, but ${hold}: shardctl balancer on --hold changes that`),
      skew,
    }
  }

  private search(by: Weight, waiver: Waiver): Transfer | null {
    const { room, sizes, recent } = this.inputs
    const { bytes, load } = this.scales
    const find = (
      own: (pair: Pair) => readonly Constraint[],
      final = recent.own,
    ): Transfer | null => {
      const movable = (pair: Pair): readonly number[] => this.movable(pair, waiver, final)
      const constraints = (pair: Pair): readonly Constraint[] =>
        waiver === 'holds and room' ? own(pair) : [...own(pair), fitsDisks(room, sizes, pair)]
      return findTransfer({ scale: this.scales[by], movable, constraints }, this.destinations())
    }
    if (by === 'load') {
      const own = (pair: Pair): Constraint[] => [keepsEven(bytes, pair), this.lastingLoad(pair)]
      const final = recent.own.filter(move => move.isForLoad)
      return find(own) ?? (final.length < recent.own.length ? find(own, final) : null)
    }
    const any = find(pair => this.lastingSize(pair))
    if (any === null || waiver !== null) return any
    // Shards that suit the load too spare later moves.
    const preferring = (wish: (pair: Pair) => Constraint): Transfer | null => {
      const found = find(pair => [wish(pair), ...this.lastingSize(pair)])
      const isSizeable =
        found !== null &&
        bytes.sumOf(found.exchanges) >= PREFERRED_SHARE_MIN * bytes.sumOf(any.exchanges)
      return isSizeable ? found : null
    }
    return (
      preferring(pair => evensAlike(bytes, load, pair)) ??
      preferring(pair => keepsEven(load, pair)) ??
      any
    )
  }

  /** As in a join, a group with a pinned shard gets no others, unless every group has one. */
  private destinations(): readonly number[] {
    const { gids } = this.scales.bytes
    const reserved = new Set([...this.pinned].map(shard => this.inputs.config.shards[shard]))
    const open = gids.filter(gid => !reserved.has(gid))
    return open.length > 0 ? open : gids
  }

  /** `final`: the moves that may not be undone. */
  private movable(
    { from, to }: Pair,
    waiver: Waiver,
    final: readonly OwnMove[],
  ): readonly number[] {
    const { config, recent, holdMs, wallMs } = this.inputs
    if (!this.destinations().includes(to)) return []
    const taken = new Set(final.filter(move => move.from === to).map(({ shard }) => shard))
    const isHeld = (shard: number): boolean =>
      waiver === null && wallMs - holdMs < (recent.byHand.get(shard) ?? Number.NEGATIVE_INFINITY)
    const owned = [...config.shards.keys()].filter(shard => config.shards[shard] === from)
    return owned.filter(shard => !this.pinned.has(shard) && !taken.has(shard) && !isHeld(shard))
  }

  private lastingLoad(pair: Pair): Constraint {
    const { config, usage } = this.inputs
    this.hours ??= usage.hours.map(loads => new Scale(config, loads))
    return helpsThroughout(this.hours, BUSY_HOURS_MIN, pair)
  }

  private lastingSize(pair: Pair): readonly Constraint[] {
    const { config, recent, usage, usageSince } = this.inputs
    const opposite = [recent.gotIn.get(pair.from) ?? [], recent.gaveIn.get(pair.to) ?? []].flat()
    if (opposite.length === 0) return []
    this.peaks ??= new Scale(
      config,
      config.shards.map((_, shard) => usage.peakBytesOf(shard)),
    )
    // A new leader has not seen the sizes that caused the earlier move.
    const knowsPeaks = usage.isComplete || opposite.every(num => num > usageSince)
    return [helpsThroughout(knowsPeaks ? [this.peaks] : [], 1, pair)]
  }

  private stepOf({ from, to, exchanges }: Transfer, by: Weight): ReasonedStep {
    const moves: ShardMove[] = []
    const bytesOf = (some: readonly ShardMove[]): number =>
      some.reduce((sum, { shard }) => sum + this.scales.bytes.ofShard(shard), 0)
    for (const { out, back } of exchanges) {
      moves.push({ shard: out, gid: to })
      if (back !== null) moves.push({ shard: back, gid: from })
      if (bytesOf(moves) >= STEP_BYTES) break
    }
    assert(!moves.some(({ shard }) => this.pinned.has(shard)), 'the balancer moves no pinned shard')
    const parts = [to, from].flatMap(gid => {
      const some = moves.filter(move => move.gid === gid)
      const shards = some.length === 1 ? `shard ${some[0]?.shard}` : `${some.length} shards`
      return some.length === 0 ? [] : `${shards} (${bytesText(bytesOf(some))}) to group ${gid}`
    })
    const [more, less] = [this.scales[by].ofGroup(from), this.scales[by].ofGroup(to)]
    const cause =
      by === 'bytes'
        ? `group ${from} holds ${bytesText(more)} and group ${to} holds ${bytesText(less)}`
        : `over a day, group ${from} served ${Math.round(more)} requests a second and group ${to} served ${Math.round(less)}`
    const reason = `${cause}: moving ${parts.join(' and ')}`
    return { step: { op: 'move', moves, isForLoad: by === 'load' }, purpose: 'even-out', reason }
  }
}
