// `shardctl members`: lists each group's replicas, and adds, removes, replaces or readdresses one.

import { setTimeout as sleep } from 'node:timers/promises'
import { placesOf, ShardglassError } from '../../server/client/clerk.ts'
import { parseBaseUrl } from '../../server/shardmaster/base-url.ts'
import { quorumWarning, survivalText } from '../../server/shardmaster/survival.ts'
import { withReplica } from '../../server/shardmaster/undo-replace.ts'
import {
  incomingBytes,
  isDurableOnMajority,
  leaderOf,
  membersOf,
  type NodeView,
  nodeViews,
  slotOf,
  votersOf,
} from '../views/cluster-view.ts'
import { type ChangeFlags, change } from './config.ts'
import { confirm, warn } from './confirmation.ts'
import { keepingReplaced, planMembers, survivalIn } from './member-plan.ts'
import { learnerLines, memberTable } from './member-table.ts'
import { CODE, type Session, say, show, UsageError } from './session.ts'
import { WaitTimeout } from './wait-timeout.ts'

export type MemberFlags = ChangeFlags & { readonly plan?: boolean; readonly yes?: boolean }

type ReplicaName = { readonly gid: string; readonly replica: number }

const POLL_MS = 250
const PROGRESS_POLLS = 12

export async function members(session: Session): Promise<number> {
  const groups = await session.shardmasters.members()
  const urls = Object.values(groups).flat().filter(Boolean)
  const views = await nodeViews(urls, session.token)
  const nodes = views.map(({ url, status }) => ({ url, role: status?.role ?? null }))
  show(session, { groups, nodes }, memberTable(groups, views))
  return CODE.ok
}

/** Adds a replica, which the operator then starts at `url` with `--join`. */
export async function add(
  session: Session,
  group: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  let replica = 0
  const { code, gid } = await changeMembers(session, group, flags, async servers => {
    replica = await freeIdIn(servers, session.token)
    return withReplica(servers, replica, url)
  })
  const isOver = whenDurable(gid, voters => voters.includes(replica))
  const nextStep = `start it with --join: ${gid}/${replica} is promoted to voter once it has caught up`
  return (await waitIfRequested(session, flags, { nextStep, isOver })) ? code : CODE.unavailable
}

/** Removes the replica `name`, which has the form GROUP/REPLICA. */
export async function remove(session: Session, name: string, flags: MemberFlags): Promise<number> {
  const { gid, replica } = parseReplicaName(name)
  const { code } = await changeMembers(session, gid, flags, servers => {
    if (!servers[replica]) throw new UsageError(`there is no replica ${name}`)
    if (servers.filter(Boolean).length === 1) {
      throw new UsageError(`${name} is the last replica: use shardctl leave ${gid}`)
    }
    return keepingReplaced(session, Number(gid), {
      before: servers,
      after: servers.with(replica, ''),
    })
  })
  const isOver = whenDurable(gid, voters => !voters.includes(replica))
  const nextStep = `${name} remains a voter until its removal is committed: see shardctl members`
  return (await waitIfRequested(session, flags, { nextStep, isOver, removed: name }))
    ? code
    : CODE.unavailable
}

/**
 * Replaces the replica `name` (GROUP/REPLICA) in one configuration. If the old replica is healthy,
 * it keeps voting until the new one is a voter.
 */
export async function replace(
  session: Session,
  name: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  const { gid, replica } = parseReplicaName(name)
  let successor = 0
  const { code } = await changeMembers(session, gid, flags, async servers => {
    if (!servers[replica]) throw new UsageError(`there is no replica ${name}`)
    if (parseBaseUrl(url)?.identity === parseBaseUrl(servers[replica])?.identity) {
      throw new UsageError(
        `${name} already has that address: start it there with an empty directory`,
      )
    }
    if (servers.filter(Boolean).length === 1) {
      throw new UsageError(`${name} is the only replica: add the new one first, then remove it`)
    }
    successor = await freeIdIn(servers, session.token)
    return withReplica(servers, successor, url).with(replica, '')
  })
  const isOver = whenDurable(gid, voters => voters.includes(successor) && !voters.includes(replica))
  const nextStep = `start it with --join: ${gid}/${successor} replaces ${name} once it has caught up`
  return (await waitIfRequested(session, flags, { nextStep, isOver, removed: name }))
    ? code
    : CODE.unavailable
}

/**
 * Returns a check that passes once the voters are as wanted, and a majority has stored all slots
 * decided until then.
 */
