// Polls other nodes for the addresses of all replicas (see addresses.ts).
//
// A node polls several others every 30 s, and sooner while it is not ready or has no configuration,
// because its peers may have moved. It may just as well be overloaded, so those polls back off from
// 2 s to 8 s, and in between it polls one shardmaster every 2 s. It does the same during handoffs:
// below cluster version 5, a group's log may then lack the other side's new address for minutes. A
// configuration without the cluster's identity causes one such poll too.
//
// A poll names the configuration that the node knows, and gets addresses only from a later one.
// Otherwise an idle cluster's traffic would grow with the square of its size. The replicas of a host
// share their polls.

import type { ReplicaStatus } from '../../base/status.ts'
import { every } from '../../process/aligned-timer.ts'
import type { BackgroundTask, NodeRun } from '../node-run.ts'
import type { Addresses, MemberAddresses } from './addresses.ts'
import { FallbackAddresses } from './fallback-addresses.ts'
import { type Caller, fetchMembers } from './fetch-members.ts'

/** A replica on whose behalf addresses are polled. */
export type PolledReplica = {
  readonly addresses: Addresses
  readonly status: () => Pick<ReplicaStatus, 'isReady'>
  /** Whether this node's group has unfinished shard handoffs. */
  readonly hasMoves?: () => boolean
}

const POLL_MS = 2_000
const REFRESH_MS = 30_000
/** The longest that a node which may be lost goes without polling several others. */
const SEARCH_MS_MAX = 8_000
/** Intervals vary by this share in both directions, so that nodes do not poll in step. */
const JITTER = 0.2

export function startPoller(caller: Caller, host: NodeRun): AddressPoller {
  const poller = new AddressPoller(caller, performance.now())
  let isPolling = false
  const poll = async (): Promise<void> => {
    if (isPolling) return
    isPolling = true
    await poller.poll(performance.now())
    isPolling = false
  }
  host.onAbort(every(POLL_MS, poll, jittered(POLL_MS)))
  return poller
}

/** Decides which nodes to poll, and when. */
export class AddressPoller {
  private readonly caller: Caller
  private readonly replicas = new Map<PolledReplica, FallbackAddresses>()
  private fetchManyAt: number
  /** When a node that may be lost next polls several others, and its pause after that. */
  private searchAt = 0
  private searchPauseMs = 0
  private turn = 0
  /** Where in the list of all nodes the next poll of several begins. */
  private start = randomStart()

  constructor(caller: Caller, nowMs: number) {
    this.caller = caller
    this.fetchManyAt = nowMs + jittered(REFRESH_MS)
  }

  add(replica: PolledReplica): BackgroundTask {
    this.replicas.set(replica, new FallbackAddresses(replica.addresses, this.caller))
    return { stop: () => void this.replicas.delete(replica) }
  }

  /** Sends the requests that are due. Never rejects. */
  async poll(nowMs: number): Promise<void> {
    const replicas = [...this.replicas.keys()]
    const areReady = replicas.every(({ status }) => status().isReady)
    const isDue = !areReady || nowMs >= this.fetchManyAt
    const checking = Promise.allSettled([...this.replicas.values()].map(one => one.check(isDue)))
    const members = await this.fetchIfDue(nowMs, areReady).catch(() => null)
    if (members !== null) for (const { addresses } of replicas) addresses.onReport(members)
    await checking
  }

  private get books(): readonly Addresses[] {
    return [...this.replicas.keys()].map(({ addresses }) => addresses)
  }

  private async fetchIfDue(nowMs: number, areReady: boolean): Promise<MemberAddresses | null> {
    const mayBeLost = !areReady || this.books.some(({ hasConfig }) => !hasConfig)
    if (nowMs >= this.searchAt + REFRESH_MS) this.searchPauseMs = 0
    if (mayBeLost && nowMs >= this.searchAt) {
      this.searchAt = nowMs + this.searchPauseMs
      this.searchPauseMs = Math.min(SEARCH_MS_MAX, 2 * this.searchPauseMs || POLL_MS)
      this.start = randomStart()
      return await this.fetchFromMany(nowMs)
    }
    if (nowMs >= this.fetchManyAt) return await this.fetchRoutinely(nowMs)
    if (mayBeLost) return await this.fetchFromOne()
    const needsNews = (one: PolledReplica) => one.hasMoves?.() || one.addresses.mayLackIdentity
    if (![...this.replicas.keys()].some(needsNews)) return null
    return (await this.fetchFromOne()) ?? (await this.fetchFromMany(nowMs))
  }

  /**
   * Polls one shardmaster. They take turns, because a shardmaster that is cut off from the others
   * still responds, but with old addresses.
   */
  private fetchFromOne(): Promise<MemberAddresses | null> {
    const masters = shardmastersIn(this.books)
    const next = this.turn++ % masters.length
    return this.fetch(masters.slice(next, next + 1))
  }

  /** Each polled node keeps a connection, so one beside the shardmasters does while all respond. */
  private async fetchRoutinely(nowMs: number): Promise<MemberAddresses | null> {
    const urls = urlsToPoll(this.books, this.start++).slice(
      0,
      shardmastersIn(this.books).length + 1,
    )
    const failures = new Map<string, string>()
    this.fetchManyAt = nowMs + jittered(REFRESH_MS)
    const members = await this.fetch(urls, failures)
    return failures.size === 0 ? members : await this.fetchFromMany(nowMs)
  }

  private fetchFromMany(nowMs: number): Promise<MemberAddresses | null> {
    this.fetchManyAt = nowMs + jittered(REFRESH_MS)
    // Moving on by one node keeps the connections to the others, and so saves their TLS handshakes.
    return this.fetch(urlsToPoll(this.books, this.start++))
  }

  private fetch(
    urls: readonly string[],
    failures?: Map<string, string>,
  ): Promise<MemberAddresses | null> {
    const knownConfig = Math.min(...this.books.map(addresses => addresses.knownConfig))
    return fetchMembers(urls, { ...this.caller, knownConfig }, failures)
  }
}

function jittered(ms: number): number {
  return ms * (1 + JITTER * (2 * Math.random() - 1))
}

function randomStart(): number {
  return Math.floor(Math.random() * 2 ** 30)
}

/** The shardmasters first, also those that the agent has found, then all nodes in a ring. */
function urlsToPoll(books: readonly Addresses[], position: number): readonly string[] {
  const others = distinctUrls(
    books.flatMap(addresses => Object.values(addresses.all().groups).flat()),
  )
  const start = position % others.length
  const inTurn = [...others.slice(start), ...others.slice(0, start)]
  const found = books.flatMap(addresses => addresses.foundShardmasters)
  return distinctUrls([...shardmastersIn(books), ...found, ...inTurn])
}

function shardmastersIn(books: readonly Addresses[]): readonly string[] {
  return distinctUrls(books.flatMap(addresses => addresses.of(0) ?? []))
}

function distinctUrls(urls: readonly string[]): readonly string[] {
  return [...new Set(urls)].filter(url => url !== '')
}
