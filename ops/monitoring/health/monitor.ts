// Turns successive scrapes into a health verdict. It does no I/O, and never reports as good what it
// could not check.

import { plural } from '../../cluster-state/format.ts'
import { Names } from '../../cluster-state/names.ts'
import {
  namingFailingClient,
  namingTopClient,
  type TopClient,
  topClients,
  withTopClient,
} from '../alerts/findings/client-findings.ts'
import { DETAIL_QUERIES, type Observation } from '../alerts/findings/evidence.ts'
import { firstGroupAdvice } from '../alerts/findings/explanations.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'
import { NODE_FIGURES } from '../alerts/node-figures.ts'
import { hasExpired, machineOf, roleOf, type Scraped } from '../alerts/scrape.ts'
import { SnapshotReader } from '../alerts/snapshot-reader.ts'
import type { Series, Vector } from '../promql/series.ts'
import { Conditions } from './conditions.ts'
import { diagnose } from './diagnosis.ts'
import { type FullCpu, fullCpusIn } from './full-cpus.ts'

export type NodeFigures = Partial<Record<keyof typeof NODE_FIGURES, Series>>

/** Findings that say why a target denies the scrape. */
const CAUSES_OF_DENIAL = ['ShardglassCertificateExpired', 'ShardglassPortTaken']

export class HealthMonitor {
  /** False while more scrapes are needed to determine the headline. */
  isSettled = false
  /** As of the last scrape. */
  fullCpus: readonly FullCpu[] = []
  private readonly conditions = new Conditions()
  private readonly queries = Object.entries({ ...DETAIL_QUERIES, ...NODE_FIGURES }).map(
    ([name, expr]) => [name, this.conditions.engine.compile(expr)] as const,
  )
  private readonly reader = new SnapshotReader(this.conditions.engine.metrics)
  private results = new Map<string, Vector>()
  /** Process names by URL, as of the last scrape. */
  private names = new Map<string, string>()
  /** The last scrape's findings about what could not be checked. */
  private gaps: readonly Finding[] = []

  /** The names of the samples that `observe` reads. */
  get samples(): ReadonlySet<string> {
    return this.conditions.engine.metrics
  }

  /** Whether an alert rule matches that will become a finding if it keeps matching. */
  get hasPending(): boolean {
    return this.conditions.hasPending
  }

  /** Evaluates one scrape of all targets, taken at `at` (ms since 1970). */
  observe(at: number, targets: readonly Scraped[]): Verdict {
    const snapshot = this.reader.read(at, targets)
    this.results = new Map(this.queries.map(([name, query]) => [name, query(snapshot)]))
    const observation: Observation = {
      at,
      targets: this.named(targets),
      details: detail => this.results.get(detail) ?? [],
    }
    const { findings, suspect } = diagnose(this.conditions.update(snapshot), observation)
    this.fullCpus = fullCpusIn(observation)
    this.isSettled = this.conditions.isComplete && suspect === null
    this.gaps = gapsOf(observation, findings).map(gap => {
      return { ...gap, since: this.gaps.find(({ key }) => key === gap.key)?.since ?? at }
    })
    const all = [...findings.filter(one => !isAboutDeniedTarget(one, targets)), ...this.gaps]
    if (!this.isSettled && all.every(({ level }) => level === 'note')) {
      const text = suspect ? `Checking whether this lasts: ${suspect.text}` : 'Measuring rates.'
      all.push(unknown({ condition: 'Checking', text, since: at }))
    }
    return verdictOf(
      at,
      namingFailingClient(all.map(one => namingTopClient(one, observation))),
      withTopClient(allWellText(observation), observation),
    )
  }

  /** The busiest and the refused clients, as of the last scrape. */
  clients(): readonly TopClient[] {
    return topClients(detail => this.results.get(detail) ?? [])
  }

