// Derives the chart series (requests, latency, Paxos instances) from scrapes of the nodes'
// `/metrics`. Keeps one point per group and scrape in memory, for 15 minutes.

import { leadersIn } from '../../ops/cluster-state/model/leader.ts'
import { keysOf } from '../../ops/cluster-state/node-status.ts'
import { machineOf, type Scraped } from '../../ops/monitoring/alerts/scrape.ts'
import { GAP_MS } from '../views/svg.ts'
import { type GroupTraffic, type ScrapePair, trafficByOwner } from './group-traffic.ts'
import { peakUsage, type UsageRow, usageOf } from './machine-usage.ts'
import { isResponding, type NodeView } from './node-status.ts'
import { type Disk, quantile, type Scrape, scrapeOf } from './scrape.ts'

/** One group's activity between two scrapes, with the requests for its shards. Null is unknown. */
export type Point = {
  /** The time of the second scrape, ms since 1970. */
  readonly at: number
  /** Client requests per second. Each operation of a batch counts. */
  readonly requests: number | null
  /** Failed requests per second. */
  readonly failed: number | null
  /** Requests per second that were refused because of their token. */
  readonly refused: number | null
  /** Failures per second of the remaining classes. */
  readonly rejected: number | null
  readonly unserved: number | null
  readonly dropped: number | null
  /** Decided Paxos instances per second. */
  readonly instances: number | null
  /** The median request latency in seconds; null without requests. */
  readonly p50: number | null
  /** The p99 of request latency in seconds; null without requests. */
  readonly p99: number | null
  /** The p99 of log syncs, in seconds. */
  readonly sync: number | null
  readonly keys: number | null
  readonly bytes: number | null
  readonly logBytes: number | null
}

const EMPTY_POINT: Omit<Point, 'at'> = {
  ...{ requests: null, failed: null, instances: null, p50: null, p99: null, sync: null },
  ...{ rejected: null, unserved: null, dropped: null },
  ...{ refused: null, keys: null, bytes: null, logBytes: null },
}

/** Key operations per second by shard, over all nodes, between two scrapes. */
export type Heat = {
  /** The time of the first scrape, ms since 1970. */
  readonly since: number
  /** The time of the second scrape. */
  readonly at: number
  readonly rates: ReadonlyMap<number, number>
}

type NodeScrape = { readonly url: string; readonly at: number; readonly scrape: Scrape }

/** The minimum time between two points. */
const POINT_MS_MIN = 4_000
const KEPT_MS = 900_000

type GroupScrape = {
  readonly at: number
  readonly decided: number
  readonly scrapes: ReadonlyMap<string, Scrape>
}

export class MetricsReader {
  /** The usage of the machines at the last scrape, by name. */
  machines: Record<string, UsageRow> = {}
  private readonly nowMs: () => number
  private readonly series = new Map<number, Point[]>()
  private readonly last = new Map<number, GroupScrape>()
  private readonly seen = new Map<string, NodeScrape>()
  private readonly heats: Heat[] = []
  private previous: {
    readonly at: number
    readonly scrapes: ReadonlyMap<string, Scrape>
  } | null = null
  private scrapedAt = Number.NEGATIVE_INFINITY

  constructor(options: { readonly nowMs: () => number }) {
    this.nowMs = options.nowMs
  }

  /**
   * A group's points, oldest first. A stale series ends with an empty point at the current time.
   */
  of(gid: number): readonly Point[] {
    const now = this.nowMs()
    const points = (this.series.get(gid) ?? []).filter(({ at }) => now - at < KEPT_MS)
    const last = points.at(-1)
    const isOld = last !== undefined && now - last.at > GAP_MS
    return isOld ? [...points, { at: now, ...EMPTY_POINT }] : points
  }

  /** The per-shard rates, oldest first, for the same scrapes as the points. */
  get heat(): readonly Heat[] {
    const now = this.nowMs()
    return this.heats.filter(({ at }) => now - at < KEPT_MS)
  }

  /** The node's last reported disk usage; null if it has no disk, undefined if never scraped. */
  diskOf(url: string): Disk | null | undefined {
    return this.seen.get(url)?.scrape.disk
  }

  get gids(): readonly number[] {
    return [...this.series.keys()].sort((one, other) => one - other)
  }

  /** Adds the points for a new scrape, unless it follows the last one within POINT_MS_MIN. */
  note(nodes: readonly NodeView[], scraped: readonly Scraped[]): void {
    const at = this.nowMs()
    if (at - this.scrapedAt < POINT_MS_MIN) return
    this.scrapedAt = at
    const known = new Set(nodes.map(({ url }) => url))
    for (const url of this.seen.keys()) if (!known.has(url)) this.seen.delete(url)
    const scrapes = new Map<string, Scrape>()
    for (const one of scraped) {
      if (one.type === 'up' && known.has(one.url)) scrapes.set(one.url, scrapeOf(one.text))
    }
    this.noteUsage(at, scraped, scrapes)
    for (const [url, scrape] of scrapes) this.seen.set(url, { url, at, scrape })
    this.add(nodes.filter(isResponding), scrapes)
  }

