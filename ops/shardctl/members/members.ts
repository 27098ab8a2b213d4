// `shardctl members`: lists each group's replicas, and adds, removes, replaces or readdresses one.

import { type ConfigView, placesOf, ShardglassError } from '../../../server/client/clerk.ts'
import { parseBaseUrl } from '../../../server/shardmaster/config/base-url.ts'
import { findPortIndex, runningAt, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import {
  editMembers,
  idsOnlyIn,
  isDurableOnMajority,
  type MemberEdit,
} from '../../../server/shardmaster/members/member-changes.ts'
import {
  isManaged,
  type NameOf,
  quorumWarning,
  survivalText,
} from '../../../server/shardmaster/members/survival.ts'
import {
  incomingBytes,
  membersOf,
  type NodeView,
  nodeViews,
  slotOf,
  votersOf,
} from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import { confirm, warn } from '../confirmation.ts'
import { machineNamed } from '../machines/fleet.ts'
import { namesIn } from '../names.ts'
import { CODE, type Session, say, show, UsageError } from '../session.ts'
import { type ChangeFlags, change } from '../shards/config.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import { keepingReplaced, planMembers, survivalIn } from './plan.ts'
import { replicaId } from './replicas.ts'
import { learnerLines, memberTable } from './table.ts'

export type MemberFlags = ChangeFlags & { readonly plan?: boolean; readonly yes?: boolean }

type Groups = ConfigView['groups']
type ReplicaName = { readonly gid: string; readonly replica: number }

const POLL_MS = 250
const PROGRESS_POLLS = 12

export async function members(session: Session): Promise<number> {
  const listed = await session.shardmasters.members()
  const listedViews = await viewsOf(session, listed)
  const departed = leaderOf('0', listedViews) ? await departedGroups(session, listed) : {}
  const groups = { ...listed, ...departed }
  const views = [...listedViews, ...(await viewsOf(session, departed))]
  const nodes = views.map(({ url, status }) => ({ url, role: status?.role ?? null }))
  const gidOf = (url: string) => Number(Object.keys(groups).find(gid => groups[gid]?.includes(url)))
  const names = await namesIn(
    session,
    views.map(view => ({ ...view, gid: gidOf(view.url) })),
  )
  show(session, { groups, nodes }, memberTable(groups, views, names))
  return CODE.ok
}

function viewsOf(session: Session, groups: Groups): Promise<readonly NodeView[]> {
  return nodeViews(Object.values(groups).flat().filter(Boolean), session.token)
}

/** The groups that have left and still hold shards, if the token and the release allow listing them. */
async function departedGroups(session: Session, listed: Groups): Promise<Groups> {
  const pending = await session.shardmasters.handoffs().catch(error => {
    if (!(error instanceof ShardglassError)) throw error
    return []
  })
  const departed = pending.filter(({ from, servers }) => !(from in listed) && servers.length > 0)
  return Object.fromEntries(departed.map(({ from, servers }) => [from, servers]))
}

/** Adds a replica. Without agents, the operator then starts it at `url` with `--join`. */
export async function add(
  session: Session,
  group: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  const { code, gid, added, start, changed, nameOf } = await changeMembers(session, group, flags, {
    op: 'add',
    url,
  })
  const isOver = whenDurable(gid, voters => voters.includes(added))
  const nextStep = `${start}: ${nameOf(added)} is promoted to voter once it has caught up`
  return (await waitIfRequested(session, flags, { changed, nextStep, isOver }))
    ? code
    : CODE.unavailable
}

export async function remove(session: Session, name: string, flags: MemberFlags): Promise<number> {
  const { gid, replica } = await replicaNamed(session, name)
  const { code, stop, changed, nameOf } = await changeMembers(session, gid, flags, {
    op: 'remove',
    replica,
  })
  const isOver = whenDurable(gid, voters => !voters.includes(replica))
  const nextStep = `${nameOf(replica)} remains a voter until its removal is committed: see shardctl members`
  return (await waitIfRequested(session, flags, {
    changed,
    nextStep,
    isOver,
    lastStep: `${nameOf(replica)} ${stop}`,
  }))
    ? code
    : CODE.unavailable
}

/**
 * Replaces the replica `name` in one configuration. If the old replica is healthy,
 * it keeps voting until the new one is a voter.
 */
export async function replace(
  session: Session,
  name: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  const { gid, replica } = await replicaNamed(session, name)
  const edit = { op: 'replace', replica, url } as const
  const { code, added, start, stop, changed, nameOf } = await changeMembers(
    session,
    gid,
    flags,
    edit,
  )
  const isOver = whenDurable(gid, voters => voters.includes(added) && !voters.includes(replica))
  const nextStep = `${start}: ${nameOf(added)} replaces ${nameOf(replica)} once it has caught up`
  return (await waitIfRequested(session, flags, {
    changed,
    nextStep,
    isOver,
    lastStep: `${nameOf(replica)} ${stop}`,
  }))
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
    const statuses = views.flatMap(({ status }) => (String(status?.gid) === gid ? [status] : []))
    const durableAt = (id: number) => statuses.find(one => one?.replica === id)?.slots.durable
    return isDurableOnMajority(voters, changedAt, id => durableAt(id) ?? null)
  }
}

