// Which node to ask for a key: the newest configuration that was seen, and per group the replica
// that answered last as its leader. Refusals teach it; the shardmasters are asked at most once per
// REFRESH_MS however many calls were sent the wrong way.

import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../base/bytes.ts'
import { nodesOf, shardOf } from '../shardmaster/config.ts'
import type { ConfigView } from './config-decode.ts'
import { TIMER_MS_MAX } from './deadline-list.ts'
import { FormerOwners, type Owner, ownerIn } from './former-owners.ts'
import { MoveSources } from './move-sources.ts'
import { noGroup, type Problem, ShardglassError } from './problem.ts'
import type { CallOptions } from './retry.ts'
import type { ShardmasterClient } from './shardmaster-client.ts'

/** Group 0 stands for any node at all. */
export type Target = Owner & { readonly shard: number; readonly base: string }

export type NodesOptions = CallOptions & { readonly shard?: number | undefined }

/** What a refusal teaches about the next attempt. */
export type Lesson =
  /** Another replica is said to serve: ask it at once. */
  | 'elsewhere'
  /** A newer configuration is to be fetched first. */
  | 'config'
  /** The one who refused has still to catch up, or knows no better. */
  | 'wait'

/** A move of shards turns away all clients at once: no storm on the shardmasters. */
const REFRESH_MS = 100
/** Calls wait for it: where shardmasters are silent, they go on with what is known. */
const REFRESH_TIMEOUT_MS = 2_000
/** All that are known may have been replaced: after so long, nodes are asked meanwhile where they are now. */
const FIND_AFTER_MS = 200

/** Another replica of the group would say the same, or knows less. */
const NOT_ITS_FAULT = new Set([
  'shard-moving',
  'overloaded',
  'key-locked',
  'restoring',
  'no-group',
  'too-many-requests',
])

/** A leader that was cut off does not know it for a while, nor does a node that passes requests on to
 * it: by this time another may lead. */
const NODE_PATIENCE_MS = 500

/**
 * A group that waits for one move adopts no further configuration, perhaps for minutes, and its shards are served
 * where they were. A node that showed so finds them for this long.
 */
const LAG_MS = 2_000
const DIRECT = { 'shardglass-direct': '1' }

/** Nodes that pass requests on themselves, as the replicas of one group that has all shards. */
function anyOf(endpoints: readonly string[]): ConfigView {
  return { num: 0, shards: [0], groups: { 0: endpoints }, partitioner: 'hash', cause: {}, at: 0 }
}

export class Router {
  /** For how long one node is waited for at first, ms: no end where there is no other. */
  readonly patienceMs: number
  /** Null for those who know none: any of some nodes is asked. */
  private readonly shardmasters: ShardmasterClient | null
  private config: ConfigView | null
  /** gid → position of the replica to ask. */
  private readonly leaders = new Map<number, number>()
  /**
   * gid → whose turn it was, of all. Not simply the next after the one that failed: of two that are
   * cut off from the rest one may name the other for ever.
   */
  private readonly turns = new Map<number, number>()
  /** Base URL → until when it is left to that node to pass requests on, ms. */
  private readonly lagging = new Map<string, number>()
  private readonly formerOwners = new FormerOwners()
  private readonly sources: MoveSources
  private refreshing: Promise<ShardglassError | null> | null = null
  private refreshedAt = Number.NEGATIVE_INFINITY

  constructor(shardmasters: ShardmasterClient | null, endpoints: readonly string[] = []) {
    this.shardmasters = shardmasters
    this.sources = new MoveSources(shardmasters, this.formerOwners)
    this.config = shardmasters === null ? anyOf(endpoints) : null
    const isOnly = shardmasters === null && endpoints.length === 1
    this.patienceMs = isOnly ? Number.POSITIVE_INFINITY : NODE_PATIENCE_MS
  }

  /** For a request to this node: it is to refuse what it does not serve, unless it knows better who does. */
  headersFor(base: string): Readonly<Record<string, string>> {
    const lagsUntil = this.lagging.get(base)
    if (lagsUntil !== undefined && performance.now() >= lagsUntil) this.lagging.delete(base)
    return this.shardmasters === null || this.lagging.has(base) ? {} : DIRECT
  }

  /** The newest configuration seen; asks for one if there is none. Throws ShardglassError. */
  async latest(options: CallOptions): Promise<ConfigView | null> {
    if (this.shardmasters === null) return null
    if (this.config === null) this.note(await this.shardmasters.query(-1, options))
    return this.config
  }

  /** All nodes that have a group, as far as is known; with a shard, only those of its group. */
  async nodes({ shard, ...options }: NodesOptions): Promise<readonly string[]> {
    await this.latest(options)
    const { config } = this
    if (config === null) return []
    const own = shard === undefined ? [] : ownerIn(config, shard).servers.filter(url => url !== '')
    return [...new Set([...(own.length > 0 ? own : nodesOf(config)), ...this.sources.nodes(shard)])]
  }

  /** One of the `nodes` has failed: its group may have left, or never have come. */
  onNodeFailed(): void {
    void this.refresh()
    void this.sources.find()
  }

  /** Null when no group owns the key's shard, as far as is known. */
  target(key: ByteString): Target | null {
    const { config } = this
    if (config === null) return null
    const shard = shardOf(key, config.partitioner, config.shards.length)
    const owner = this.ownerOf(config, shard)
    const { gid, servers } = owner
    const base = servers[this.turnOf(owner)]
    return base === undefined ? null : { gid, servers, shard, base }
  }

