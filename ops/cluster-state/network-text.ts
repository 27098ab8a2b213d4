// The text of `shardctl network`, and the sentences that the Network page shares with it.

import { exceeds } from '../../server/network/links/report.ts'
import { columns } from './cluster-view.ts'
import { plural } from './format.ts'
import { listText, lossText, offsetText, roundTripText, STATE_WORDS } from './link-text.ts'
import { isFaulty, type MachineLink, type Network, type NetworkMachine } from './network.ts'

/** The most machines in a matrix, and the most faulty links in a list. */
export const MATRIX_MAX = 12
export const FAULTS_MAX = 50

export function networkText(network: Network): string {
  const parts = [summaryText(network), faultsTable(network), matrixTable(network)]
  return parts.filter(Boolean).join('\n\n')
}

/** The overall result, with each pair of machines counted once. */
export function summaryText({ machines, links }: Network): string {
  const count = (some: readonly MachineLink[]): number =>
    new Set(some.map(({ from, to }) => [from, to].sort().join(' '))).size
  const all = count(links.filter(one => one.from !== one.to || isFaulty(one)))
  const faulty = count(links.filter(isFaulty))
  const wrong = machines.filter(one => one.isClockOff).map(({ name }) => name)
  const silent = machines.filter(one => !one.isReporting).map(({ name }) => name)
  const sentences = [
    all === 0 && 'No link has been measured yet.',
    all === 1 && `The only measured link is ${faulty ? 'faulty' : 'healthy'}.`,
    all > 1 &&
      `${faulty || 'None'} of ${plural(all, 'measured link')} ${faulty > 1 ? 'are' : 'is'} faulty.`,
    wrong.length > 0 && `The clock is off on ${listText(wrong)}.`,
    wrong.length === 0 && machines.some(({ clock }) => clock !== null) && 'The clocks agree.',
    silent.length > 0 && `No report from ${listText(silent)}: down, or refusing this token.`,
  ]
  return sentences.filter(Boolean).join(' ')
}

export function cellText(link: MachineLink | undefined): string {
  if (link === undefined) return '–'
  return link.state === 'ok' ? roundTripText(link.roundTripMicros) : STATE_WORDS[link.state]
}

export function clockText({ clock }: NetworkMachine): string {
  if (clock === null) return 'unknown'
  return `${exceeds(clock, 0) ? offsetText(clock.offsetMs) : 'in step'} ± ${clock.uncertaintyMs} ms`
}

/** `kv1-m1 → kv1-m2 through kv1-m3`, for the first few faulty links between two machines. */
export function faultsText({ faults }: MachineLink): string {
  return listText(
    faults.map(({ from, to, relay }) => `${from} → ${to}${relay ? ` through ${relay}` : ''}`),
  )
}

export function linkFinder({
  links,
}: Network): (from: string, to: string) => MachineLink | undefined {
  const byEnds = new Map(links.map(link => [`${link.from} ${link.to}`, link]))
  return (from, to) => byEnds.get(`${from} ${to}`)
}

function faultsTable({ links }: Network): string {
  const faulty = links.filter(isFaulty)
  if (faulty.length === 0) return ''
  const rows = faulty.slice(0, FAULTS_MAX).map(link => {
    const figures = [roundTripText(link.roundTripMicros), lossText(link.lossRatio)]
    return [link.from, link.to, STATE_WORDS[link.state], ...figures, faultsText(link)]
  })
  const head = ['FROM', 'TO', 'STATE', 'MS', 'RESENT', 'NODES']
  return columns([head, ...rows]) + omitted(faulty.length - rows.length)
}

function matrixTable(network: Network): string {
  const shown = network.machines.slice(0, MATRIX_MAX)
  const find = linkFinder(network)
  const rows = shown.map(from => {
    return [from.name, ...shown.map(to => cellText(find(from.name, to.name))), clockText(from)]
  })
  const head = ['ROUND TRIP, MS', ...shown.map(({ name }) => name), 'CLOCK']
  return columns([head, ...rows]) + omitted(network.machines.length - shown.length)
}

function omitted(count: number): string {
  return count === 0 ? '' : `\nand ${count} more; --json lists all`
}
