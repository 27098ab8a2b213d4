// Tells the processes that an observer cannot reach from those that are down. An observer with only
// a load balancer may have no way to them: only API ports relay.

import { setTimeout as sleep } from 'node:timers/promises'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { RELAY_HEADER } from '../../../server/client/relay/protocol.ts'
import { RelayError } from '../../../server/client/relay/relays.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { type NodeView, nodeViews } from '../cluster-view.ts'
import { hostnameOf } from '../names.ts'
import { machinesAt } from './registered-machines.ts'
import { listedAt } from './views-behind.ts'

export type Observer = {
  /** The base URLs that the observer was given. */
  readonly entries?: readonly string[]
  readonly token: string
}

/** A process that the cluster has just listed, and whether it then failed to respond. */
export type Sighting = { readonly url: string; readonly isSilent: boolean }

export const REACH_ADVICE =
  'Check the network from here, or run shardctl on a machine of the cluster. One address is enough if it leads to an API port.'

const CALL_MS = 3_000
/** Agents report every second. Their reports then describe a time after the process fell silent. */
const NEXT_REPORT_MS = 3_000
const NAMED_MAX = 3

/**
 * Makes an entry that responds the relay for the next requests to `urls`. After a timeout the relay
 * is the next entry, unchecked, and one that is frozen would make every process look silent.
 */
export function chooseRelay({ entries = [] }: Observer, urls: readonly string[]): Promise<void> {
  if (entries.length < 2 || urls.some(url => entries.includes(url))) return Promise.resolve()
  return new Promise(resolve => {
    const calls = entries.map(async entry => {
      const { type } = await callNode(entry, { path: '/healthz', timeoutMs: CALL_MS })
      if (type === 'answer') resolve()
    })
    void Promise.allSettled(calls).then(() => resolve())
  })
}

/** The silent processes whose silence says nothing about them. */
export async function outOfReach(
  observer: Observer,
  sightings: readonly Sighting[],
): Promise<readonly string[]> {
  const { entries = [] } = observer
  const silent = sightings.filter(({ isSilent }) => isSilent).map(({ url }) => url)
  const isInside = entries.length === 0 || sightings.some(({ url }) => entries.includes(url))
  if (isInside || silent.length === 0) return []
  // One of them has made the list, so they are not all down.
  if (silent.length === sightings.length) return silent
  let running = await reportedRunning(observer)
  if (silent.some(url => running.has(url))) {
    await sleep(NEXT_REPORT_MS)
    running = await reportedRunning(observer)
  }
  const checks = silent.map(async url => {
    if (running.has(url)) return [url]
    const answer = await callNode(url, { path: '/healthz', timeoutMs: CALL_MS })
    if (answer.type === 'answer') return []
    const isUnasked = answer.cause instanceof RelayError && answer.cause.fault === 'entry'
    return isUnasked ? [url] : []
  })
  return (await Promise.all(checks)).flat()
}

/** The same for statuses, among which a load balancer before the nodes' own ports looks like a node. */
export async function outOfReachIn(
  observer: Observer,
  views: readonly NodeView[],
): Promise<readonly string[]> {
  const { entries = [], token } = observer
  const sightings = views.map(sightingOf)
  const entry = views.find(({ url, status }) => status !== null && entries.includes(url))
  if (entry === undefined || !sightings.some(({ isSilent }) => isSilent))
    return outOfReach(observer, sightings)
  const listed = await listedAt(entry.url, token)
  if (listed.length === 0 || listed.some(url => entries.includes(url))) return []
  const unread = listed.filter(url => !views.some(view => view.url === url))
  const all = [...views, ...(await nodeViews(unread, token))]
  return outOfReach(observer, all.filter(({ url }) => !entries.includes(url)).map(sightingOf))
}

function sightingOf({ url, error }: NodeView): Sighting {
  return { url, isSilent: error === 'unreachable' || error === 'timeout' }
}

/** The `urls` on whose host an entry responds as an API port, so the network is not at fault. */
export async function onReachedHosts(
  { entries = [] }: Observer,
  urls: readonly string[],
): Promise<readonly string[]> {
  const checks = entries.map(async entry => {
    const beside = urls.filter(url => hostnameOf(url) === hostnameOf(entry))
    if (beside.length === 0) return []
    const answer = await callNode(entry, { path: '/healthz', timeoutMs: CALL_MS })
    return answer.type === 'answer' && answer.headers[RELAY_HEADER] === 'offered' ? beside : []
  })
  return (await Promise.all(checks)).flat()
}

export function reachText(urls: readonly string[]): string {
  const more = urls.length > NAMED_MAX ? ` and ${urls.length - NAMED_MAX} more` : ''
  return `Cannot reach ${urls.slice(0, NAMED_MAX).join(', ')}${more} from here, which is no sign of a failure in the cluster.`
}

/** The base URLs of the processes that their agents have just seen running. */
async function reportedRunning({ entries = [], token }: Observer): Promise<ReadonlySet<string>> {
  const machines = await Promise.all(entries.map(url => machinesAt(url, token)))
  const urls = machines.flat().flatMap(machine => {
    const { last, silentMs, replicas } = machine
    if (last === null || silentMs >= NEXT_REPORT_MS / 2) return []
    const observed = replicas.filter(({ gid, since }) =>
      last.replicas.some(one => one.gid === gid && one.since === since && one.observed !== null),
    )
    const services = last.services.filter(one => one.isRunning).map(one => one.service)
    return [...observed.map(portIndexOf), ...services].map(listener => urlAt(machine, listener))
  })
  return new Set(urls)
}
