// shardctl's commands on members: where the replicas of each group are, how each stands and what the group
// survives; and that one comes, goes or has moved.

import { setTimeout as sleep } from 'node:timers/promises'
import { isRecord } from '../../server/base/json.ts'
import { type ConfigView, ShardglassError } from '../../server/client/clerk.ts'
import { columns, leaderOf, type NodeView, nodeViews, votersOf } from '../cluster-view.ts'
import { type ChangeFlags, change } from './config.ts'
import { CODE, microsOf, type Session, say, show, UsageError } from './session.ts'

type Groups = ConfigView['groups']
type Place = { readonly gid: string; readonly replica: number }

const POLL_MS = 250

export async function members(session: Session): Promise<number> {
  const groups = await session.shardmasters.members()
  const urls = Object.values(groups).flat().filter(Boolean)
  const views = await nodeViews(urls, session.token)
  const head = ['GROUP', 'REPLICA', 'ADDRESS', 'STATE']
  const rows = Object.entries(groups).flatMap(([gid, servers]) => rowsOf(gid, servers, views))
  const lines = Object.entries(groups).map(([gid]) => survivalOf(gid, views))
  const nodes = views.map(({ url, status }) => ({ url, role: status?.role ?? null }))
  show(session, { groups, nodes }, [columns([head, ...rows]), ...lines].join('\n'))
  return CODE.ok
}

/** One more, started there with `--join`. */
export async function add(
  session: Session,
  group: string,
  url: string,
  flags: ChangeFlags,
): Promise<number> {
  let replica = 0
  const { code, gid } = await regroup(session, group, flags, servers => {
    const free = servers.indexOf('')
    replica = free < 0 ? servers.length : free
    return [...servers.slice(0, replica), url, ...servers.slice(replica + 1)]
  })
  const isOver = (views: readonly NodeView[]) => votersOf(gid, views)?.includes(replica) === true
  const todo = `start it with --join: ${gid}/${replica} votes once it has learned`
  return (await awaited(session, flags, todo, isOver)) ? code : CODE.unavailable
}

/** `place`: GROUP/REPLICA. */
export async function remove(session: Session, place: string, flags: ChangeFlags): Promise<number> {
  const { gid, replica } = placeOf(place)
  const { code } = await regroup(session, gid, flags, servers => {
    if (!servers[replica]) throw new UsageError(`there is no replica ${place}`)
    if (servers.filter(Boolean).length === 1) {
      throw new UsageError(`${place} is the last one: shardctl leave ${gid}`)
    }
    return servers.with(replica, '')
  })
  const isOver = (views: readonly NodeView[]) => votersOf(gid, views)?.includes(replica) === false
  const todo = `${place} votes until the others go on without it: see shardctl members`
  const isGone = await awaited(session, flags, todo, isOver)
  if (isGone && flags.wait === true && !session.isJson) say(`${place} may be switched off`)
  return isGone ? code : CODE.unavailable
}

/** `place`: GROUP/REPLICA. */
export async function address(
  session: Session,
  place: string,
  url: string,
  flags: ChangeFlags,
): Promise<number> {
  const { gid, replica } = placeOf(place)
  const { code } = await regroup(session, gid, flags, servers => {
    if (!servers[replica]) throw new UsageError(`there is no replica ${place}`)
    return servers.with(replica, url)
  })
  return code
}

type Regrouped = { readonly gid: string; readonly code: number }

/**
 * A change names all replicas of a group. Where the configuration has changed since they were read, they are read
 * anew, unless the user has said which one it is to be.
 */
async function regroup(
  session: Session,
  group: string,
  flags: ChangeFlags,
  edit: (servers: readonly string[]) => readonly string[],
): Promise<Regrouped> {
  for (;;) {
    const { num, servers, gid } = await groupNow(session, group)
    const wanted = { op: 'address', gid: Number(gid), servers: edit(servers) } as const
    try {
      return { gid, code: await change(session, wanted, { ifConfig: String(num), ...flags }) }
    } catch (error) {
      const isOutdone = error instanceof ShardglassError && error.code === 'condition-failed'
      if (!isOutdone || flags.ifConfig !== undefined) throw error
    }
  }
}

