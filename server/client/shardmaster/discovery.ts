// Tracks the shardmasters' addresses. They come from the client's options, from configurations,
// and, if all shardmasters have moved unnoticed, from other nodes.

import { nodesOf } from '../../shardmaster/config/config.ts'
import type { ConfigView } from './config-decode.ts'

/** One address may stand for several shardmasters. */
const ROUND_MISSES_MIN = 3
/** In a long outage, the other nodes are asked after this many attempts, or about once a second. */
const MISSES_PER_ASK_MAX = 8

export class ShardmasterDiscovery {
  /** The shardmasters' base URLs: the last learned ones, followed by the configured ones. */
  shardmasters: readonly string[]
  /** The last known addresses of the other nodes. */
  nodes: readonly string[] = []
  private readonly configured: readonly string[]
  /** The number of the newest configuration seen. Older configurations name outdated addresses. */
  private configNum = -1
  /** Index of the shardmaster that gets the next attempt. */
  private preferred = 0
  /** The failed attempts since the last response, and after how many the `nodes` are asked next. */
  private misses = 0
  private askAfter = 0
  private nodeTurns = 0

  constructor(configured: readonly string[]) {
    this.configured = configured
    this.shardmasters = configured
  }

  /** The base URL for the next attempt. */
  get current(): string {
    return this.shardmasters[this.preferred % this.shardmasters.length] ?? ''
  }

  /** Whether the address comes from the cluster, where an operator may have mistyped it. */
  isLearned(base: string): boolean {
    return this.configured.length > 0 && !this.configured.includes(base)
  }

  /** Each of the `nodes` in turn. */
  nextNode(): string {
    return this.nodes[this.nodeTurns++ % this.nodes.length] ?? ''
  }

  /** The other addresses that could serve a call, or name a shardmaster that does. */
  othersThan(base: string): readonly string[] {
    return [...new Set([...this.shardmasters, ...this.nodes])].filter(url => url !== base)
  }

  onAnswered(): void {
    this.misses = 0
    this.askAfter = 0
  }

  /**
   * Moves on from `base` to the next shardmaster, unless a concurrent call has. Returns
   * whether it is time to ask the `nodes` for addresses: after a failure at each shardmaster or a
   * silent one, which has cost as much time, and then ever more rarely.
   */
  onMissed(base: string, wasSilent: boolean): boolean {
    if (base === this.current) this.preferred = (this.preferred + 1) % this.shardmasters.length
    const round = Math.max(ROUND_MISSES_MIN, this.shardmasters.length)
    this.misses += wasSilent ? round : 1
    if (this.misses < Math.max(round, this.askAfter)) return false
    this.askAfter = this.misses + Math.min(this.misses, MISSES_PER_ASK_MAX)
    return true
  }

  onConfig(config: ConfigView): void {
    if (config.num <= this.configNum) return
    this.configNum = config.num
    this.nodes = nodesOf(config)
    this.setAddresses(config.addresses?.['0'] ?? [])
  }

  onMembers(groups: ConfigView['groups']): void {
    this.nodes = nodesOf({ groups })
  }

  setAddresses(addresses: readonly string[]): void {
    const urls = addresses.filter(Boolean)
    if (urls.length === 0) return
    const { current } = this
    this.shardmasters = [...new Set([...urls, ...this.configured])]
    this.preferred = Math.max(0, this.shardmasters.indexOf(current))
  }
}
