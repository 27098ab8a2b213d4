// Chooses the node for a key, from the newest known configuration and each group's presumed leader.
// Redirects and failures update both. The shardmasters are queried once per backoff at most,
// however many calls were misrouted. While none of them responds, nodes forward (fallback.ts).

import { clearInterval, setInterval } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ByteString } from '../../base/bytes.ts'
import { REQUEST_TIMEOUT_MS, ROUTE_RECHECK_MS } from '../../base/limits.ts'
import { nodesOf, shardOf } from '../../shardmaster/config/config.ts'
import { TIMER_MS_MAX } from '../calls/deadline-list.ts'
import { type Attempt, backoffMs, type CallOptions, CallTime, untilDone } from '../calls/retry.ts'
import { RetryBudget } from '../calls/retry-budget.ts'
import { noGroup, type Problem, ShardglassError } from '../problem.ts'
import { ON_MISS, type ShardmasterClient } from '../shardmaster/client.ts'
import type { ConfigView } from '../shardmaster/config-decode.ts'
import { UNTRACED } from '../trace/context.ts'
import { Detours, type Probe } from './detours.ts'
import { Fallback } from './fallback.ts'
import { FormerOwners, type Owner, ownerIn } from './former-owners.ts'
import { MoveSources } from './move-sources.ts'

/** Where to send a request. For endpoints, which forward it, `gid` is 0. */
export type Target = Owner & { readonly shard: number; readonly base: string }

export type NodesOptions = CallOptions & { readonly shard?: number | undefined }

/** What a rejection implies for the next attempt. */
export type RetryHint =
  /** Another node serves the key: retry there at once. */
  | 'elsewhere'
  /** Fetch a newer configuration first. */
  | 'config'
  /** Back off: the node is behind, or knows no better target. */
  | 'wait'

/** Rejections for which trying another replica of the group does not help. */
const GROUP_WIDE_CODES = new Set([
  'shard-moving',
  'overloaded',
  'key-locked',
  'restoring',
  'no-group',
  'too-many-requests',
])

const DIRECT = { 'shardglass-direct': '1' }

/** Presents the endpoints, which forward requests, as one group that owns the only shard. */
function anyOf(endpoints: readonly string[]): ConfigView {
  return { num: 0, shards: [0], groups: { 0: endpoints }, partitioner: 'hash', cause: {}, at: 0 }
}

export class Router {
  readonly retryBudget = new RetryBudget()
  /** False if the client has one endpoint and nothing else. */
  readonly hasOthers: boolean
  /** Null if the client has only endpoints. */
  private readonly shardmasters: ShardmasterClient | null
  private config: ConfigView | null
  /** Gid → index of the replica that gets the next request. */
  private readonly leaders = new Map<number, number>()
  /**
   * Gid → round-robin position over the replicas. Trying the successor of the failed replica is not
   * enough: two partitioned replicas may redirect to each other for ever.
   */
  private readonly turns = new Map<number, number>()
  /**
   * Base URL → until when that node may forward requests, ms of `performance.now()`. A group that
   * waits for a handoff adopts no further configuration, perhaps for minutes, and meanwhile its new
   * shards are served by their former owners.
   */
  private readonly lagging = new Map<string, number>()
  private readonly formerOwners = new FormerOwners()
  private readonly sources: MoveSources
  private readonly detours: Detours
  private readonly fallback: Fallback
  /** Every shardmaster has failed since the last configuration came. */
  private isOutage = false
  private refreshing: Promise<ShardglassError | null> | null = null
  /** The running fetch, which calls await only until they can go on without it. */
  private awaited: Promise<ShardglassError | null> = Promise.resolve(null)
  private stopAwaiting = (): void => undefined
  private refreshedAt = Number.NEGATIVE_INFINITY

  constructor(
    shardmasters: ShardmasterClient | null,
    endpoints: readonly string[] = [],
    probe: Probe = async () => true,
    servesKeys: Probe = probe,
  ) {
    this.fallback = new Fallback(shardmasters === null ? [] : endpoints, servesKeys)
    this.detours = new Detours(probe)
    this.shardmasters = shardmasters
    this.sources = new MoveSources(shardmasters, this.formerOwners)
    this.config = shardmasters === null ? anyOf(endpoints) : null
    this.hasOthers = shardmasters !== null || endpoints.length > 1
  }

  /**
   * Whether a node is to redirect instead of forwarding. Not so endpoints, nodes whose configuration
   * is outdated, and those whose leader this client cannot reach.
   */
  isDirect(base: string): boolean {
    if (this.detours.isForwarding(base) || this.fallback.servers.includes(base)) return false
    const lagsUntil = this.lagging.get(base)
    if (lagsUntil !== undefined && performance.now() >= lagsUntil) this.lagging.delete(base)
    return this.shardmasters !== null && !this.lagging.has(base)
  }

  /** The header that says so. */
  headersFor(base: string): Readonly<Record<string, string>> {
    return this.isDirect(base) ? DIRECT : {}
  }

  /** The newest known configuration, fetched if there is none yet. Throws ShardglassError. */
  async latest(options: CallOptions): Promise<ConfigView | null> {
    if (this.shardmasters === null) return null
    if (this.config === null) this.adopt(await this.shardmasters.query(-1, options))
    return this.config
  }

