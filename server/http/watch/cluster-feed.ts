// Changes of all keys, from all groups, for whoever watches at this node. Each group is asked by itself for what it
// remembers. The versions of a shard have no gaps: so the next one is known when it comes, from its new owner or its
// former one, and each is passed on once. While nobody watches, nobody is asked.

import { setTimeout as pause } from 'node:timers/promises'
import type { ChangesRequest } from '../../shardkv/operation.ts'
import type { Change } from '../../shardkv/recent.ts'
import type { ShardkvReply } from '../../shardkv/reply.ts'
import { Audience, type Listener } from './audience.ts'
import { Place } from './cursor.ts'
import { EventPace } from './pace.ts'
import { ASKING, type FeedOptions, Sources } from './sources.ts'

/** shard → version. */
export type Positions = readonly number[]

/** Changes, and where all shards are behind them. */
export type Batch = { readonly changes: readonly Change[]; readonly positions: Positions }

/** From the first listener to the last: what belongs to an earlier one must not move the places of the next. */
type Following = { readonly begun: Promise<void>; readonly ending: AbortController }
type Missing = { readonly since: number; readonly answered: Set<number> }
type Answer = Extract<ShardkvReply, { type: 'changes' }>

/** After a refusal, or while the next version of a shard is still with another group. */
const AGAIN_MS = 50
/** What no group has told by then, though each has answered, is forgotten. */
const LOST_MS = 1_000

export class ClusterFeed {
  readonly pace = new EventPace()
  private readonly options: FeedOptions
  private readonly audience = new Audience()
  private reached: number[] = []
  /** Null: it is another one since it was asked for. */
  private known: Place | null = null
  private readonly sources: Sources
  /** Shard → since when its next change is missing, and who has answered without it. */
  private readonly missing = new Map<number, Missing>()
  private heardAt = 0
  private following: Following | null = null

  constructor(options: FeedOptions) {
    this.options = options
    this.sources = new Sources(options)
  }

  /** All changes from then on; where they begin. Rejects when the signal is aborted first. */
  async join(listener: Listener, signal: AbortSignal): Promise<Place> {
    signal.throwIfAborted()
    this.audience.add(listener)
    this.following ??= this.start()
    const ended = new Promise<void>(resolve => {
      signal.addEventListener('abort', () => resolve(), { once: true })
    })
    await Promise.race([this.following.begun, ended])
    signal.throwIfAborted()
    return this.place
  }

  /** All that listen have heard of all up to there. */
  get place(): Place {
    this.known ??= new Place([...this.reached])
    return this.known
  }

  /** For how long no group has answered, ms. */
  get silentMs(): number {
    return performance.now() - this.heardAt
  }

  leave(listener: Listener): void {
    this.audience.remove(listener)
    if (!this.audience.isEmpty) return
    this.following?.ending.abort()
    this.following = null
  }

  /** What came between two places, as the groups remember it; null: some of it is forgotten. */
  async between(from: Positions, to: Positions, signal: AbortSignal): Promise<Batch | null> {
    const positions = [...from]
    const changes: Change[] = []
    const isBehind = () => to.some((version, shard) => (positions[shard] ?? 0) < version)
    let newsAt = performance.now()
    // The client may come from a quicker node, or know of changes that the cluster has lost.
    let isAhead = to.some((version, shard) => version < (from[shard] ?? 0))
    while (isAhead || isBehind()) {
      const answers = await this.askAll(positions)
      signal.throwIfAborted()
      const next = answers.flatMap(answer => accept(positions, answer?.changes ?? []))
      for (const change of next) changes.push(change)
      const served = answers.flatMap(answer => answer?.served ?? [])
      isAhead &&= served.some(({ shard, version }) => version < (from[shard] ?? 0))
      const now = performance.now()
      if (next.length > 0 && !isAhead) newsAt = now
      else if ((isAhead || !answers.includes(null)) && now - newsAt > LOST_MS) return null
      else await rest(AGAIN_MS)
    }
    return { changes, positions }
  }

