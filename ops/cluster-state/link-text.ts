// Words for faulty links and clocks, shared by findings, the Network page and `shardctl network`.

import type { LinkState } from '../../server/network/links/report.ts'
import { durationText } from './format.ts'

export type LinkEnd = { readonly name: string; readonly machine: string }
/** `from` is the node that measured the link. */
export type DirectedLink = { readonly from: LinkEnd; readonly to: LinkEnd }

export const STATE_WORDS: Readonly<Record<LinkState, string>> = {
  unreachable: 'cut',
  relayed: 'relayed',
  oneWay: 'one-way',
  lossy: 'lossy',
  slow: 'slow',
  silent: 'checking',
  unknown: 'unknown',
  ok: 'ok',
}

const LISTED = 3

export const naturally = new Intl.Collator('en', { numeric: true }).compare

/** The links as pairs of names: of machines, unless the fault follows one node. */
export function namePairs(links: readonly DirectedLink[]): readonly (readonly string[])[] {
  const nodes = links.map(({ from, to }) => [from.name, to.name])
  const machines = new Set(links.flatMap(({ from, to }) => [from.machine, to.machine]))
  const isOneLink = new Set(nodes.flat()).size === 2
  if (isOneLink || (machines.size > 2 && commonName(nodes) !== undefined)) return nodes
  return links.map(({ from, to }) =>
    from.machine === to.machine ? [from.name, to.name] : [from.machine, to.machine],
  )
}

/** `The link between m1 and m2 is`, or `The links from m3 to m1, m2 are`. */
export function linksText(links: readonly DirectedLink[], verb: readonly [string, string]): string {
  const pairs = namePairs(links).map(pair => pair.toSorted(naturally))
  const distinct = [...new Set(pairs.map(pair => pair.join(' and ')))].sort(naturally)
  if (distinct.length === 1) return `The link between ${distinct[0]} ${verb[0]}`
  const hub = commonName(pairs)
  if (hub === undefined)
    return `The links between ${distinct[0]} and ${distinct.length - 1} more ${verb[1]}`
  return `The links from ${hub} to ${listText(pairs.flat().filter(name => name !== hub))} ${verb[1]}`
}

/** `m1, m2, m3 and 4 more`, without repetitions. */
export function listText(names: readonly string[]): string {
  const distinct = [...new Set(names)].sort(naturally)
  const more = distinct.length > LISTED ? ` and ${distinct.length - LISTED} more` : ''
  return distinct.slice(0, LISTED).join(', ') + more
}

/** `10 min ahead`, `2.50 s behind`. */
export function offsetText(offsetMs: number): string {
  const size = durationText(Math.abs(offsetMs) * 1000).replace(/ 0 (s|min)$/, '')
  return `${size} ${offsetMs < 0 ? 'behind' : 'ahead'}`
}

export function lossText(ratio: number | null): string {
  return ratio === null ? '–' : `${Math.round(100 * ratio)} %`
}

/** A round trip in ms, without the unit. */
export function roundTripText(micros: number | null): string {
  return micros === null ? '–' : (micros / 1000).toFixed(micros < 9_950 ? 1 : 0)
}

function commonName(pairs: readonly (readonly string[])[]): string | undefined {
  return pairs[0]?.find(name => pairs.every(pair => pair.includes(name)))
}
