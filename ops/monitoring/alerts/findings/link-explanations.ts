// The findings about links and clocks. All faulty links of one kind fold into one sentence.

import { groupsBy } from '../../../../server/base/group-by.ts'
import { hostnameOf } from '../../../../server/network/links/report.ts'
import { type Cut, connectedSpare } from '../../../../server/shardmaster/members/connectivity.ts'
import { durationText } from '../../../cluster-state/format.ts'
import {
  type LinkEnd,
  linksText,
  listText,
  lossText,
  namePairs,
  offsetText,
} from '../../../cluster-state/link-text.ts'
import type { LINK_QUERIES } from '../link-queries.ts'
import { roleOf, type Scraped } from '../scrape.ts'
import type { Evidence, Observation } from './evidence.ts'
import type { Explanation } from './explanations.ts'

type End = Scraped & LinkEnd
type Fault = {
  readonly from: End
  readonly to: End
  readonly state: string
  readonly value: number
}

export const linkBroken = explaining('brokenLinks', (faults, nodes) => {
  const needed = neededNodes(faults, nodes)
  const margin =
    needed.length === 0
      ? ''
      : ` Do not stop ${listText(needed)}: a majority depends on ${needed.length > 1 ? 'each' : 'it'}.`
  const pairs = namePairs(faults)
  const [from = '', to = ''] = [0, 1].map(end => listText(pairs.flatMap(pair => pair[end] ?? [])))
  const sources = new Set(pairs.map(([source]) => source))
  if (faults.some(({ state }) => state === 'oneWay') && !pairs.some(([, end]) => sources.has(end)))
    return `${linksText(faults, ['works', 'work'])} one way only: ${from} cannot connect to ${to}.${margin}`
  const isBridged = faults.every(({ state }) => state !== 'unreachable')
  return `${linksText(faults, ['is', 'are'])} cut${isBridged ? '; other nodes relay the traffic' : ''}.${margin}`
})

export const linkLossy = explaining('lossyLinks', faults => {
  return `${linksText(faults, ['loses', 'lose'])} packets: ${lossText(meanOf(faults))} of round trips need a retransmission.`
})

export const linkSlow = explaining('slowLinks', faults => {
  return `${linksText(faults, ['is', 'are'])} slow: a round trip takes ${durationText(meanOf(faults) * 1e6)}.`
})

export function clockOffset({ series: { labels, value }, observation }: Evidence): Explanation {
  const own = nodesIn(observation).filter(({ url }) => hostnameOf(url) === labels.host)
  const offset = `${offsetText(value * 1000)}${value > 0 ? ' of' : ''} the other machines`
  return {
    text: `The clock of ${own[0]?.machine ?? labels.host} is ${offset}, so tokens and TTLs expire ${value > 0 ? 'early' : 'late'} there.`,
    nodes: own.map(({ url }) => url),
  }
}

/** Whether a token is refused as expired only by the machine whose clock is ahead. */
export function isRefusedByClock(clock: Evidence, { series, observation }: Evidence): boolean {
  const { token, reason } = series.labels
  if (reason !== 'expired' || clock.series.value < 0) return false
  const own = nodesIn(observation).filter(({ url }) => hostnameOf(url) === clock.series.labels.host)
  const addresses = own.map(({ gid, replica }) => `${gid}/${replica}`)
  return observation
    .details('expiredRefusals')
    .every(
      ({ labels }) =>
        labels.token !== token || addresses.includes(`${labels.group}/${labels.replica}`),
    )
}

const farEnds = new WeakMap<Observation, ReadonlySet<string>>()

/**
 * Whether a machine or a node seems down only to this observer. A link is reported as broken only
 * while its far end runs, so an observer that misses that end is itself behind the cut.
 */
export function isBehindCut(_: Evidence, { series, target, observation }: Evidence): boolean {
  const running =
    farEnds.get(observation) ??
    new Set(
      faultsIn(observation, 'brokenLinks', nodesIn(observation)).flatMap(({ to }) => [
        to.url,
        to.machine,
      ]),
    )
  farEnds.set(observation, running)
  return running.has(target?.url ?? series.labels.machine ?? '')
}

