// Finds the machines whose replicas wait for a full CPU. They respond so late that they seem down,
// or their links cut. Nodes report the CPU, so this needs neither agents nor a quorum.

import { groupsBy } from '../../../server/base/group-by.ts'
import { anchorOf } from '../alerts/alert.ts'
import type { Observation } from '../alerts/findings/evidence.ts'
import { namesText } from '../alerts/findings/explanations.ts'
import { type Finding, unknown } from '../alerts/findings/verdict.ts'
import { machineOf, type Scraped } from '../alerts/scrape.ts'
import type { Series } from '../promql/series.ts'

export type FullCpu = { readonly machine: string }

const CONDITION = 'ShardglassProcessorStarved'
/** The conditions that late responses are enough to raise. */
const SIGNS_OF_DELAY = [
  ...['ProcessorStarved', 'EventLoopSaturated', 'ApplyBehind', 'SlowRequests', 'ProbeFailing'],
  ...['LinkBroken', 'LinkLossy', 'LinkSlow', 'MasterUnreachable', 'SpansLost', 'ArchiveSilent'],
  ...['MachineSilent', 'ReplicaDown', 'ArchiveDown', 'QuorumLost', 'OneFailureFromLoss'],
  ...['ReplicaSilent', 'ReplicaLagging', 'ReplicaNotReady', 'NoLeader', 'TwoLeaders'],
  ...['LeaderFlapping', 'DuellingProposers', 'ErrorBudgetBurnsFast', 'ErrorBudgetBurns'],
].map(name => `Shardglass${name}`)

/**
 * A busy CPU alone does no harm, so most of the machine's replicas must also lag. A machine that
 * misses scrapes stays listed for the minute that the rates cover.
 */
export function fullCpusIn({ details }: Observation): readonly FullCpu[] {
  const machineIn = ({ labels }: Series): string => labels.instance?.replace(/:0$/, '') ?? ''
  const starved = details('starvedReplicas').map(machineIn)
  const full = groupsBy(details('coresIfFull'), machineIn).flatMap(replicas => {
    const machine = machineIn(replicas[0])
    const isStarved = 2 * starved.filter(one => one === machine).length > replicas.length
    return isStarved ? { machine } : []
  })
  return full.sort((one, other) => one.machine.localeCompare(other.machine))
}

/** A process that refuses connections, or is silent on another machine, is not merely late. */
export function isDueToCpu(
  { condition, nodes }: Finding,
  cpus: readonly FullCpu[],
  scraped: readonly Scraped[],
): boolean {
  const isOnFull = (one: Scraped): boolean => cpus.some(cpu => cpu.machine === machineOf(one))
  const own = scraped.filter(({ url }) => nodes.includes(url))
  return (
    SIGNS_OF_DELAY.includes(condition) &&
    (own.length === 0 || own.some(isOnFull)) &&
    own.every(one => one.type === 'up' || (one.type === 'timeout' && isOnFull(one)))
  )
}

export function processorFinding(
  cpus: readonly FullCpu[],
  scraped: readonly Scraped[],
  since: number,
): Finding {
  const machines = cpus.map(({ machine }) => machine)
  return unknown({
    condition: CONDITION,
    text: `The CPU of ${namesText(machines)} is full or at its limit, so processes there respond late.`,
    action: 'Move other work away, raise the CPU limit, or add cores.',
    nodes: scraped.filter(one => machines.includes(machineOf(one))).map(({ url }) => url),
    since,
    href: '/nodes',
    runbook: `/runbook#${anchorOf(CONDITION)}`,
  })
}
