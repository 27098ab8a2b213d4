// Polls other nodes for the addresses of all replicas (see addresses.ts).
//
// A node polls several others every 30 s, and sooner while it is not ready or has no configuration,
// because its peers may have moved. It may just as well be overloaded, so those polls back off from
// 2 s to 8 s, and in between it polls one shardmaster every 2 s. It does the same during handoffs: a
// group may then adopt no configuration for minutes, and so miss that the other side has moved. A
// configuration without the cluster's identity causes one such poll too.
//
// A poll names the configuration that the node knows, and gets addresses only from a later one.
// Otherwise an idle cluster's traffic would grow with the square of its size.

import type { ReplicaStatus } from '../../base/contract.ts'
import type { BackgroundTask } from '../node-run.ts'
import type { Addresses, MemberAddresses } from './addresses.ts'
import { FallbackAddresses } from './fallback-addresses.ts'
import { type Caller, fetchMembers } from './fetch-members.ts'

export type PollerOptions = {
  readonly caller: Caller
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

export function startAddressPolling(options: PollerOptions): BackgroundTask {
  const poller = new AddressPoller(options, performance.now())
  let isStopped = false
  const poll = async (): Promise<void> => {
    await poller.poll(performance.now())
    if (!isStopped) timer = setTimeout(() => void poll(), jittered(POLL_MS))
  }
  let timer = setTimeout(() => void poll(), jittered(POLL_MS))
  return {
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}

/** Decides which nodes to poll, and when. */
export class AddressPoller {
  private readonly options: PollerOptions
  private readonly fallbacks: FallbackAddresses
  private fetchManyAt: number
  /** When a node that may be lost next polls several others, and its pause after that. */
  private searchAt = 0
  private searchPauseMs = 0
  private turn = 0
  /** Where in the list of all nodes the next poll of several begins. */
  private start = randomStart()

  constructor(options: PollerOptions, nowMs: number) {
    this.options = options
    this.fallbacks = new FallbackAddresses(options.addresses, options.caller)
    this.fetchManyAt = nowMs + jittered(REFRESH_MS)
  }

  /** Sends the requests that are due. Never rejects. */
  async poll(nowMs: number): Promise<void> {
    const isDue = !this.options.status().isReady || nowMs >= this.fetchManyAt
    const checking = this.fallbacks.check(isDue).catch(() => null)
    const members = await this.fetchIfDue(nowMs).catch(() => null)
    if (members !== null) this.options.addresses.onReport(members)
    await checking
  }

  private async fetchIfDue(nowMs: number): Promise<MemberAddresses | null> {
    const { status, hasMoves, addresses } = this.options
    const mayBeLost = !status().isReady || !addresses.hasConfig
    if (nowMs >= this.searchAt + REFRESH_MS) this.searchPauseMs = 0
    if (mayBeLost && nowMs >= this.searchAt) {
      this.searchAt = nowMs + this.searchPauseMs
      this.searchPauseMs = Math.min(SEARCH_MS_MAX, 2 * this.searchPauseMs || POLL_MS)
      this.start = randomStart()
      return await this.fetchFromMany(nowMs)
    }
    if (nowMs >= this.fetchManyAt) return await this.fetchFromMany(nowMs)
    if (mayBeLost) return await this.fetchFromOne()
    if (hasMoves?.() !== true && !addresses.mayLackIdentity) return null
    return (await this.fetchFromOne()) ?? (await this.fetchFromMany(nowMs))
  }

  /**
   * Polls one shardmaster. They take turns, because a shardmaster that is cut off from the others
   * still responds, but with old addresses.
   */
  private fetchFromOne(): Promise<MemberAddresses | null> {
    const { addresses, caller } = this.options
    const masters = (addresses.of(0) ?? []).filter(url => url !== '')
    const next = this.turn++ % masters.length
    return fetchMembers(masters.slice(next, next + 1), {
      ...caller,
      knownConfig: addresses.knownConfig,
    })
  }

  private fetchFromMany(nowMs: number): Promise<MemberAddresses | null> {
    const { addresses, caller } = this.options
    this.fetchManyAt = nowMs + jittered(REFRESH_MS)
    // Moving on by one node keeps the connections to the others, and so saves their TLS handshakes.
    const urls = urlsToPoll(addresses, this.start++)
    return fetchMembers(urls, { ...caller, knownConfig: addresses.knownConfig })
  }
}

function jittered(ms: number): number {
  return ms * (1 + JITTER * (2 * Math.random() - 1))
}

function randomStart(): number {
  return Math.floor(Math.random() * 2 ** 30)
}

/** The shardmasters first, then all nodes in a ring. */
function urlsToPoll(addresses: Addresses, position: number): readonly string[] {
  const others = Object.values(addresses.all().groups).flat()
  const start = position % others.length
  const inTurn = [...others.slice(start), ...others.slice(0, start)]
  return [...(addresses.of(0) ?? []), ...inTurn].filter(url => url !== '')
}