/** Changes a replica's address. */
export async function address(
  session: Session,
  name: string,
  url: string,
  flags: MemberFlags,
): Promise<number> {
  const { gid, replica } = await replicaNamed(session, name)
  const { code, changed } = await changeMembers(session, gid, flags, {
    op: 'address',
    replica,
    url,
  })
  const isOver: Completion['isOver'] = views => leaderOf(gid, views) !== undefined
  return (await waitIfRequested(session, flags, { changed, isOver })) ? code : CODE.unavailable
}

type ChangeResult = {
  readonly gid: string
  readonly code: number
  readonly changed: Completion['changed']
  /** The id of the new replica; −1 if there is none. */
  readonly added: number
  readonly nameOf: NameOf
  /** Who starts a new replica, and what becomes of a removed one. */
  readonly start: string
  readonly stop: string
}

const BY_HAND = { start: 'start it with --join', stop: 'can be shut down' }
const BY_AGENTS = { start: 'its agent starts it', stop: 'is removed, and its agent stops it' }

/**
 * Edits a group's replica list by compare-and-set, since a change names all replicas. Retries if
 * the configuration changed meanwhile, unless the user gave --if-config.
 */
async function changeMembers(
  session: Session,
  group: string,
  flags: MemberFlags,
  given: MemberEdit,
): Promise<ChangeResult> {
  for (;;) {
    const { num, servers, gid, hasAgents } = await currentGroup(session, group)
    const edit = hasAgents ? await onMachine(session, Number(gid), given) : given
    const after = await editedServers(session, Number(gid), servers, edit)
    const wanted = { op: 'address', gid: Number(gid), servers: after } as const
    const added = idsOnlyIn(after, servers)[0] ?? -1
    const { survival, nameOf } = await survivalIn(session, servers, wanted)
    const result = {
      gid,
      added,
      nameOf,
      changed: { [gid]: after },
      ...(hasAgents ? BY_AGENTS : BY_HAND),
    }
    if (flags.plan === true) {
      const now = { before: servers, isManaged: hasAgents }
      return { ...result, code: await planMembers(session, wanted, now, { survival, nameOf }) }
    }
    if (!session.isJson) say(survivalText(survival, nameOf))
    const danger = quorumWarning(wanted.gid, survival, nameOf)
    if (survival.isCutOff && flags.yes !== true) {
      const detail = `${danger}. Repair the link first, or pass --yes`
      throw new ShardglassError({ code: 'conflict', detail, outcome: 'not_applied' })
    }
    if (danger !== null) {
      warn(session, danger)
      await confirm(`group ${gid}`, flags)
    }
    try {
      // `change` would wait for all moves of shards.
      const options = { ifConfig: String(num), ...flags, wait: false }
      return { ...result, code: await change(session, wanted, options) }
    } catch (error) {
      const isStale = error instanceof ShardglassError && error.code === 'condition-failed'
      if (!isStale || flags.ifConfig !== undefined) throw error
    }
  }
}

async function editedServers(
  session: Session,
  gid: number,
  servers: readonly string[],
  edit: MemberEdit,
): Promise<readonly string[]> {
  const isNewId = edit.op === 'add' || edit.op === 'replace'
  const views = isNewId ? await nodeViews(servers.filter(Boolean), session.token) : []
  const after = editMembers({ gid, servers, voters: views.flatMap(membersOf) }, edit)
  if (typeof after === 'string') throw new UsageError(after)
  return edit.op === 'remove' ? keepingReplaced(session, gid, { before: servers, after }) : after
}