  private start(): Following {
    const ending = new AbortController()
    const begun = this.begin(ending.signal)
    void begun.then(() => this.follow(ending.signal))
    return { begun, ending }
  }

  /** Where all shards are. While one moves, nobody may say it. */
  private async begin(over: AbortSignal): Promise<void> {
    while (!over.aborted) {
      const known: number[] = []
      for (const answer of await this.askAll([])) {
        for (const { shard, version } of answer?.served ?? []) known[shard] = version
      }
      if (over.aborted) return
      const { shards } = this.options.cluster()
      if (shards > 0 && Object.keys(known).length === shards) {
        this.missing.clear()
        this.reached = known
        this.known = null
        return
      }
      await Promise.all([this.sources.findGivers(), rest(AGAIN_MS)])
    }
  }

  /** A loop for each group, as long as somebody listens. */
  private async follow(over: AbortSignal): Promise<void> {
    const loops = new Set<number>()
    const poll = async (gid: number): Promise<void> => {
      while (!over.aborted && this.sources.gids().includes(gid)) {
        const answer = await this.ask(gid, this.reached, true)
        const hasLeft = !this.options.cluster().gids.includes(gid)
        // Silent for good, or without a majority for a while?
        if (answer === null && hasLeft) await this.sources.findGivers()
        if (over.aborted) break
        const isNews = answer !== null && this.take(gid, answer)
        const isInVain = answer === null || (answer.changes.length > 0 && !isNews)
        await rest(isInVain ? AGAIN_MS : this.pace.questionRestMs(answer.changes))
      }
      loops.delete(gid)
    }
    while (!over.aborted) {
      for (const gid of this.sources.gids()) {
        if (loops.has(gid)) continue
        loops.add(gid)
        void poll(gid)
      }
      await rest(AGAIN_MS * 4)
    }
  }

  private askAll(positions: Positions): Promise<readonly (Answer | null)[]> {
    return Promise.all(this.sources.gids().map(gid => this.ask(gid, positions, false)))
  }

  /** Null: it did not say. */
  private async ask(gid: number, positions: Positions, isPatient: boolean): Promise<Answer | null> {
    const after = [...positions.entries()]
    const request: ChangesRequest = { type: 'changes', gid, after, isPatient }
    const { reply } = await this.options.gateway.ask(request, ASKING)
    if (reply?.type !== 'changes') return null
    this.heardAt = performance.now()
    if (reply.served.length > 0) this.sources.onServing(gid)
    return reply
  }

  private take(gid: number, { served, changes }: Answer): boolean {
    const news = accept(this.reached, changes)
    if (news.length > 0) this.known = null
    this.audience.tell(news)
    for (const { shard } of news) this.missing.delete(shard)
    for (const { answered } of this.missing.values()) answered.add(gid)
    for (const { shard, version } of served) {
      // A shard that stays behind what was told has lost changes, as by `recover`.
      if ((this.reached[shard] ?? 0) === version) this.missing.delete(shard)
      else if (this.isForgotten(shard)) {
        this.missing.delete(shard)
        this.reached[shard] = version
        this.known = null
        this.audience.tellLost()
      }
    }
    return news.length > 0
  }

  /** A group that is silent for a while may know it. */
  private isForgotten(shard: number): boolean {
    const now = performance.now()
    const missing = this.missing.get(shard) ?? { since: now, answered: new Set() }
    this.missing.set(shard, missing)
    const isAnswered = this.sources.gids().every(gid => missing.answered.has(gid))
    return isAnswered && now - missing.since > LOST_MS
  }
}

/** Holds up no process that is to end. */
function rest(ms: number): Promise<void> {
  return pause(ms, undefined, { ref: false })
}

/** Those that are next in their shards; notes where each is then. */
function accept(positions: number[], changes: readonly Change[]): readonly Change[] {
  return changes.filter(({ shard, version }) => {
    if (version !== (positions[shard] ?? 0) + 1) return false
    positions[shard] = version
    return true
  })
}
