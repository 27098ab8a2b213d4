// What the nodes' metrics say that ought to be mended, with the limits of the alerts (ops/alerts.yml),
// so that the overview does not call good what an alert is about.

import { micros, plural, short } from '../views/format.ts'
import type { Finding } from './health.ts'
import type { NodeView } from './node-status.ts'
import { type Buckets, quantile, type Scrape, type SignName } from './scrape.ts'

/** As far back as alerts look at rates, ms. */
const WINDOW_MS = 300_000
/** So often one is kept to compare with. */
const KEPT_EVERY_MS = 60_000

export type Seen = { readonly at: number; readonly scrape: Scrape }
/** Two moments of one node, apart by up to the window. */
type Span = { readonly before: Seen; readonly now: Seen; readonly node: NodeView }

export class Alarms {
  /** URL → oldest first. */
  private readonly seen = new Map<string, Seen[]>()

  note(at: number, scrapes: ReadonlyMap<string, Scrape>): void {
    for (const [url, scrape] of scrapes) {
      const known = (this.seen.get(url) ?? []).filter(entry => at - entry.at <= WINDOW_MS)
      // The last one is always the newest look; those before it are a minute apart.
      const [previous, last] = [known.at(-2), known.at(-1)]
      const isNear = previous !== undefined && last !== undefined
      if (isNear && last.at - previous.at < KEPT_EVERY_MS) known.pop()
      this.seen.set(url, [...known, { at, scrape }])
    }
  }

  /** The newest scrape of each node. */
  latest(): readonly Seen[] {
    return [...this.seen.values()].flatMap(all => all.at(-1) ?? [])
  }

  findings(nodes: readonly NodeView[]): readonly Finding[] {
    for (const url of this.seen.keys()) {
      if (!nodes.some(node => node.url === url)) this.seen.delete(url)
    }
    const spans = nodes.flatMap((node): Span[] => {
      const [before, ...rest] = this.seen.get(node.url) ?? []
      const now = rest.at(-1)
      const isTold = node.error === null && before !== undefined && now !== undefined
      return isTold ? [{ before, now, node }] : []
    })
    return [...spans.flatMap(ofNode), ...ofAll(spans)]
  }
}

function ofNode(span: Span): readonly Finding[] {
  const { now, node } = span
  const { disk } = now.scrape
  const found: string[] = []
  const told = (isSo: boolean, text: string): void => {
    if (isSo) found.push(text)
  }
  const sync = slowest(span, 'sync')
  const isFull = value(span, 'logFull') > 0 || growth(span, 'storeFull') > 0
  told(isFull, 'has no space left on its disk')
  const free = disk === null ? 1 : disk.free / disk.size
  told(!isFull && free < 0.1, `has ${short(free * 100)} % of its disk free`)
  told(sync > 0.1, `has a p99 fsync latency of ${micros(sync * 1e6)}`)
  const busy = Math.min(value(span, 'busy'), span.before.scrape.signs.get('busy') ?? 0)
  told(busy > 0.95, `is busy ${short(busy * 100)} % of its time`)
  told(value(span, 'files') > 0.8 * value(span, 'filesMax'), 'is running out of file descriptors')
  told(
    value(span, 'pollAge') > 10,
    `has not reached a shardmaster for ${short(value(span, 'pollAge'))} s`,
  )
  told(perSecond(span, 'overloaded') > 1, 'is overloaded and rejecting requests')
  told(
    perSecond(span, 'refused') > 5,
    'is having proposals rejected: replicas are competing for leadership',
  )
  const lost = growth(span, 'spansLost')
  told(lost > 0, `lost ${plural(lost, 'span')} of its traces`)
  for (const [peer, after] of now.scrape.peers) {
    const late = quantile(0.99, [[span.before.scrape.peers.get(peer) ?? new Map(), after]]) ?? 0
    told(late > 0.15, `sees a p99 accept latency of ${micros(late * 1e6)} from replica ${peer}`)
  }
  const href = `/groups/${node.status?.gid ?? 0}`
  return found.map(text => ({ level: 'warn', text: `${node.name} ${text}.`, href }))
}

/** Of all requests a share that an error budget of 0.1 % does not bear for days. */
const FAILED_SHARE = 0.006
const SLOW_SECONDS = 0.25

function ofAll(spans: readonly Span[]): readonly Finding[] {
  const sum = (name: SignName) => spans.reduce((total, span) => total + growth(span, name), 0)
  const [failed, asked] = [sum('failed'), sum('asked')]
  const found: Finding[] = []
  if (asked > 0 && failed / asked > FAILED_SHARE) {
    const text = `${short((failed / asked) * 100)} % of recent requests failed.`
    found.push({ level: 'warn', text, href: '/charts' })
  }
  const late = quantile(
    0.99,
    spans.map(({ before, now }) => [before.scrape.latency, now.scrape.latency]),
  )
  if (late !== null && late > SLOW_SECONDS) {
    const text = `The p99 request latency is ${micros(late * 1e6)}.`
    found.push({ level: 'warn', text, href: '/charts' })
  }
  return found
}

function value({ now }: Span, name: SignName): number {
  return now.scrape.signs.get(name) ?? 0
}

/** Of a counter; one that was started again counts from 0. */
function growth({ before, now }: Span, name: SignName): number {
  const [from, to] = [before.scrape.signs.get(name) ?? 0, now.scrape.signs.get(name) ?? 0]
  return to >= from ? to - from : to
}

function perSecond(span: Span, name: SignName): number {
  return growth(span, name) / Math.max(1, (span.now.at - span.before.at) / 1000)
}

function slowest({ before, now }: Span, which: 'sync'): number {
  const pair: readonly [Buckets, Buckets] = [before.scrape[which], now.scrape[which]]
  return quantile(0.99, [pair]) ?? 0
}
