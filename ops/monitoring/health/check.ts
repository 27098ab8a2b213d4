// Checks a cluster's health by scraping its processes directly, without dashboard or Prometheus.

import { poll } from '../../../server/process/poll.ts'
import { isNode, newestTargets, urlOfTarget } from '../../cluster-state/membership/target-file.ts'
import { type NamedMachine, Names } from '../../cluster-state/names.ts'
import { agentsAmong, agentsAt } from '../../cluster-state/reach/agent-states.ts'
import {
  chooseRelay,
  type Observer,
  onReachedHosts,
  outOfReach,
} from '../../cluster-state/reach/out-of-reach.ts'
import { firstFleet, registeredMachines } from '../../cluster-state/reach/registered-machines.ts'
import {
  type WaitingMachine,
  waitingAmong,
  waitingAt,
} from '../../cluster-state/reach/waiting-machines.ts'
import { unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'
import {
  archiveTargets,
  hasExpired,
  roleOf,
  scrape,
  selecting,
  type Target,
} from '../alerts/scrape.ts'
import { HealthMonitor } from './monitor.ts'
import { verdictOnEntry, verdictOnSilentReplicas, withoutUnreached } from './reach.ts'
import { afterWaiting, verdictOnWaiting, withWaiting } from './waiting.ts'
import { closedMachines, corrected, withAgentStates } from './witnesses.ts'

export type HealthCheckOptions = Observer & {
  /** The shardmasters' base URLs. */
  readonly shardmasters: readonly string[]
  /** Used unless the cluster lists an archive. */
  readonly archive: string | null
  /** Known nodes. They supply names for findings, and list the cluster if no shardmaster does. */
  readonly nodes: readonly { readonly name: string; readonly url: string }[]
}

type Listing = {
  readonly replicas: readonly Target[]
  readonly archives: readonly string[]
  /** No node listed the cluster, so `replicas` are the given shardmasters. */
  readonly isUnlisted?: true
}

const SETTLE_INTERVAL_MS = 2_000
const NODES_QUERIED_MAX = 12

/**
 * Scrapes the cluster twice and returns the verdict. If a problem may be transient, keeps scraping
 * until it is confirmed or gone (see conditions.ts).
 */
export async function checkHealth(options: HealthCheckOptions): Promise<Verdict> {
  const listing = await discover(options)
  const { replicas, archives, isUnlisted } = listing
  const { entries = [] } = options
  const waiting = isUnlisted || replicas.length === 0 ? await waitingAt(entries) : []
  if (waiting.length > 0 && waiting.length === new Set(entries).size)
    return verdictOnWaiting(waiting)
  if (waiting.length === 0 && (isUnlisted || replicas.length === 0)) {
    // A replica would have listed the cluster, so whatever responds is an agent or an API port.
    const agents = await agentsAt(entries)
    if (agents.length > 0 && agents.every(({ problem }) => problem !== null))
      return withAgentStates(verdictOnSilentReplicas(Date.now(), entries), agents)
  }
  const [entry, ...others] = entries
  // An API port always has TLS.
  if (isUnlisted && others.length === 0 && entry?.startsWith('https:')) {
    const verdict = await verdictOnEntry(entry, options.token)
    if (verdict !== null) return verdict
  }
  const found = await verdictOn(listing, options, waiting)
  const verdict = isUnlisted && options.nodes.length > 0 ? withSilentNodes(found) : found
  if (archives.length > 0) return verdict
  const note = unknown({
    condition: 'NoArchive',
    level: 'note',
    text: 'The trace archive and its audit were not checked.',
    action: 'Pass --archive if the cluster has one.',
    since: verdict.at,
  })
  return { ...verdict, notes: [...verdict.notes, note] }
}

/** Replaces the advice to name a node, since the given nodes have been tried. */
function withSilentNodes(verdict: Verdict): Verdict {
  const text =
    'None of the nodes that were tried lists the groups either: the whole cluster may be down for clients.'
  const action =
    'Check the network from here, and start the machines, except any that a recovery has given up.'
  const reworded = verdict.findings.map(one => (one.isUnlisted ? { ...one, text, action } : one))
  return { ...verdict, findings: reworded }
}

/** `given` are the entries that are known to wait. */
async function verdictOn(
  first: Listing,
  observer: HealthCheckOptions,
  given: readonly WaitingMachine[],
): Promise<Verdict> {
  const { token } = observer
  if (first.replicas.length === 0) {
    const since = Date.now()
    const action = 'Check the addresses, the token and the CA.'
    const text = 'No node listed the cluster.'
    const finding = unknown({ condition: 'NoGroups', text, action, since })
    return withWaiting(verdictOf(since, [finding]), given)
  }
  const shardmasters = first.replicas.filter(({ gid }) => gid === 0).map(({ url }) => url)
  const machines = await registeredMachines(shardmasters, token)
  let targets = targetsIn(first, machines)
  // A group that joins during the check would go unseen, and so would the shards that it serves.
  const listAgain = async (): Promise<void> => {
    const listing = await discover(observer)
    if (!listing.isUnlisted && listing.replicas.length > 0) targets = targetsIn(listing, machines)
  }
  const monitor = new HealthMonitor()
  const headers = selecting(monitor.samples)
  const round = async () => {
    await chooseRelay(observer, shardmasters)
    const scraped = await Promise.all(
      targets.map(async one => ({ ...one, ...(await scrape(one, { token, headers })) })),
    )
    const verdict = monitor.observe(Date.now(), scraped)
    const sightings = scraped.map(one => ({
      ...one,
      isSilent: one.type === 'down' || one.type === 'timeout',
    }))
    const nodes = sightings.filter(({ role }) => role !== 'archive')
    const isAllSilent = nodes.every(({ isSilent }) => isSilent)
    const isCutOff = isAllSilent && (await outOfReach(observer, nodes)).length > 0
    return { verdict, scraped, sightings, nodes, isAllSilent, isCutOff }
  }
  const polling = { intervalMs: SETTLE_INTERVAL_MS, onWait: () => void listAgain() }
  const last = await poll(round, ({ isCutOff }) => isCutOff || monitor.isSettled, polling)
  const { verdict, scraped, sightings, nodes } = last
  await chooseRelay(observer, shardmasters)
  const responding = nodes.filter(({ isSilent }) => !isSilent).map(({ url }) => url)
  const isLed = verdict.findings.every(({ gid, impact }) => gid !== 0 || impact !== 'failing')
  const asked =
    isLed && machines.length > 0 ? shardmasters.filter(url => responding.includes(url)) : []
  const [controller, agents, waiting] = await Promise.all([
    firstFleet(asked, token),
    verdict.status === 'good' ? [] : agentsAmong(machines, responding),
    verdict.status === 'good' ? [] : waitingAmong(machines, responding),
  ])
  const { fullCpus } = monitor
  const fleet = controller?.machines ?? []
  const witnesses = {
    scraped,
    fullCpus,
    fleet,
    controller,
    lastFleet: controller,
    agents,
    waiting: [...waiting, ...given],
  }
  if (last.isAllSilent) {
    const silent = nodes.map(({ url }) => url)
    const { entries = [] } = observer
    const outage = verdictOnSilentReplicas(verdict.at, silent)
    const empty = given.length > 0 ? given : await waitingAt(entries)
    if (empty.length > 0) return afterWaiting(outage, empty)
    if (last.isCutOff && (await onReachedHosts(observer, silent)).length > 0)
      return withAgentStates(outage, await agentsAt(entries))
    if (last.isCutOff) return withoutUnreached(verdictOf(verdict.at, []), nodes)
    return corrected(verdict, witnesses)
  }
  // The network from here is not at fault where the cluster knows the cause.
  const explained = [...closedMachines(fleet), ...fullCpus.map(({ machine }) => machine)]
  const others = sightings.filter(one => !one.isSilent || !explained.includes(one.machine))
  const urls = await outOfReach(observer, others)
  // A process that has started since the last scrape is among them too.
  const reached = await onReachedHosts(observer, urls)
  const unreached = scraped.filter(({ url }) => urls.includes(url) && !reached.includes(url))
  return corrected(withoutUnreached(verdict, unreached), witnesses)
}

function targetsIn(
  { replicas, archives }: Listing,
  machines: readonly NamedMachine[],
): readonly (Target & { readonly machine: string })[] {
  const listed = replicas.concat(archiveTargets(archives))
  const names = new Names(listed, machines)
  return listed.map(one => ({ ...one, name: names.node(one.url), machine: names.machine(one.url) }))
}

/** Lists the replicas and the archive. If no node responds, returns those that were given. */
async function discover(options: HealthCheckOptions): Promise<Listing> {
  const { shardmasters, nodes, token } = options
  const givenArchives = [options.archive ?? []].flat()
  const discoverFrom = (urls: readonly string[]) =>
    newestTargets({ token: () => token, shardmasters: urls.slice(0, NODES_QUERIED_MAX) })
  const targetOf = (url: string, gid: number, replica: number): Target => {
    const name = nodes.find(node => node.url === url)?.name ?? new URL(url).host
    return { url, name, role: roleOf(gid), gid, replica }
  }
  let listed = await discoverFrom(shardmasters)
  // Shardmasters that lost their data respond, but know no group.
  if (!listed?.some(({ labels }) => labels.role === 'shardkv')) {
    listed = (await discoverFrom(nodes.map(({ url }) => url))) ?? listed
  }
  if (listed === null && shardmasters.length === 0) {
    // The nodes' groups are unknown, but a handshake can still tell why none lists the cluster.
    const given = nodes.slice(0, NODES_QUERIED_MAX).map(({ url }, id) => targetOf(url, 0, id))
    const results = await Promise.all(given.map(one => scrape(one, { token })))
    return { replicas: results.some(hasExpired) ? given : [], archives: givenArchives }
  }
  if (listed === null)
    return {
      replicas: shardmasters.map((url, id) => targetOf(url, 0, id)),
      archives: givenArchives,
      isUnlisted: true,
    }
  const archives = listed.filter(({ labels }) => labels.role === 'archive').map(urlOfTarget)
  return {
    replicas: listed
      .filter(isNode)
      .map(one => targetOf(urlOfTarget(one), Number(one.labels.group), Number(one.labels.replica))),
    archives: archives.length > 0 ? archives : givenArchives,
  }
}