  /** Returns a replica's values that the rules compare with thresholds, as of the last scrape. */
  figures(gid: number, replica: number): NodeFigures {
    const isOwn = ({ labels, value }: Series): boolean =>
      labels.role === roleOf(gid) &&
      labels.group === String(gid) &&
      (labels.peer ?? labels.replica) === String(replica) &&
      !Number.isNaN(value)
    const figures = Object.keys(NODE_FIGURES).map(name => [
      name,
      this.results.get(name)?.find(isOwn),
    ])
    return Object.fromEntries(figures.filter(([, series]) => series !== undefined))
  }

  /**
   * Gives each target that is known only by its address the name from its metrics, and remembers
   * that name while the target is down.
   */
  private named(targets: readonly Scraped[]): readonly Scraped[] {
    const names = new Names(
      targets.map(one => {
        const isNamed = !URL.canParse(one.url) || new URL(one.url).host !== one.name
        return { ...one, name: isNamed ? one.name : (ownNameOf(one) ?? this.names.get(one.url)) }
      }),
    )
    const named = targets.map(one => ({
      ...one,
      name: names.node(one.url),
      machine: machineOf(one),
    }))
    this.names = new Map(named.map(({ url, name }) => [url, name]))
    return named
  }
}

function ownNameOf(target: Scraped): string | undefined {
  if (target.type !== 'up') return undefined
  return /^shardglass_node_info\{.*\bname="([^"]+)"/m.exec(target.text)?.[1]
}

/**
 * Whether a finding concerns a process that denied the scrape. The rules mistake such a process for
 * a dead one, so these findings are dropped.
 */
function isAboutDeniedTarget({ condition, nodes }: Finding, targets: readonly Scraped[]): boolean {
  if (CAUSES_OF_DENIAL.includes(condition)) return false
  return targets.some(({ type, url }) => type === 'denied' && nodes.includes(url))
}

/** Findings for what could not be checked. */
function gapsOf(
  { at: since, targets, details }: Observation,
  findings: readonly Finding[],
): readonly Finding[] {
  const explained = findings.flatMap(one =>
    CAUSES_OF_DENIAL.includes(one.condition) ? one.nodes : [],
  )
  const denied = targets
    .filter(one => one.type === 'denied')
    .filter(one => !one.isExpired && !explained.includes(one.url))
  const [first] = denied
  if (first !== undefined) {
    const others = denied.length > 1 ? ` and ${denied.length - 1} more` : ''
    const text = `Cannot read the metrics of ${first.name}${others}: ${first.reason}.`
    const action = 'Check the address, the CA, and that the token may read the whole cluster.'
    const nodes = denied.map(({ url }) => url)
    return [unknown({ condition: 'MetricsDenied', text, action, nodes, since })]
  }
  if (details('voters').some(({ labels }) => labels.role === 'shardkv')) return []
  if (targets.some(hasExpired) || details('starting').length > 0) return []
  if (details('assignedShards').some(({ labels, value }) => labels.group !== '0' && value > 0)) {
    const text = 'A group has just joined, and has not been checked yet.'
    return [unknown({ condition: 'Checking', text, since })]
  }
  const common = { condition: 'NoGroups', since }
  if (targets.some(({ role, type }) => role === 'shardmaster' && type === 'up')) {
    const text = 'No group is known to have joined, so no keys are served.'
    return [unknown({ ...common, text, action: firstGroupAdvice(details('machines').length > 0) })]
  }
  const text = 'The groups were not checked: no shardmaster lists them.'
  const action = 'Run shardctl health --endpoints URL with any node.'
  return [unknown({ ...common, text, action, isUnlisted: true })]
}

function allWellText({ details }: Observation): string {
  const margins = details('failuresTolerated').map(({ value }) => value)
  const margin = Math.min(...margins)
  const well = `The shardmasters and ${plural(margins.length - 1, 'group')} are serving, and all replicas are up.`
  if (margin < 1) return well
  return `${well} Each group can lose any ${margin === 1 ? 'one replica' : `${margin} replicas`}.`
}