  private noteUsage(
    at: number,
    targets: readonly Scraped[],
    scrapes: ReadonlyMap<string, Scrape>,
  ): void {
    const rows = targets.flatMap(target => {
      const [scrape, last] = [scrapes.get(target.url), this.seen.get(target.url)]
      const before = last !== undefined && at - last.at <= GAP_MS ? last.scrape : undefined
      return scrape === undefined ? [] : [[machineOf(target), usageOf(scrape, before)] as const]
    })
    this.machines = peakUsage(rows)
  }

  /** Records the heat since the previous scrape, and returns the groups' traffic meanwhile. */
  private addTraffic(
    at: number,
    nodes: readonly NodeView[],
    scrapes: ReadonlyMap<string, Scrape>,
  ): ReadonlyMap<number, GroupTraffic> {
    const { previous } = this
    this.previous = { at, scrapes }
    if (previous === null || at <= previous.at || at - previous.at > GAP_MS) return new Map()
    const seconds = (at - previous.at) / 1000
    this.heats.push({
      since: previous.at,
      at,
      rates: shardRates(previous.scrapes, scrapes, seconds),
    })
    dropOld(this.heats, at)
    return trafficByOwner(pairsOf(nodes, previous.scrapes, scrapes), seconds)
  }

  private add(nodes: readonly NodeView[], scrapes: ReadonlyMap<string, Scrape>): void {
    const at = this.nowMs()
    const traffic = this.addTraffic(at, nodes, scrapes)
    const gids = new Set(nodes.flatMap(({ status }) => (status === null ? [] : [status.gid])))
    for (const gid of gids) {
      const members = nodes.filter(({ status }) => status?.gid === gid)
      const decided = Math.max(...members.map(({ status }) => status?.slots.decided ?? 0))
      const last = this.last.get(gid)
      this.last.set(gid, { at, decided, scrapes })
      // An average over a long gap would not be the current rate.
      if (last === undefined || at <= last.at || at - last.at > GAP_MS) continue
      this.push(gid, { ...pointOf(members, { at, decided, scrapes }, last), ...traffic.get(gid) })
    }
    this.addGaps(at, gids, traffic)
  }

  /**
   * Gives each unresponsive group a point with only the requests that others have forwarded to it,
   * and forgets a group once all its points are empty.
   */
  private addGaps(
    at: number,
    answering: ReadonlySet<number>,
    traffic: ReadonlyMap<number, GroupTraffic>,
  ): void {
    for (const gid of new Set([...this.series.keys(), ...traffic.keys()]).difference(answering)) {
      this.push(gid, { at, ...EMPTY_POINT, ...traffic.get(gid) })
      const points = this.series.get(gid) ?? []
      if (points.some(({ instances, requests }) => (instances ?? requests) !== null)) continue
      this.series.delete(gid)
      this.last.delete(gid)
    }
  }

  private push(gid: number, point: Point): void {
    const points = this.series.get(gid) ?? []
    points.push(point)
    dropOld(points, point.at)
    this.series.set(gid, points)
  }
}

function dropOld(entries: { readonly at: number }[], now: number): void {
  const kept = entries.findIndex(({ at }) => now - at < KEPT_MS)
  entries.splice(0, Math.max(0, kept))
}

/** Operations per second by shard, summed over nodes. A counter reset by a restart counts as 0. */
function shardRates(
  before: ReadonlyMap<string, Scrape>,
  now: ReadonlyMap<string, Scrape>,
  seconds: number,
) {
  const rates = new Map<number, number>()
  for (const [url, { shards }] of now) {
    const known = before.get(url)
    if (known === undefined) continue
    for (const [shard, count] of shards) {
      const since = Math.max(0, count - (known.shards.get(shard) ?? 0)) / seconds
      if (since > 0) rates.set(shard, (rates.get(shard) ?? 0) + since)
    }
  }
  return rates
}

function pairsOf(
  nodes: readonly NodeView[],
  earlier: ReadonlyMap<string, Scrape>,
  later: ReadonlyMap<string, Scrape>,
): readonly ScrapePair[] {
  return nodes.flatMap(({ url, status }) => {
    const before = earlier.get(url)
    const after = later.get(url)
    return status && before && after ? [{ gid: status.gid, before, after }] : []
  })
}

/** A point without the clients' requests. */
function pointOf(members: readonly NodeView[], now: GroupScrape, last: GroupScrape): Point {
  const pairs = pairsOf(members, last.scrapes, now.scrapes)
  const leader = leadersIn(members)[0] ?? members[0]?.status
  // A shard that is being copied to the group, or deleted there, counts at its other group.
  const shards = (leader?.machine.shards ?? []).filter(
    ({ phase }) => phase === 'serving' || phase === 'leaving',
  )
  return {
    ...EMPTY_POINT,
    at: now.at,
    instances: (1000 * Math.max(0, now.decided - last.decided)) / (now.at - last.at),
    sync: quantile(
      0.99,
      pairs.map(({ before, after }) => [before.sync, after.sync]),
    ),
    keys: sum(shards.map(keysOf)),
    bytes: sum(shards.map(({ bytes }) => bytes)),
    logBytes: leader?.log.bytes ?? 0,
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
