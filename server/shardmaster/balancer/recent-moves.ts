// The moves of the last week, by people and by the balancer. They are read from the history of
// configurations, so a new leader knows them too.

import type { StoreReader } from '../../base/store.ts'
import type { Config } from '../config/config.ts'
import type { ConfigHistory } from '../config/history.ts'
import { CONTROLLER } from '../fleet/step.ts'
import { HOLD_MS_MAX } from './settings.ts'

const REMEMBERED_MS = HOLD_MS_MAX
/** A new leader reads at least this far back, for the directions of older moves. */
const REMEMBERED_CONFIGS = 1_000
/** Bounds the time that one call takes to decode configurations. */
const READS_MAX = 200

/** `num` and `at` are those of the configuration. */
export type OwnMove = Pick<Config, 'num' | 'at'> & {
  readonly shard: number
  readonly from: number
  readonly to: number
  readonly isForLoad: boolean
}

export class RecentMoves {
  /** Shard → when a person last moved it or cancelled its move, in ms since 1970. */
  readonly byHand = new Map<number, number>()
  /** The balancer's moves, oldest first. A join or leave reshuffles the shards, and voids them. */
  own: OwnMove[] = []
  /**
   * Gid → the first configuration in which the balancer took a shard from the group, or gave it one.
   * These outlast the week, or a daily pattern would move shards back and forth once a week.
   */
  readonly gaveIn = new Map<number, number>()
  readonly gotIn = new Map<number, number>()
  /** When the balancer last moved shards, and last did for load, in ms since 1970. */
  movedAt: number | null = null
  forLoadAt: number | null = null
  private last: Config | null = null

  /** Reads on in the history. Returns whether it has reached the latest configuration. */
  follow(history: ConfigHistory, store: StoreReader, wallMs: number): boolean {
    const since = wallMs - REMEMBERED_MS
    this.last ??= lastBefore(since, history, store)
    for (let reads = 0; this.last !== null && reads < READS_MAX; reads++) {
      const next = history.read(store, history.successor(this.last.num))
      if (next === null) break
      this.note(this.last, next)
      this.last = next
    }
    this.own = this.own.filter(({ at }) => at > since)
    return this.last?.num === history.latestNum
  }

  private noteOwn(move: OwnMove): void {
    this.own.push(move)
    this.movedAt = move.at
    if (move.isForLoad) this.forLoadAt = move.at
    if (!this.gaveIn.has(move.from)) this.gaveIn.set(move.from, move.num)
    if (!this.gotIn.has(move.to)) this.gotIn.set(move.to, move.num)
  }

  private note(before: Config, { cause, shards, num, at }: Config): void {
    if (cause.op === 'join' || cause.op === 'leave') {
      this.own = []
      this.movedAt = null
      this.forLoadAt = null
      this.gaveIn.clear()
      this.gotIn.clear()
    }
    if (cause.op !== 'move' && cause.op !== 'moves' && cause.op !== 'cancelled') return
    const isForLoad = cause.op === 'moves' && cause.isForLoad === true
    for (const [shard, to] of shards.entries()) {
      const from = before.shards[shard] ?? 0
      if (from === to) continue
      if (cause.actor === CONTROLLER) this.noteOwn({ shard, from, to, num, at, isForLoad })
      else this.byHand.set(shard, at)
    }
  }
}

/** Where to begin reading, to cover all since this time. Never before the history's last gap. */
function lastBefore(wallMs: number, history: ConfigHistory, store: StoreReader): Config | null {
  let [low, high] = [history.first, history.latestNum - REMEMBERED_CONFIGS]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if ((history.read(store, middle)?.at ?? 0) <= wallMs) low = middle
    else high = middle - 1
  }
  return history.read(store, low)
}
