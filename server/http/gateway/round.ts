// Chooses the targets of one round: the calls between a rejection by the local replica and the next
// backoff. A round visits one group after another, and each visit tries that group's replicas.

import { ROUND_CALLS_MAX } from '../gate/bounds.ts'
import type { Topology } from './context.ts'
import type { GroupHints } from './group-hints.ts'
import { GroupSearch } from './group-search.ts'
import type { RetryDecision } from './retry-decision.ts'

type RoundContext = Required<Topology> & {
  readonly hints: GroupHints
  readonly random: () => number
}

type GroupRedirect = Extract<RetryDecision, { type: 'group' }>

/** The calls to one group. */
export type Visit = {
  readonly gid: number
  /** Base URLs by replica id. Null for the local group, whose replicas are addressed by id. */
  readonly servers: readonly string[] | null
  /** The replica ids still to be called, in order. */
  readonly left: number[]
}

export class Round {
  private readonly context: RoundContext
  /** Created by the first redirect to another group. */
  private search: GroupSearch | null = null
  private calls = 0
  /** The newest configuration that any rejection of the request has named. */
  private newestConfig: number
  /**
   * Whether to call the shard's previous owner (its source) next, in place of an unresponsive
   * owner. The two take turns, since either may recover first.
   */
  private isSourceNext: boolean

  /** `previous` is the same request's last round, if any. */
  constructor(context: RoundContext, previous: Round | null) {
    this.context = context
    this.newestConfig = previous?.newestConfig ?? -1
    this.isSourceNext = previous?.isSourceNext ?? true
  }

  /** Returns the group to call after a rejection, or what to do if there is none. */
  nextVisit(decision: RetryDecision): Visit | 'backOff' | 'giveUp' {
    switch (decision.type) {
      case 'leader':
        return this.visitLocalGroup(decision.leader)
      case 'group': {
        this.newestConfig = Math.max(this.newestConfig, decision.config)
        const { self, groups, random } = this.context
        this.search ??= new GroupSearch(self.gid, groups, random)
        const next = this.search.next(this.ownerOrSource(decision))
        if (next === null) return 'backOff'
        const moved = this.context.movedSince(decision.config, next.gid)
        return this.visitGroup(next.gid, moved ?? next.servers)
      }
      case 'nowhere': {
        if (decision.config === this.newestConfig) return 'giveUp'
        this.newestConfig = Math.max(this.newestConfig, decision.config)
        return 'backOff'
      }
      default:
        return 'backOff'
    }
  }

  /** Takes the next replica to call. Returns undefined if the visit or the round is exhausted. */
  nextReplica(visit: Visit): number | undefined {
    const replica = this.calls < ROUND_CALLS_MAX ? visit.left.shift() : undefined
    if (replica !== undefined) this.calls += 1
    return replica
  }

  /** Moves the named leader to the front. Returns false if the leader is the local replica. */
  preferLeader(visit: Visit, leader: number | null): boolean {
    if (leader === null) return true
    if (visit.servers !== null) {
      if (leader < visit.servers.length) moveFirst(visit.left, leader)
      return true
    }
    if (leader === this.context.self.replica) return false
    moveFirst(visit.left, leader)
    return true
  }

  /** Returns the named owner or, every other time while it is unresponsive, the shard's source. */
  private ownerOrSource(owner: GroupRedirect): GroupRedirect {
    const { gid, servers, source } = owner
    const isUnresponsive = this.context.hints.isUnresponsive(gid, servers.length)
    if (!isUnresponsive || source === undefined || this.search?.hasVisited(source.gid)) return owner
    const next = this.isSourceNext ? { ...owner, ...source } : owner
    this.isSourceNext = !this.isSourceNext
    return next
  }

  private visitLocalGroup(leader: number | null): Visit {
    const { self, replicas } = this.context
    const left = replicas().filter(replica => replica !== self.replica)
    if (leader !== null && leader !== self.replica) moveFirst(left, leader)
    return { gid: self.gid, servers: null, left }
  }

  /**
   * Orders a group's replicas: the probable leader first, then the others from a random starting
   * point. Skips removed replicas, whose URL is ''.
   */
  private visitGroup(gid: number, servers: readonly string[]): Visit {
    const { hints, random } = this.context
    const start = Math.floor(random() * servers.length)
    const left: number[] = []
    for (let index = 0; index < servers.length; index++) {
      const replica = (start + index) % servers.length
      if (servers[replica] !== '') left.push(replica)
    }
    const hint = hints.leaderOf(gid)
    if (hint !== undefined && hint < servers.length) moveFirst(left, hint)
    return { gid, servers, left }
  }
}

function moveFirst(list: number[], wanted: number): void {
  const at = list.indexOf(wanted)
  if (at >= 0) list.splice(at, 1)
  list.unshift(wanted)
}