  /**
   * Waits until requests can be routed. Resolves to the configuration, or to null if they go to
   * endpoints for lack of one. Throws ShardglassError.
   */
  async ready(options: CallOptions): Promise<ConfigView | null> {
    if (this.config !== null || !this.fallback.isPossible)
      return this.latest({ ...options, ...UNTRACED })
    const time = new CallTime(options.timeoutMs ?? REQUEST_TIMEOUT_MS, options.signal)
    const isReady = (): boolean => this.config !== null || this.fallback.servers.length > 0
    return untilDone(time, async (): Promise<Attempt<ConfigView | null>> => {
      if (isReady()) this.catchUp(performance.now())
      const error = isReady() ? null : await time.during(this.refresh())
      if (isReady()) return { type: 'done', value: this.config }
      if (error !== null && error.code !== 'timeout') return { type: 'failed', error }
      return { type: 'again', error: this.whyNoTarget() }
    })
  }

  /** The known nodes of all groups; with a shard, only the nodes that may serve it. */
  async nodes({ shard, ...options }: NodesOptions): Promise<readonly string[]> {
    await this.ready(options)
    const { config, fallback } = this
    if (config === null) return fallback.servers
    const own = shard === undefined ? [] : ownerIn(config, shard).servers.filter(url => url !== '')
    const known = own.length > 0 ? own : nodesOf(config)
    return [...new Set([...known, ...this.sources.nodes(shard), ...fallback.servers])]
  }

  /**
   * Refreshes the routing state after one of the `nodes` has failed: its group may have left, or
   * may never have started.
   */
  onNodeFailed(): void {
    void this.refresh()
    void this.sources.find()
  }

  /** Where to send a request for the key; null if no group is known to own its shard. */
  target(key: ByteString): Target | null {
    const { config } = this
    const shard = config === null ? 0 : shardOf(key, config.partitioner, config.shards.length)
    const known = config === null ? null : this.ownerOf(config, shard)
    const owner = this.fallback.inPlaceOf(known) ?? known
    if (owner === null) return null
    const { gid, servers } = owner
    const base = servers[this.turnOf(owner)]
    return base === undefined ? null : { gid, servers, shard, base }
  }

  /** The error that explains why `target` returned null: no owner, or no configuration yet. */
  whyNoTarget(): ShardglassError {
    if (this.config !== null) return noGroup("no group owns the key's shard")
    const detail = 'no shardmaster has responded yet'
    const silence = { code: 'timeout', detail, outcome: 'not_applied' } as const
    return this.shardmasters?.outage ?? new ShardglassError(silence)
  }

  private ownerOf(config: ConfigView, shard: number): Owner {
    return this.formerOwners.of(shard) ?? ownerIn(config, shard)
  }

  /** Records that the target served a request at `atMs`, in ms of `performance.now()`. */
  onServed({ gid, base }: Target, atMs: number): void {
    this.detours.onResponse(base)
    this.formerOwners.onServed(gid, atMs)
    this.sources.onServed(gid)
    this.fallback.onServed(gid)
  }

  /**
   * Fetches a newer configuration that a successful response has named. A client whose leaders are
   * the last machines to be replaced would otherwise be left without any working address.
   */
  onConfigSeen(num: number, atMs: number): void {
    if (this.shardmasters === null) return
    if (this.config === null || num > this.config.num) this.catchUp(atMs)
  }

  /** Refreshes for calls that need no newer configuration yet. */
  private catchUp(nowMs: number): void {
    if (nowMs >= this.refreshedAt + ROUTE_RECHECK_MS) void this.refresh()
  }

  /**
   * The nodes that could serve the key in place of `base`, which has missed a probe. Its whole group
   * may be gone, so this also looks for a newer owner.
   */
  othersFor(base: string, key: ByteString): readonly string[] {
    const target = this.target(key)
    if (target === null) return []
    if (this.shardmasters !== null) this.catchUp(performance.now())
    this.sources.onFailed(target)
    return [...target.servers, ...this.fallback.servers].filter(url => url !== '' && url !== base)
  }

  /** The endpoint after `base`, for a client that has only endpoints, and more than one. */
  endpointAfter(base: string): string | undefined {
    const endpoints = this.shardmasters === null ? (this.config?.groups[0] ?? []) : []
    const next = endpoints[(endpoints.indexOf(base) + 1) % endpoints.length]
    return next === base ? undefined : next
  }

  /** The key that routes a transaction: the one in the lowest shard. */
  coordinatorKey(keys: readonly ByteString[]): ByteString {
    const { config } = this
    if (config === null) return ''
    const shardIn = (key: ByteString) => shardOf(key, config.partitioner, config.shards.length)
    return [...keys].sort((one, other) => shardIn(one) - shardIn(other))[0] ?? ''
  }

  /** Index of the replica to try. Skips removed replicas, whose address is ''. */
  private turnOf({ gid, servers }: Owner): number {
    let position = (this.leaders.get(gid) ?? 0) % Math.max(1, servers.length)
    while (servers[position] === '') position = (position + 1) % servers.length
    return position
  }

