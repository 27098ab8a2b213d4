// Lists the cluster's replicas with their status, and selects some by a command-line argument.

import { callJson } from '../../../server/client/connection/call-node.ts'
import type { ShardglassError } from '../../../server/client/problem.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import { leaversIn } from '../../cluster-state/model/pending-removals.ts'
import type { ObservedGroup } from '../../cluster-state/model/strength.ts'
import type { NodeStatus } from '../../cluster-state/node-status.ts'
import { namesIn } from '../names.ts'
import { type Session, UsageError } from '../session.ts'

/** What it takes to reach the replicas. The dashboard has this too. */
export type ReplicaAccess = Pick<Session, 'shardmasters' | 'token' | 'timeoutMs'>

type Placed = {
  readonly gid: number
  readonly replica: number
  readonly url: string
  /** Null if the replica does not respond. */
  readonly status: NodeStatus | null
}

export type Replica = Placed & {
  readonly name: string
  readonly machine: string
  /** Its machine is in the registry. */
  readonly hasAgent: boolean
}

type Group = Omit<ObservedGroup, 'replicas'> & { readonly replicas: readonly Placed[] }

/** GROUP/REPLICA, which JSON and the API have in place of the name. */
export function idOf({ gid, replica }: Placed): string {
  return `${gid}/${replica}`
}

/** The configured replicas, voters pending removal, and departed groups that still hold shards. */
export async function allReplicas(session: ReplicaAccess): Promise<readonly Replica[]> {
  const all = (await observedGroups(session)).flatMap(({ replicas }) => replicas)
  const names = await namesIn(session, all)
  return all.map(one => ({
    ...one,
    name: names.replica(one),
    machine: names.machine(one.url),
    hasAgent: names.isRegistered(one.url),
  }))
}

/** The same replicas by group. */
export async function observedGroups(session: ReplicaAccess): Promise<readonly Group[]> {
  const groups = await session.shardmasters.members()
  const listed = await withStatus(session, replicasIn(groups))
  const all = [...listed, ...(await unlistedReplicas(session, groups, listed))]
  return [...new Set(all.map(({ gid }) => gid))].map(gid => {
    const replicas = all.filter(one => one.gid === gid)
    return { gid, places: groups[gid] ?? replicas.map(({ url }) => url), replicas }
  })
}

async function unlistedReplicas(
  session: ReplicaAccess,
  groups: Readonly<Record<string, readonly string[]>>,
  listed: readonly Placed[],
): Promise<readonly Placed[]> {
  const awaited = listed.flatMap(({ status }) => status?.machine.shards ?? [])
  const sources = new Set(awaited.filter(({ phase }) => phase === 'awaited').map(one => one.peer))
  const isRemoving = listed.some(({ gid, status }) =>
    status?.members.some(({ replica }) => !groups[gid]?.[replica]),
  )
  if (!isRemoving && [...sources].every(gid => gid in groups)) return []
  const recent = await session.shardmasters.history()
  const former = Object.assign({}, ...recent.toReversed().map(config => config.groups))
  const departed = replicasIn(former).filter(({ gid }) => sources.has(gid) && !(gid in groups))
  const urls = leaversIn({ config: { addresses: groups }, recent, nodes: listed })
  const leavers = (await nodeViews(urls, session.token)).flatMap(({ url, status }) =>
    status === null || groups[status.gid]?.[status.replica]
      ? []
      : { gid: status.gid, replica: status.replica, url, status },
  )
  return [...leavers, ...(await withStatus(session, departed))]
}

function replicasIn(groups: Readonly<Record<string, readonly string[]>>): readonly Placed[] {
  return Object.entries(groups)
    .flatMap(([gid, urls]) => urls.map((url, replica) => ({ gid: Number(gid), replica, url })))
    .filter(({ url }) => url !== '')
    .map(place => ({ ...place, status: null }))
}

export async function withStatus<One extends Placed>(
  session: ReplicaAccess,
  replicas: readonly One[],
): Promise<readonly One[]> {
  const urls = replicas.map(({ url }) => url)
  const views = await nodeViews(urls, session.token)
  return replicas.map((replica, index) => ({ ...replica, status: views[index]?.status ?? null }))
}

/** The replicas that `text` names: one replica, or all of a machine or a host. */
export function select(replicas: readonly Replica[], text: string): readonly Replica[] {
  const wanted = text.trim().toLowerCase().replace(/\/+$/, '')
  const found = replicas.filter(one => {
    const { hostname } = new URL(one.url)
    const names = [...spellingsOf(one), one.machine.toLowerCase(), hostname]
    return names.includes(wanted) || hostname === `[${wanted}]`
  })
  if (found.length > 0) return found
  throw noMatch(text)
}

/** GROUP/REPLICA of the one replica that `text` names. An id need not exist, and costs no request. */
export async function replicaId(session: ReplicaAccess, text: string): Promise<string> {
  if (/^\d{1,10}\/\d$/.test(text)) return text
  // No name begins like an id.
  const all = /^\d*(\/|$)/.test(text) ? [] : await allReplicas(session)
  const found = all.find(one => spellingsOf(one).includes(text.toLowerCase()))
  if (found === undefined) throw noMatch(text)
  return idOf(found)
}

function spellingsOf(one: Replica): readonly string[] {
  return [one.name, idOf(one), one.url, new URL(one.url).host].map(text => text.toLowerCase())
}

function noMatch(text: string): UsageError {
  return new UsageError(
    `no replica matches "${text}": give a name or GROUP/REPLICA from shardctl members`,
  )
}

/** Posts to a replica. Resolves to the error, or to null on success. */
export async function postTo(
  { token, timeoutMs }: ReplicaAccess,
  { url }: Replica,
  path: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<ShardglassError | null> {
  return (await callJson(url, { method: 'POST', path, headers, token, timeoutMs })).error
}
