// Combines the nodes' reports on their links and clocks into one view by machine, for the Network
// page and `shardctl network`.

import { groupsBy } from '../../server/base/group-by.ts'
import { lenient } from '../../server/base/lenient-schema.ts'
import { callJson, type NodeCall } from '../../server/client/connection/call-node.ts'
import {
  CLOCK_OFFSET_MS_MAX,
  type ClockOffset,
  exceeds,
  LINK_STATES,
  type LinkReport,
  type LinkState,
  type NetworkReport,
  networkReport,
} from '../../server/network/links/report.ts'
import { naturally } from './link-text.ts'
import type { Names } from './names.ts'

/** `report` is null if the node does not respond. */
export type NodeReport = { readonly url: string; readonly report: NetworkReport | null }

type Figures = Pick<LinkReport, 'state' | 'roundTripMicros' | 'lossRatio'>

/** A link between two nodes, by name, as `from` has measured it. */
export type NodeLink = Figures & {
  readonly from: string
  readonly to: string
  readonly relay: string | null
}

/** The links from one machine to another, with the worst of their figures. */
export type MachineLink = Figures & {
  readonly from: string
  readonly to: string
  readonly measured: number
  readonly faults: readonly NodeLink[]
}

export type NetworkMachine = {
  readonly name: string
  readonly isReporting: boolean
  readonly clock: ClockOffset | null
  readonly isClockOff: boolean
}

export type Network = {
  /** `node` if all nodes share one machine: each then stands for a machine of its own. */
  readonly unit: 'machine' | 'node'
  /** Machines with problems come first. */
  readonly machines: readonly NetworkMachine[]
  /** The worst first. */
  readonly links: readonly MachineLink[]
}

const TIMEOUT_MS = 2_000

export async function readLinks(
  url: string,
  call: Pick<NodeCall, 'token' | 'connections'>,
): Promise<NodeReport> {
  const request = { ...call, path: '/v1/links', timeoutMs: TIMEOUT_MS }
  return { url, report: (await callJson(url, request, lenient(networkReport))).value }
}

export function networkOf(nodes: readonly NodeReport[], names: Names): Network {
  const unit = new Set(nodes.map(({ url }) => names.machine(url))).size > 1 ? 'machine' : 'node'
  const links = machineLinks(nodes, names, url => names[unit](url))
  const faults = new Map<string, number>()
  for (const { from, to } of links.filter(isFaulty))
    for (const name of [from, to]) faults.set(name, (faults.get(name) ?? 0) + 1)
  const troubleOf = ({ name, isReporting, isClockOff }: NetworkMachine): number =>
    (faults.get(name) ?? 0) + Number(!isReporting || isClockOff)
  const machines = groupsBy(nodes, ({ url }) => names[unit](url))
    .map(own => machineOf(names[unit](own[0].url), own))
    .sort((one, other) => troubleOf(other) - troubleOf(one) || naturally(one.name, other.name))
  return { unit, machines, links }
}

export function isFaulty({ state }: Pick<Figures, 'state'>): boolean {
  return LINK_STATES.indexOf(state) <= LINK_STATES.indexOf('slow')
}

function machineOf(name: string, nodes: readonly NodeReport[]): NetworkMachine {
  const clocks = nodes
    .flatMap(node => node.report?.clock ?? [])
    .sort((one, other) => one.uncertaintyMs - other.uncertaintyMs)
  const wrong = clocks.find(one => exceeds(one, CLOCK_OFFSET_MS_MAX))
  const isReporting = nodes.some(node => node.report !== null)
  return { name, isReporting, clock: wrong ?? clocks[0] ?? null, isClockOff: wrong !== undefined }
}

function machineLinks(
  nodes: readonly NodeReport[],
  names: Names,
  machineAt: (url: string) => string,
): readonly MachineLink[] {
  const byAddress = new Map(nodes.map(node => [node.report && keyOf(node.report), node]))
  const measured = nodes.flatMap(({ url, report: own }) =>
    (own?.links ?? []).flatMap(one => {
      const peer = byAddress.get(keyOf(one))
      const back = peer?.report?.links.find(other => own !== null && keyOf(other) === keyOf(own))
      if (!isAboutLink(one.state, back?.state)) return []
      const { state, roundTripMicros, lossRatio } = one
      const peerUrl = peer?.url ?? one.url
      const ends = { from: names.node(url), to: names.node(peerUrl) }
      const relay = one.relay && names.node(one.relay)
      const nodeLink: NodeLink = { ...ends, state, roundTripMicros, lossRatio, relay }
      return { from: machineAt(url), to: machineAt(peerUrl), nodeLink }
    }),
  )
  return groupsBy(measured, ({ from, to }) => `${from} ${to}`)
    .map((group): MachineLink => {
      const all = group.map(({ nodeLink }) => nodeLink).sort(worstFirst)
      return {
        ...{ from: group[0].from, to: group[0].to, state: all[0]?.state ?? 'unknown' },
        roundTripMicros: maxOf(all.map(one => one.roundTripMicros)),
        lossRatio: maxOf(all.map(one => one.lossRatio)),
        measured: all.length,
        faults: all.filter(isFaulty),
      }
    })
    .sort(worstFirst)
}

/** Silence shows a broken link only if the peer runs and has the same complaint. */
function isAboutLink(state: LinkState, back: LinkState | undefined): boolean {
  if (state !== 'unreachable' && state !== 'silent') return state !== 'unknown'
  return back === 'unreachable' || back === 'relayed' || (state === 'silent' && back === 'silent')
}

function worstFirst(one: NodeLink | MachineLink, other: NodeLink | MachineLink): number {
  const byState = LINK_STATES.indexOf(one.state) - LINK_STATES.indexOf(other.state)
  return byState || naturally(one.from, other.from) || naturally(one.to, other.to)
}

function maxOf(values: readonly (number | null)[]): number | null {
  const known = values.filter(value => value !== null)
  return known.length === 0 ? null : Math.max(...known)
}

function keyOf({ gid, replica }: Pick<LinkReport, 'gid' | 'replica'>): string {
  return `${gid}/${replica}`
}