  /**
   * Fetches the configuration, or joins a running fetch. Resolves to the error, if there is one.
   */
  refresh(): Promise<ShardglassError | null> {
    if (this.refreshing !== null) return this.awaited
    const isNeedless = new Promise<null>(resolve => {
      this.stopAwaiting = () => resolve(null)
    })
    this.refreshing = this.fetch().finally(() => {
      this.refreshing = null
    })
    this.awaited = Promise.race([this.refreshing, isNeedless])
    return this.awaited
  }

  /** Records that the target did not respond. Redirects to it are not followed until it does. */
  suspect(target: Target): void {
    this.detours.onSilent(target.base)
    this.moveOn(target)
  }

  /**
   * Records that the target turned a request away. Another endpoint may serve it, whereas another
   * replica would only redirect to this one.
   */
  onRefused(target: Target): void {
    if (target.gid === 0) this.moveOn(target)
  }

  /** Moves on from a failed target to the next replica, unless another call has. */
  private moveOn(target: Target): void {
    this.formerOwners.onFailed(target.gid)
    this.sources.onFailed(target)
    this.fallback.onFailed(target)
    const { servers } = target
    const position = this.turnOf(target)
    if (servers[position] !== target.base) return
    let turn = (this.turns.get(target.gid) ?? position) + 1
    // Skip removed replicas and the failed target. The rotation may point at the target again if a
    // redirect chose it out of turn.
    const last = turn + servers.length
    while (turn < last && ['', target.base].includes(servers[turn % servers.length] ?? ''))
      turn += 1
    this.turns.set(target.gid, turn)
    this.leaders.set(target.gid, turn % servers.length)
  }

  /** Updates the routing state from a node's rejection. */
  learn(target: Target, problem: Problem): RetryHint {
    this.detours.onResponse(target.base)
    if (target.gid === 0) {
      this.moveOn(target)
      return 'wait'
    }
    const known = this.config?.num ?? -1
    const isOtherGroup = problem.gid !== null && problem.gid !== target.gid
    if (isOtherGroup && this.nextOwner(target) === problem.gid) return 'elsewhere'
    // In an outage the node forwards too: the client cannot learn the other group's addresses.
    if (isOtherGroup && (this.isOutage || (problem.config ?? known) < known)) {
      this.lagging.set(target.base, performance.now() + ROUTE_RECHECK_MS)
      return 'wait'
    }
    if (isOtherGroup) return 'config'
    // Record the leader even if the configuration is newer: the redirecting node may be stopping,
    // and cannot be asked again.
    if (problem.leader !== null) this.follow(target, problem.leader)
    if ((problem.config ?? -1) > known && !this.isOutage) return 'config'
    if (problem.leader !== null) return 'elsewhere'
    // `no-group`: the node runs, but has not formed its group or cannot reach the shardmasters. The
    // shard may then still be served by its former owner.
    if (problem.code === 'no-group') this.sources.onFailed(target)
    if (!GROUP_WIDE_CODES.has(problem.code)) this.moveOn(target)
    return 'wait'
  }

  private follow({ gid, base, servers }: Target, leader: number): void {
    const stays = this.detours.onRedirect({ from: base, leader: servers[leader] ?? '' })
    this.leaders.set(gid, stays ? servers.indexOf(base) : leader)
  }

  /** Records that the target's group no longer has the shard, and returns the gid to try next. */
  private nextOwner({ gid, shard }: Target): number | null {
    this.formerOwners.onRefused(gid, shard)
    return this.config === null ? null : this.ownerOf(this.config, shard).gid
  }

  /**
   * Refreshes periodically even while idle: machines may be replaced one by one until no known
   * address is left. Returns the function that stops the timer. The timer holds the router weakly,
   * so a Clerk that is never closed can still be collected.
   */
  startRefreshing(everyMs: number): () => void {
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
    // A shard move redirects all clients at once, which must not flood the shardmasters.
    const waitMs = this.refreshedAt + backoffMs(Number.POSITIVE_INFINITY) - performance.now()
    if (waitMs > 0) await sleep(waitMs, undefined, { ref: false })
    this.refreshedAt = performance.now()
    let misses = 0
    const onMiss = (shardmasters: number): void => {
      misses += 1
      this.isOutage ||= misses >= shardmasters
      // Endpoints can serve a client without a configuration sooner than the next shardmaster.
      if (this.isOutage || this.config === null) this.fallback.open(() => this.stopAwaiting())
      if (this.isOutage && this.config !== null) this.stopAwaiting()
    }
    const options = { timeoutMs: REQUEST_TIMEOUT_MS, ...UNTRACED, [ON_MISS]: onMiss }
    try {
      this.adopt(await this.shardmasters.query(-1, options))
      return null
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      this.isOutage = error.code === 'timeout'
      return error
    }
  }

  private adopt(config: ConfigView): void {
    this.isOutage = false
    this.fallback.close()
    if (this.config !== null && config.num <= this.config.num) return
    if (this.config !== null) this.formerOwners.onConfig(this.config, config)
    this.sources.onConfig()
    this.config = config
  }
}
