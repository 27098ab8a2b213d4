// Scrapes the metrics of the cluster's processes, evaluates the alert rules of ops/monitoring/health/, and
// keeps the verdict: the overall status with its findings.

import type { WaitingMachine } from '../../ops/cluster-state/reach/waiting-machines.ts'
import type { TopClient } from '../../ops/monitoring/alerts/findings/client-findings.ts'
import {
  type Finding,
  unknown,
  type Verdict,
  verdictOf,
} from '../../ops/monitoring/alerts/findings/verdict.ts'
import {
  archiveTargets,
  roleOf,
  type Scraped,
  type ScrapeResult,
  serviceTarget,
  type Target,
} from '../../ops/monitoring/alerts/scrape.ts'
import { HealthMonitor, type NodeFigures } from '../../ops/monitoring/health/monitor.ts'
import { withRecorded } from '../../ops/monitoring/health/recorded.ts'
import { corrected, MINORITY, type Witnesses } from '../../ops/monitoring/health/witnesses.ts'
import { hostOf, plural, seconds } from '../views/format.ts'
import type { ClusterView } from './cluster-view.ts'
import { groupsOf } from './groups.ts'

/** The severity of a notice or an event, which sets its colour. */
export type Level = 'ok' | 'note' | 'warn' | 'bad'

export type MachineWitnesses = Omit<Witnesses, 'scraped' | 'fullCpus'>

export type ClusterHealthOptions = {
  readonly shardmasters: () => readonly string[]
  readonly archive: () => readonly string[]
  readonly machineOf: (url: string) => string
  /** The machine that runs this dashboard, and so is not unreachable; null if it is unknown. */
  readonly ownMachine: () => string | null
  readonly askMachines: (view: ClusterView, token: string) => Promise<MachineWitnesses>
  readonly scrape: (target: Target, token: string) => Promise<ScrapeResult>
  readonly onScraped: (view: ClusterView, scraped: readonly Scraped[]) => void
  readonly onFault: (error: unknown) => void
  readonly nowMs: () => number
}

/**
 * The scrape intervals. `urgent` applies after a start or a status change, `attentive` while a page
 * is open or an alert is about to fire, and `quiet` otherwise.
 */
const INTERVAL_MS = { urgent: 2_000, attentive: 5_000, quiet: 10_000 }
/**
 * A verdict older than this counts as unknown. After such a gap between scrapes the monitor
 * restarts, because an alert's condition may not have held throughout the gap.
 */
const STALE_MS = 45_000
/** How long a page waits for a running scrape. */
const PAGE_WAIT_MS = 300
/** How long a new dashboard waits for the first shardmaster before it reports an outage. */
const FIRST_CONTACT_MS = 120_000

export class ClusterHealth {
  /** Returns the text of the dashboard's own `/metrics`, which is checked along with the nodes'. */
  ownMetrics: (() => string | Promise<string>) | null = null
  /** Returns the findings that need the recorded past. */
  recorded: () => readonly Finding[] = () => []
  /** The machines that run with an empty volume, as of the last scrape. */
  waiting: readonly WaitingMachine[] = []
  private readonly options: ClusterHealthOptions
  private monitor = new HealthMonitor()
  private latest: Verdict | null = null
  private awaitsClusterUntil = Number.NEGATIVE_INFINITY
  private scraping: Promise<void> | null = null
  /** The groups that a poll has found without a leader while a scrape was still running. */
  private leaderless = 0
  private last = { at: Number.NEGATIVE_INFINITY, outline: '' }

  constructor(options: ClusterHealthOptions) {
    this.options = options
  }

  /** The names of the samples that the rules read. */
  get samples(): ReadonlySet<string> {
    return this.monitor.samples
  }

  /** Says that this dashboard has no history, so it may have started before a new cluster. */
  awaitCluster(): void {
    this.awaitsClusterUntil = this.options.nowMs() + FIRST_CONTACT_MS
  }

  verdict(): Verdict {
    const { latest } = this
    const now = this.options.nowMs()
    if (latest !== null && now - latest.at <= STALE_MS)
      return this.withDoubt(withRecorded(latest, this.recorded()))
    const text =
      latest === null
        ? 'The cluster has not been checked yet.'
        : `The last check was ${seconds((now - latest.at) / 1000)} ago.`
    return verdictOf(now, [unknown({ condition: 'NoRecentData', text, since: now })])
  }

  /** A scrape waits seconds for frozen nodes, while the polls already show groups without a leader. */
  private withDoubt(verdict: Verdict): Verdict {
    const { at, status, findings, notes } = verdict
    if (this.leaderless === 0 || status === 'critical') return verdict
    const text = `${plural(this.leaderless, 'group')} without a leader: checking why.`
    const checking = unknown({ condition: 'Checking', text, since: at })
    return verdictOf(at, [checking, ...findings, ...notes])
  }

  /** The verdict, after a short wait for a newer one. */
  async current(): Promise<Verdict> {
    const timeout = new Promise(resolve => setTimeout(resolve, PAGE_WAIT_MS).unref())
    await Promise.race([this.scraping, timeout])
    return this.verdict()
  }

