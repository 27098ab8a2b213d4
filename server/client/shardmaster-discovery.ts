// Where a client looks for the shardmasters: where it was told, where configurations say that they have moved to, and,
// where all have moved unseen, where the other nodes say.

import { nodesOf } from '../shardmaster/config.ts'
import type { ConfigView } from './config-decode.ts'

/** Longer than an election: others are asked when no shardmaster has helped for so long, and no more often. */
const LOST_MS = 1_000

export class Whereabouts {
  /** Those that were given, and where they have moved to since. */
  shardmasters: readonly string[]
  /** Who else was heard of last. */
  nodes: readonly string[] = []
  private readonly given: readonly string[]
  /** The newest configuration that told where they are: older ones name where they were. */
  private toldBy = -1
  /** Position of the shardmaster that answered last. */
  private preferred = 0
  /** Null: the last attempt was answered. */
  private lostAt: number | null = null

  constructor(given: readonly string[]) {
    this.given = given
    this.shardmasters = given
  }

  /** Whom to ask. */
  get present(): string {
    return this.shardmasters[this.preferred % this.shardmasters.length] ?? ''
  }

  onAnswered(): void {
    this.lostAt = null
  }

  /** The next one is asked from now on. Returns whether it is time to ask the `nodes` where they are. */
  onMissed(nowMs: number): boolean {
    this.preferred = (this.preferred + 1) % this.shardmasters.length
    this.lostAt ??= nowMs + LOST_MS
    if (nowMs < this.lostAt) return false
    this.lostAt = nowMs + LOST_MS
    return true
  }

  onConfig(config: ConfigView): void {
    if (config.num <= this.toldBy) return
    this.toldBy = config.num
    this.nodes = nodesOf(config)
    this.goTo(config.addresses?.['0'] ?? [])
  }

  onMembers(groups: ConfigView['groups']): void {
    this.nodes = nodesOf({ groups })
  }

  goTo(places: readonly string[]): void {
    const urls = places.filter(Boolean)
    if (urls.length === 0) return
    const { present } = this
    this.shardmasters = [...new Set([...urls, ...this.given])]
    this.preferred = Math.max(0, this.shardmasters.indexOf(present))
  }
}