function whenDurable(
  gid: string,
  areAsWanted: (voters: readonly number[]) => boolean,
): Completion['isOver'] {
  let changedAt: number | null = null
  return views => {
    const voters = votersOf(gid, views)
    if (voters === null || !areAsWanted(voters)) return false
    changedAt ??= slotOf(leaderOf(gid, views), 'decided')
    return isDurableOnMajority(gid, changedAt, views)
  }
}

/**
 * The lowest unused replica id. Skips the id of a voter pending removal: its peers would look for
 * it at the new address and lose its vote, and the new replica would appear to vote at once.
 */
async function freeIdIn(servers: readonly string[], token: string): Promise<number> {
  const views = await nodeViews(servers.filter(Boolean), token)
  const voters = views.flatMap(membersOf)
  let id = 0
  while (servers[id] || voters.includes(id)) id += 1
  return id
}

/** Changes a replica's address. `name`: GROUP/REPLICA. */
export async function address(
  session: Session,
  name: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  const { gid, replica } = parseReplicaName(name)
  const { code } = await changeMembers(session, gid, flags, servers => {
    if (!servers[replica]) throw new UsageError(`there is no replica ${name}`)
    return servers.with(replica, url)
  })
  return code
}

type ChangeResult = { readonly gid: string; readonly code: number }

/**
 * Edits a group's replica list by compare-and-set, since a change names all replicas. Retries if
 * the configuration changed meanwhile, unless the user gave --if-config.
 */
async function changeMembers(
  session: Session,
  group: string,
  flags: MemberFlags,
  edit: (servers: readonly string[]) => readonly string[] | Promise<readonly string[]>,
): Promise<ChangeResult> {
  for (;;) {
    const { num, servers, gid } = await currentGroup(session, group)
    const wanted = { op: 'address', gid: Number(gid), servers: await edit(servers) } as const
    if (flags.plan === true) return { gid, code: await planMembers(session, servers, wanted) }
    const survival = await survivalIn(session, servers, wanted)
    if (!session.isJson) say(survivalText(wanted.gid, survival))
    const danger = quorumWarning(wanted.gid, survival)
    if (danger !== null) {
      warn(session, danger)
      await confirm(`group ${gid}`, flags)
    }
    try {
      return { gid, code: await change(session, wanted, { ifConfig: String(num), ...flags }) }
    } catch (error) {
      const isStale = error instanceof ShardglassError && error.code === 'condition-failed'
      if (!isStale || flags.ifConfig !== undefined) throw error
    }
  }
}

async function currentGroup(session: Session, gid: string) {
  if (!/^\d{1,10}$/.test(gid))
    throw new UsageError('the group must be a number (0: the shardmasters)')
  const config = await session.shardmasters.query()
  const name = String(Number(gid))
  // Prefer the configuration that the change is conditional on. One shardmaster's own list may be
  // stale, and would undo an earlier change.
  const servers = placesOf(config, Number(gid)) ?? (await session.shardmasters.members())[name]
  if (servers === undefined) throw new UsageError(`there is no group ${name}`)
  return { num: config.num, servers, gid: name }
}

type Completion = {
  readonly nextStep: string
  readonly isOver: (views: readonly NodeView[]) => boolean
  /** GROUP/REPLICA of the replica that can be shut down afterwards. */
  readonly removed?: string
}

/** Prints the next step and, with `--wait`, waits for the group to change. False on timeout. */
async function waitIfRequested(
  session: Session,
  { plan, wait, waitSeconds }: MemberFlags,
  { nextStep, isOver, removed }: Completion,
): Promise<boolean> {
  if (plan === true) return true
  if (!session.isJson) say(nextStep)
  if (wait !== true) return true
  const timeout = new WaitTimeout(waitSeconds)
  for (let polls = 0; !timeout.isOver(); polls++) {
    const groups = await session.shardmasters.members()
    const urls = Object.values(groups).flat().filter(Boolean)
    const views = await nodeViews(urls, session.token)
    if (isOver(views)) {
      if (removed !== undefined && !session.isJson) say(`${removed} can be shut down`)
      return true
    }
    timeout.note(String(incomingBytes(views)))
    if (polls % PROGRESS_POLLS === 0 && !session.isJson)
      for (const line of learnerLines(views)) say(line)
    await sleep(POLL_MS)
  }
  if (!session.isJson)
    say('shardctl: timed out waiting for the membership change, which is still in progress')
  return false
}

function parseReplicaName(text: string): ReplicaName {
  const [, gid, replica] = /^(\d{1,10})\/(\d)$/.exec(text) ?? []
  if (gid !== undefined) return { gid: String(Number(gid)), replica: Number(replica) }
  throw new UsageError(`a replica is named GROUP/REPLICA, such as 2/1 (0: the shardmasters)`)
}
