// Tracks the shardmasters' addresses. They come from the client's options, from configurations,
// and, if all shardmasters have moved unnoticed, from other nodes.

import { nodesOf } from '../../shardmaster/config/config.ts'
import type { ConfigView } from './config-decode.ts'

/**
 * After this long without a usable shardmaster, other nodes are asked for addresses, at most once
 * per interval. The interval is longer than an election.
 */
const ASK_NODES_AFTER_MS = 1_000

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
  /** When to ask the `nodes`, ms of `performance.now()`. Null after a successful attempt. */
  private askNodesAt: number | null = null
  private nodeTurns = 0

  constructor(configured: readonly string[]) {
    this.configured = configured
    this.shardmasters = configured
  }

  /** The base URL for the next attempt. */
  get current(): string {
    return this.shardmasters[this.preferred % this.shardmasters.length] ?? ''
  }

  /** Each of the `nodes` in turn. */
  nextNode(): string {
    return this.nodes[this.nodeTurns++ % this.nodes.length] ?? ''
  }

  onAnswered(): void {
    this.askNodesAt = null
  }

  /**
   * Moves on from `base` to the next shardmaster, unless a concurrent call has. Returns
   * whether it is time to ask the `nodes` for addresses.
   */
  onMissed(base: string, nowMs: number): boolean {
    if (base === this.current) this.preferred = (this.preferred + 1) % this.shardmasters.length
    this.askNodesAt ??= nowMs + ASK_NODES_AFTER_MS
    if (nowMs < this.askNodesAt) return false
    this.askNodesAt = nowMs + ASK_NODES_AFTER_MS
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