  /** The finding that this dashboard may be the one cut off, if there is one. */
  doubt(): Finding | undefined {
    return this.verdict().findings.find(({ condition }) => condition === MINORITY)
  }

  /** The replicas that are checked, with the ids that findings give them. */
  replicas(view: ClusterView): readonly Target[] {
    return replicasOf(view, this.options.shardmasters())
  }

  /** One replica's recent measurements, such as its fsync latency. */
  figures(gid: number, replica: number): NodeFigures {
    return this.monitor.figures(gid, replica)
  }

  /** The busiest and the refused clients, as of the last scrape. */
  clients(): readonly TopClient[] {
    return this.monitor.clients()
  }

  /** Starts a scrape if one is due. */
  scrapeIfDue(view: ClusterView, token: string, isWatched: boolean): void {
    const outline = outlineOf(view)
    const isUrgent = !this.monitor.isSettled || outline !== this.last.outline
    const urgency = isUrgent
      ? 'urgent'
      : isWatched || this.monitor.hasPending
        ? 'attentive'
        : 'quiet'
    const elapsed = view.at - this.last.at
    if (this.scraping !== null)
      this.leaderless = groupsOf(view).filter(one => one.isMember && one.leader === null).length
    if (this.scraping !== null || Math.abs(elapsed) < INTERVAL_MS[urgency]) return
    if (this.latest !== null && (elapsed < 0 || elapsed > STALE_MS))
      this.monitor = new HealthMonitor()
    this.last = { at: view.at, outline }
    this.scraping = this.scrapeAll(view, token)
      .catch(this.options.onFault)
      .finally(() => {
        this.scraping = null
      })
  }

  private async scrapeAll(view: ClusterView, token: string): Promise<void> {
    const { shardmasters, machineOf, scrape, onScraped, nowMs } = this.options
    const targets = replicasOf(view, shardmasters())
    targets.push(...archiveTargets(this.options.archive()))
    const scraping: Promise<Scraped[]> = Promise.all(
      targets.map(async one => ({
        ...one,
        machine: machineOf(one.url),
        ...(await scrape(one, token)),
      })),
    )
    const [scraped, asked] = await Promise.all([scraping, this.options.askMachines(view, token)])
    this.waiting = asked.waiting
    const text = await this.ownMetrics?.()
    const machine = this.options.ownMachine()
    const own = { ...serviceTarget('dashboard', '/'), ...(machine !== null && { machine }) }
    if (text !== undefined) scraped.push({ ...own, type: 'up', text })
    if (hasFoundCluster(view, scraped)) this.awaitsClusterUntil = Number.NEGATIVE_INFINITY
    const now = nowMs()
    const verdict =
      now < this.awaitsClusterUntil ? awaitingVerdict(now) : this.monitor.observe(now, scraped)
    const { fullCpus } = this.monitor
    this.latest = withSince(corrected(verdict, { ...asked, scraped, fullCpus }), this.latest)
    this.leaderless = 0
    onScraped(view, scraped)
  }
}

/** A correction is made anew at each scrape, and does not know since when it holds. */
function withSince(verdict: Verdict, before: Verdict | null): Verdict {
  const findings = verdict.findings.map(one => {
    const since = before?.findings.find(({ key }) => key === one.key)?.since
    return since !== undefined && one.since === verdict.at ? { ...one, since } : one
  })
  return { ...verdict, findings }
}

function hasFoundCluster({ config, nodes }: ClusterView, scraped: readonly Scraped[]): boolean {
  return (
    config !== null ||
    nodes.some(({ status }) => (status?.machine.config ?? 0) > 0) ||
    scraped.some(({ role, type }) => role === 'shardmaster' && (type === 'up' || type === 'denied'))
  )
}

function awaitingVerdict(since: number): Verdict {
  const text = 'The dashboard is starting: no shardmaster has responded yet.'
  const action = 'Start them, or check their addresses.'
  return verdictOf(since, [unknown({ condition: 'Checking', text, action, since })])
}

/** A fingerprint of the view; a change triggers an early scrape. */
function outlineOf({ config, nodes }: ClusterView): string {
  const states = nodes.map(({ status, error }) => error ?? `${status?.role} ${status?.isReady}`)
  return `${config?.num} ${states.join()}`
}

function replicasOf(view: ClusterView, shardmasters: readonly string[]): Target[] {
  const names = new Map(view.nodes.map(({ url, name }) => [url, name]))
  // Skip a stopped group that is outside the configuration: stopping it is allowed.
  const groups = groupsOf(view).filter(one => one.isMember || !one.isPlaced || one.answering > 0)
  return groups.flatMap(({ gid, places, replicas, leavers }) => {
    const urls = [...places]
    for (const { url, status } of replicas) {
      if (status !== null && leavers.includes(url)) urls[status.replica] = url
    }
    // A shardmaster that never responded is known only from the flags, without its id.
    const given = gid === 0 && view.config?.addresses?.['0'] === undefined ? shardmasters : []
    for (const url of given.filter(one => !urls.includes(one)))
      urls[[...urls, ''].indexOf('')] = url
    return urls.flatMap((url, replica) =>
      url ? { url, name: names.get(url) ?? hostOf(url), role: roleOf(gid), gid, replica } : [],
    )
  })
}