const cutOffGroups = new WeakMap<Observation, ReadonlySet<number | null>>()

/** Whether a cut that no relay bridges lies between the group and another that moves shards. */
export function isMoveAcrossCut(_: Evidence, { gid, observation }: Evidence): boolean {
  const groups = cutOffGroups.getOrInsertComputed(observation, () =>
    movingGroupsAtCuts(observation),
  )
  return groups.has(gid)
}

function movingGroupsAtCuts(observation: Observation): ReadonlySet<number | null> {
  const moving = new Set(observation.details('movingShards').map(({ labels }) => labels.group))
  const pairs = faultsIn(observation, 'brokenLinks', nodesIn(observation))
    .filter(({ from, to, state }) => state === 'unreachable' && from.gid !== to.gid)
    .map(({ from, to }) => [from.gid, to.gid])
  return new Set(pairs.filter(pair => pair.every(gid => moving.has(String(gid)))).flat())
}

/** Builds the sentence once per scrape: a partition can match the rule thousands of times. */
function explaining(
  query: keyof typeof LINK_QUERIES,
  textOf: (faults: readonly Fault[], nodes: readonly End[]) => string,
): (evidence: Evidence) => Explanation {
  const built = new WeakMap<Observation, Explanation>()
  const build = (observation: Observation): Explanation => {
    const nodes = nodesIn(observation)
    const faults = faultsIn(observation, query, nodes)
    if (faults.length === 0) return {}
    const urls = new Set(faults.flatMap(({ from, to }) => [from.url, to.url]))
    return { text: textOf(faults, nodes), nodes: [...urls] }
  }
  return ({ observation }) => {
    return built.getOrInsertComputed(observation, () => build(observation))
  }
}

function faultsIn(
  observation: Observation,
  query: keyof typeof LINK_QUERIES,
  nodes: readonly End[],
): readonly Fault[] {
  const byAddress = new Map(nodes.map(node => [`${node.gid}/${node.replica}`, node]))
  return observation.details(query).flatMap(({ labels, value }): Fault[] => {
    const own = `${labels.group}/${labels.replica}`
    const peer = labels.link?.split(' ').find(end => end !== own) ?? ''
    const [from, to] = [byAddress.get(own), byAddress.get(peer)]
    return from && to ? [{ from, to, state: labels.state ?? '', value }] : []
  })
}

function nodesIn({ targets }: Observation): readonly End[] {
  return targets
    .filter(({ role, gid }) => role === roleOf(gid))
    .map(node => ({ ...node, machine: node.machine ?? hostnameOf(node.url) }))
}

/** The nodes without which a group with a broken link has no directly connected majority. */
function neededNodes(faults: readonly Fault[], nodes: readonly End[]): readonly string[] {
  const internal = faults.filter(({ from, to }) => from.gid === to.gid)
  const needed = groupsBy(internal, ({ from }) => String(from.gid)).flatMap(own => {
    const group = nodes.filter(({ gid }) => gid === own[0].from.gid)
    const runs = (node: End): boolean => node.type === 'up' || own.some(({ to }) => to === node)
    const up = group.filter(runs).map(({ replica }) => replica)
    const cuts = own.map(({ from, to }): Cut => [from.replica, to.replica])
    const servesWith = (ids: readonly number[]) => connectedSpare(ids, group.length, cuts) >= 0
    if (!servesWith(up)) return []
    return group.filter(({ replica }) => !servesWith(up.filter(id => id !== replica)))
  })
  const isOneMachine = nodes.every(({ machine }) => machine === nodes[0]?.machine)
  return [
    ...new Set(needed.map(one => (isOneMachine || needed.length === 1 ? one.name : one.machine))),
  ]
}

function meanOf(faults: readonly Fault[]): number {
  return faults.reduce((sum, { value }) => sum + value, 0) / faults.length
}
