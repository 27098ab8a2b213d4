// Finds the served machines that run with an empty volume. Their replicas' ports are closed as on a
// dead machine, and shardmasters without a quorum know nothing of them, so each is asked itself.

import { callJson, callNode } from '../../../server/client/connection/call-node.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { NodeView } from '../cluster-view.ts'
import type { NamedMachine } from '../names.ts'
import { registeredMachines } from './registered-machines.ts'
import { AWAITS_ADMISSION, AWAITS_CLUSTER, NO_CLUSTER } from './waiting-signs.ts'

export type WaitingMachine = {
  /** Its name in the registry, or else the address that was given for it. */
  readonly name: string
  /** The base URLs that do not serve because it waits. */
  readonly nodes: readonly string[]
  readonly awaited: 'cluster' | 'admission'
  /** In the machine's own words. */
  readonly reason: string
}

const CALL_MS = 2_000

/** Asks addresses that the observer was given. A served machine always has TLS. */
export async function waitingAt(entries: readonly string[]): Promise<readonly WaitingMachine[]> {
  const urls = [...new Set(entries)].filter(url => url.startsWith('https:'))
  return (await Promise.all(urls.map(url => ask(url, { name: url, nodes: [url] })))).flat()
}

/** Asks the agents of the machines that have no replica among the `responding` base URLs. */
export async function waitingAmong(
  machines: readonly NamedMachine[],
  responding: readonly string[],
): Promise<readonly WaitingMachine[]> {
  const asked = machines.map(machine => {
    const nodes = machine.replicas.map(entry => urlAt(machine, portIndexOf(entry)))
    if (machine.state === 'retired' || nodes.some(url => responding.includes(url))) return []
    return ask(urlAt(machine, 'agent'), { name: machine.name, nodes })
  })
  return (await Promise.all(asked)).flat()
}

/** The waiting machines behind the statuses that could not be read. */
export async function waitingIn(
  views: readonly NodeView[],
  token: string,
): Promise<readonly WaitingMachine[]> {
  const urlsOf = (isWanted: (view: NodeView) => boolean): readonly string[] =>
    views.filter(isWanted).map(({ url }) => url)
  const given = await waitingAt(urlsOf(({ error }) => error === 'http-503'))
  if (!views.some(({ error }) => error === 'unreachable')) return given
  const shardmasters = urlsOf(({ status }) => status?.gid === 0)
  const responding = urlsOf(({ status }) => status !== null)
  const machines = await registeredMachines(shardmasters, token)
  return [...given, ...(await waitingAmong(machines, responding))]
}

/** A sentence without its full stop. */
export function waitingText({ name, awaited }: WaitingMachine): string {
  return `Machine ${name} runs with an empty volume and waits for ${awaited === 'cluster' ? 'a cluster' : awaited}`
}

export function waitingAdvice({ awaited, reason }: WaitingMachine): string {
  // The shardmasters may want an applicant switched off.
  return `${awaited === 'cluster' ? 'Leave it running. ' : ''}It reports: ${reason}.`
}

async function ask(
  url: string,
  machine: Pick<WaitingMachine, 'name' | 'nodes'>,
): Promise<readonly WaitingMachine[]> {
  const { error } = await callJson(url, { path: '/readyz', timeoutMs: CALL_MS })
  if (error?.status !== 503) return []
  const { reason } = error
  const metrics = await callNode(url, { path: '/metrics', timeoutMs: CALL_MS })
  if (metrics.type === 'failed') return []
  if (metrics.body.includes(AWAITS_CLUSTER))
    return [{ ...machine, awaited: 'cluster', reason: reason.replace(`${NO_CLUSTER}: `, '') }]
  return metrics.body.includes(AWAITS_ADMISSION)
    ? [{ ...machine, awaited: 'admission', reason }]
    : []
}