async function groupNow(session: Session, gid: string) {
  if (!/^\d{1,10}$/.test(gid))
    throw new UsageError('a group is named by its number; 0: the shardmasters')
  const { num } = await session.shardmasters.query()
  const groups: Groups = await session.shardmasters.members()
  const name = String(Number(gid))
  const servers = groups[name]
  if (servers === undefined) throw new UsageError(`there is no group ${name}`)
  return { num, servers, gid: name }
}

/** With `--wait`: until the group itself has changed. Otherwise says what follows. */
async function awaited(
  session: Session,
  { wait, waitSeconds = '300' }: ChangeFlags,
  todo: string,
  isOver: (views: readonly NodeView[]) => boolean,
): Promise<boolean> {
  if (!session.isJson) say(todo)
  if (wait !== true) return true
  const deadline = performance.now() + microsOf(waitSeconds, 1e6, '--wait-seconds') / 1e3
  while (performance.now() < deadline) {
    const groups = await session.shardmasters.members()
    const urls = Object.values(groups).flat().filter(Boolean)
    if (isOver(await nodeViews(urls, session.token))) return true
    await sleep(POLL_MS)
  }
  if (!session.isJson) say('shardctl: the group has not changed in time; it goes on trying')
  return false
}

function placeOf(text: string): Place {
  const [, gid, replica] = /^(\d{1,10})\/(\d)$/.exec(text) ?? []
  if (gid !== undefined) return { gid: String(Number(gid)), replica: Number(replica) }
  throw new UsageError(`a replica is named GROUP/REPLICA, such as 2/1 (0: the shardmasters)`)
}

function rowsOf(gid: string, servers: readonly string[], views: readonly NodeView[]): string[][] {
  const leader = leaderOf(gid, views)
  const rows = [...servers.entries()].flatMap(([id, url]) => {
    const view = views.find(one => one.url === url)
    return url === '' ? [] : [[nameOf(gid), String(id), url, stateOf(view, leader)]]
  })
  const leaving = (votersOf(gid, views) ?? []).filter(id => !servers[id])
  return [...rows, ...leaving.map(id => [nameOf(gid), String(id), '-', 'is to go, and votes yet'])]
}

const VOTING = ['leader', 'follower', 'candidate']
const STATES: Readonly<Record<string, string>> = {
  leader: 'leads',
  follower: 'votes',
  candidate: 'votes',
  forming: 'waits for its group',
}

function stateOf(view: NodeView | undefined, leader: NodeView | undefined): string {
  const role = String(view?.status?.role)
  if (role !== 'stranger') return STATES[role] ?? `silent (${view?.error ?? 'unknown'})`
  const behind = decidedBy(leader) - decidedBy(view)
  return `learns, without a vote${behind > 0 ? `: ${behind} slots to go` : ''}`
}

function decidedBy(view: NodeView | undefined): number {
  const slots = view?.status?.slots
  return isRecord(slots) ? Number(slots.decided) : 0
}

function survivalOf(gid: string, views: readonly NodeView[]): string {
  const name = gid === '0' ? 'the shardmasters' : `group ${gid}`
  const voters = votersOf(gid, views)
  if (voters === null) return `${name}: no leader, it serves nothing`
  const well = views.filter(({ status }) => {
    const isOne = String(status?.gid) === gid && voters.includes(Number(status?.replica))
    return isOne && VOTING.includes(String(status?.role))
  })
  const spare = well.length - (Math.floor(voters.length / 2) + 1)
  const head = `${name}: ${well.length} of ${voters.length} vote`
  if (spare < 0) return `${head}: no majority, it serves nothing`
  return `${head}: ${spare === 0 ? 'the next failure stops it' : `${spare} more may fail`}`
}

function nameOf(gid: string): string {
  return gid === '0' ? 'masters' : gid
}