/**
 * Under agents, a machine's name may stand for the URL. Warns of a URL that is on no machine, since
 * no agent would start the replica.
 */
async function onMachine(session: Session, gid: number, edit: MemberEdit): Promise<MemberEdit> {
  if (edit.op === 'remove') return edit
  const fleet = await session.shardmasters.machines(0)
  const portIndex = findPortIndex(gid, fleet.machines)
  if (!edit.url.includes('://')) {
    const machine = machineNamed(fleet, edit.url)
    if (machine.state === 'retired') throw new UsageError(`${machine.name} is retired`)
    if (portIndex === null)
      throw new UsageError(
        `group ${gid} was started by hand, and has no port on machines: give a URL`,
      )
    const holder = runningAt(machine, portIndex)?.gid ?? gid
    if (holder !== gid)
      throw new UsageError(`on ${machine.name}, group ${holder} has the port of group ${gid}`)
    return { ...edit, url: urlAt(machine, portIndex) }
  }
  const url = parseBaseUrl(edit.url)?.url
  const isKnown =
    portIndex !== null &&
    fleet.machines.some(
      one => one.state !== 'retired' && parseBaseUrl(urlAt(one, portIndex))?.url === url,
    )
  if (!isKnown) {
    const effect = `no agent starts it until a machine with that address is added, and repair leaves group ${gid} alone meanwhile`
    warn(session, `${edit.url} is not the address of group ${gid} on any machine: ${effect}`)
  }
  return edit
}

async function currentGroup(session: Session, gid: string) {
  if (!/^\d{1,10}$/.test(gid))
    throw new UsageError('the group must be a number (0: the shardmasters)')
  const config = await session.shardmasters.query()
  const name = String(Number(gid))
  // Prefer the configuration that the change is conditional on. One shardmaster's own list may be
  // stale, and would undo an earlier change.
  const servers =
    placesOf(config, Number(gid)) ??
    (await session.shardmasters.members())[name] ??
    (await departedGroups(session, config.groups))[name]
  if (servers === undefined) throw new UsageError(`there is no group ${name}`)
  return { num: config.num, servers, gid: name, hasAgents: isManaged(config, Number(gid)) }
}

type Completion = {
  /** The changed group, which the shardmasters do not list if it has left. */
  readonly changed: Groups
  readonly nextStep?: string
  readonly isOver: (views: readonly NodeView[]) => boolean
  /** Printed once the change is complete. */
  readonly lastStep?: string
}

/** Prints the next step and, with `--wait`, waits for the group to change. False on timeout. */
async function waitIfRequested(
  session: Session,
  { plan, wait, waitSeconds }: MemberFlags,
  { changed, nextStep, isOver, lastStep }: Completion,
): Promise<boolean> {
  if (plan === true) return true
  if (nextStep !== undefined && !session.isJson) say(nextStep)
  if (wait !== true) return true
  const timeout = new WaitTimeout(waitSeconds)
  const { num } = await session.shardmasters.query()
  let polls = 0
  const isComplete = await timeout.until(POLL_MS, async () => {
    const groups = { ...changed, ...(await session.shardmasters.members()) }
    const views = await viewsOf(session, groups)
    const isKnown = !Object.keys(groups).some(gid => lacksMembers(leaderOf(gid, views), num))
    if (isKnown && isOver(views)) return true
    timeout.note(String(incomingBytes(views)))
    if (polls++ % PROGRESS_POLLS === 0 && !session.isJson)
      for (const line of learnerLines(views)) say(line)
    return false
  })
  const late = 'shardctl: timed out waiting for the membership change, which is still in progress'
  const line = isComplete ? lastStep : late
  if (line !== undefined && !session.isJson) say(line)
  return isComplete
}

/** Whether a leader has yet to log the addresses of configuration `num`. */
function lacksMembers(leader: NodeView | undefined, num: number): boolean {
  const machine = leader?.status?.machine
  return machine !== undefined && (machine.membersConfig ?? machine.config ?? -1) < num
}

async function replicaNamed(session: Session, text: string): Promise<ReplicaName> {
  const [gid, replica] = (await replicaId(session, text)).split('/').map(Number)
  return { gid: String(gid), replica: Number(replica) }
}
