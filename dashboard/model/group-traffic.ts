// Attributes the clients' requests between two scrapes to the groups that own their shards. A node
// counts all that it receives, and separately what was for other groups (server/http/forwarded.ts).

import { type Buckets, type Counts, type Forwarded, quantile, type Scrape } from './scrape.ts'

const RATES = ['requests', 'failed', 'refused', 'rejected', 'unserved', 'dropped'] as const

/** Rates per second, and latencies in seconds. */
export type GroupTraffic = Readonly<Record<(typeof RATES)[number] | 'p50' | 'p99', number | null>>

/** Two scrapes of one node of the group `gid`. */
export type ScrapePair = { readonly gid: number; readonly before: Scrape; readonly after: Scrape }

type Amounts = Readonly<Record<(typeof RATES)[number], number>>

/** What one node adds to a group's traffic. Its `sign` is -1 if the node passes it on. */
type Share = {
  readonly gid: number
  readonly sign: 1 | -1
  readonly amounts: Amounts
  readonly latency: Buckets
}

const NO_BUCKETS: Buckets = new Map()

/** By gid. A group is absent if no node has said anything about it. */
export function trafficByOwner(
  pairs: readonly ScrapePair[],
  seconds: number,
): ReadonlyMap<number, GroupTraffic> {
  const shares = Map.groupBy(pairs.flatMap(sharesOf), ({ gid }) => gid)
  const responding = new Set(pairs.map(({ gid }) => gid))
  const traffic = new Map<number, GroupTraffic>()
  for (const [gid, own] of shares) {
    // That no other group has forwarded anything does not make a silent group idle.
    if (responding.has(gid) || own.some(({ amounts }) => amounts.requests > 0))
      traffic.set(gid, sumOf(own, seconds))
  }
  return traffic
}

function sharesOf(pair: ScrapePair): readonly Share[] {
  const { gid, before, after } = pair
  const latency = growthOf(before.latency, after.latency)
  const shares: Share[] = [{ gid, sign: 1, amounts: receivedBy(pair), latency }]
  // A restart resets the counters.
  if (after.requests < before.requests) return shares
  for (const [owner, now] of after.forwarded) {
    const part = forwardedBetween(before.forwarded.get(owner), now)
    shares.push({ ...part, gid: owner, sign: 1 }, { ...part, gid, sign: -1 })
  }
  return shares
}

function receivedBy(pair: ScrapePair): Amounts {
  const { before, after } = pair
  const failures = (kind: keyof Scrape['failures']): number =>
    Math.max(0, (after.failures[kind] ?? 0) - (before.failures[kind] ?? 0))
  return {
    requests: operationsBetween(pair, 'requests'),
    failed: operationsBetween(pair, 'failed'),
    refused: Math.max(0, after.refused - before.refused),
    rejected: failures('rejected'),
    unserved: failures('unserved'),
    dropped: failures('dropped'),
  }
}

/**
 * Counts batches by their operations, because the Clerk batches by itself. A batch that is rejected
 * as a whole has no counted operations, so the number of batches is the lower bound.
 */
function operationsBetween({ before, after }: ScrapePair, name: keyof Counts): number {
  const batches = after.batches[name] - before.batches[name]
  const batched = after.batched[name] - before.batched[name]
  const requests = after[name] - before[name]
  // A restart resets the counters.
  return requests < 0 || batches < 0 ? 0 : requests + Math.max(0, batched - batches)
}

function forwardedBetween(
  before: Forwarded | undefined,
  after: Forwarded,
): Pick<Share, 'amounts' | 'latency'> {
  const counts = growthOf(before?.counts, after.counts)
  const amounts = amountsOf(name =>
    name === 'requests' ? sum([...counts.values()]) : (counts.get(name) ?? 0),
  )
  return { amounts, latency: growthOf(before?.latency, after.latency) }
}

function sumOf(shares: readonly Share[], seconds: number): GroupTraffic {
  const latency = new Map<number, number>()
  for (const share of shares) {
    for (const [bound, count] of share.latency)
      latency.set(bound, (latency.get(bound) ?? 0) + share.sign * count)
  }
  const totalOf = (name: keyof Amounts): number =>
    sum(shares.map(({ sign, amounts }) => sign * amounts[name]))
  return {
    ...amountsOf(name => Math.max(0, totalOf(name)) / seconds),
    p50: quantile(0.5, [[NO_BUCKETS, latency]]),
    p99: quantile(0.99, [[NO_BUCKETS, latency]]),
  }
}

function growthOf<Key>(
  before: ReadonlyMap<Key, number> | undefined,
  after: ReadonlyMap<Key, number>,
): ReadonlyMap<Key, number> {
  return new Map([...after].map(([key, now]) => [key, Math.max(0, now - (before?.get(key) ?? 0))]))
}

function amountsOf(valueFor: (name: keyof Amounts) => number): Amounts {
  return Object.fromEntries(RATES.map(name => [name, valueFor(name)])) as Amounts
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