  /** Why `target` is null. Without a configuration nothing is known about groups. */
  whyNoTarget(): ShardglassError {
    if (this.config !== null) return noGroup("no group owns the key's shard")
    const detail = 'no shardmaster has responded yet'
    const silence = { code: 'timeout', detail, outcome: 'not_applied' } as const
    return this.shardmasters?.outage ?? new ShardglassError(silence)
  }

  private ownerOf(config: ConfigView, shard: number): Owner {
    return this.formerOwners.of(shard) ?? ownerIn(config, shard)
  }

  /** `atMs`: of `performance.now()`. */
  onServed({ gid }: Target, atMs: number): void {
    this.formerOwners.onServed(gid, atMs)
    this.sources.onServed(gid)
  }

  /** Who serves the lowest of these keys' shards: an atomic change is decided there. */
  home(keys: readonly ByteString[]): Target | null {
    const { config } = this
    if (config === null) return null
    const shardIn = (key: ByteString) => shardOf(key, config.partitioner, config.shards.length)
    const [first] = [...keys].sort((one, other) => shardIn(one) - shardIn(other))
    return first === undefined ? null : this.target(first)
  }

  /** Position of the replica to ask: nobody that was removed. */
  private turnOf({ gid, servers }: Owner): number {
    let position = (this.leaders.get(gid) ?? 0) % Math.max(1, servers.length)
    while (servers[position] === '') position = (position + 1) % servers.length
    return position
  }

  /** Asks the shardmasters, unless they are being asked. Gives what went wrong; it never rejects. */
  refresh(): Promise<ShardglassError | null> {
    this.refreshing ??= this.fetch().finally(() => {
      this.refreshing = null
    })
    return this.refreshing
  }

  /** This replica did not serve: the next one is asked next, unless somebody moved on already. */
  suspect(target: Target): void {
    this.formerOwners.onFailed(target.gid)
    this.sources.onFailed(target)
    const { servers } = target
    const position = this.turnOf(target)
    if (servers[position] !== target.base) return
    let turn = (this.turns.get(target.gid) ?? position) + 1
    // A leader was named out of turn, so the next turn may be its own.
    const last = turn + servers.length
    while (turn < last && ['', target.base].includes(servers[turn % servers.length] ?? ''))
      turn += 1
    this.turns.set(target.gid, turn)
    this.leaders.set(target.gid, turn % servers.length)
  }

  learn(target: Target, problem: Problem): Lesson {
    if (this.shardmasters === null) {
      this.suspect(target)
      return 'wait'
    }
    const known = this.config?.num ?? -1
    const isOtherGroup = problem.gid !== null && problem.gid !== target.gid
    if (isOtherGroup && this.goesOnTo(target) === problem.gid) return 'elsewhere'
    if (isOtherGroup && (problem.config ?? known) < known) {
      this.lagging.set(target.base, performance.now() + LAG_MS)
      return 'wait'
    }
    if (isOtherGroup) return 'config'
    // Also with a newer configuration: who names the leader may be stopping, and cannot be asked again.
    if (problem.leader !== null) this.leaders.set(target.gid, problem.leader)
    if ((problem.config ?? -1) > known) return 'config'
    if (problem.leader !== null) return 'elsewhere'
    // It runs, but has not formed its group or cannot reach the shardmasters.
    if (problem.code === 'no-group') this.sources.onFailed(target)
    if (!NOT_ITS_FAULT.has(problem.code)) this.suspect(target)
    return 'wait'
  }

  /** The group has given the shard away: which one is asked from now on. */
  private goesOnTo({ gid, shard }: Target): number | null {
    this.formerOwners.onRefused(gid, shard)
    return this.config === null ? null : this.ownerOf(this.config, shard).gid
  }

  /**
   * Asks now and then while nobody calls, too: machines may be replaced one by one, until none is left that it
   * knows. Whoever forgets to end it, and the router, leaves nothing behind.
   */
  keepUp(everyMs: number): () => void {
    const self = new WeakRef<Router>(this)
    const timer = setInterval(
      () => {
        const router = self.deref()
        if (router === undefined) clearInterval(timer)
        else if (router.config !== null) router.refresh()
      },
      Math.min(everyMs, TIMER_MS_MAX),
    )
    timer.unref()
    return () => clearInterval(timer)
  }

  private async fetch(): Promise<ShardglassError | null> {
    if (this.shardmasters === null) return null
    const waitMs = this.refreshedAt + REFRESH_MS - performance.now()
    if (waitMs > 0) await sleep(waitMs, undefined, { ref: false })
    this.refreshedAt = performance.now()
    const { shardmasters } = this
    const find = () => shardmasters.findBy(this.config === null ? [] : nodesOf(this.config))
    const timer = setTimeout(find, FIND_AFTER_MS).unref()
    const failure = await this.ask(shardmasters).finally(() => clearTimeout(timer))
    const isAnswered = failure === null || failure.status !== null
    if (isAnswered || !(await find())) return failure
    return await this.ask(shardmasters)
  }

  private async ask(shardmasters: ShardmasterClient): Promise<ShardglassError | null> {
    try {
      this.note(await shardmasters.query(-1, { timeoutMs: REFRESH_TIMEOUT_MS }))
      return null
    } catch (error) {
      if (error instanceof ShardglassError) return error
      throw error
    }
  }

  private note(config: ConfigView): void {
    if (this.config !== null && config.num <= this.config.num) return
    if (this.config !== null) this.formerOwners.onConfig(this.config, config)
    this.sources.onConfig()
    this.config = config
  }
}
