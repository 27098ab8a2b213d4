// Previews a configuration change: the shardmasters' plan, plus blockers and warnings that follow
// from which nodes respond.

import { cutsIn } from '../../ops/views/group-cuts.ts'
import type { NodeStatus } from '../../ops/views/node-status.ts'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { movesOfChange, type PlanView } from '../../server/client/config-decode.ts'
import { problemOfMembers } from '../../server/shardmaster/member-changes.ts'
import {
  isManaged,
  isVoting,
  previewSteps,
  quorumWarning,
  survivalOf,
  survivalText,
} from '../../server/shardmaster/survival.ts'
import { keepReplaced, replacedBy } from '../../server/shardmaster/undo-replace.ts'
import { changeOf, type PlannedChange, type RequestedChange } from './change-form.ts'
import type { ClusterView } from './cluster-reader.ts'
import { type GroupView, groupName, groupsOf, isOutgoing } from './groups.ts'
import { isResponding } from './node-status.ts'
import { type PlanDetail, planOf } from './plan.ts'

export type Preview = Omit<PlanDetail, 'warnings' | 'movesMin'> & {
  /** The requested change. The field's name is part of the page's JSON. */
  readonly wish: PlannedChange
  /** The fewest moves that can balance the groups; null if the change lists its moves. */
  readonly movesMin: number | null
  /** The number of keys in the moving shards whose size is known. */
  readonly keys: number
  /** The total size of those shards. */
  readonly bytes: number
  /** The number of moving shards whose size is unknown. */
  readonly unknownSizes: number
  /** The reasons why the change cannot be applied; empty if it can. */
  readonly obstacles: readonly string[]
  readonly warnings: readonly string[]
  /** Why the change needs a typed confirmation; null if it needs none. */
  readonly danger: string | null
}

export type PreviewInputs = {
  readonly view: ClusterView
  readonly shardmasters: ShardmasterClient
  /** Reads one node's status; null if the node does not respond. */
  readonly probe: (url: string) => Promise<NodeStatus | null>
}

/**
 * Builds the preview. Rejects with a ShardglassError if the shardmasters reject the change or do
 * not respond.
 */
export async function previewOf(given: RequestedChange, inputs: PreviewInputs): Promise<Preview> {
  const { requested, notes } = await keepingReplaced(given, inputs)
  const { shardmasters } = inputs
  const options = { timeoutMs: PLAN_MS }
  const planned = await (requested.op === 'balance'
    ? shardmasters.planBalance(requested.by, { ...options, pin: requested.pin })
    : shardmasters.plan(changeOf(requested), options))
  const plan = planOf(planned)
  const { moves } = plan
  const wish = requested.op === 'balance' ? fixedMovesOf(planned, requested.pin) : requested
  const findings = await checks(wish, inputs, moves.length)
  const membership = membershipFindings(wish, given, inputs.view)
  const planWarnings =
    membership?.warnings ?? plan.warnings.filter(text => !SIZE_OF_MOVE.test(text))
  return {
    ...plan,
    wish,
    movesMin: wish.op === 'moves' ? null : plan.movesMin,
    keys: sum(moves.map(({ keys }) => keys ?? 0)),
    bytes: sum(moves.map(({ bytes }) => bytes ?? 0)),
    unknownSizes: moves.filter(({ keys }) => keys === null).length,
    obstacles: [...(membership?.obstacles ?? []), ...findings.obstacles],
    warnings: [...new Set([...notes, ...planWarnings, ...findings.warnings])],
    danger: membership?.danger ?? dangerOf(wish),
  }
}

function dangerOf(wish: PlannedChange): string | null {
  if (wish.op === 'leave') return 'its shards move to the other groups and it stops serving'
  return wish.op === 'cancel' && wish.force ? `group ${wish.gid} must be stopped for good` : null
}

/**
 * Adjusts a change that removes a new replica before it has replaced an old one, so that the old
 * replica stays in the group if it is still running.
 */
async function keepingReplaced(
  requested: RequestedChange,
  { view, probe }: PreviewInputs,
): Promise<{ readonly requested: RequestedChange; readonly notes: readonly string[] }> {
  if (requested.op !== 'address') return { requested, notes: [] }
  const { gid, servers: after } = requested
  const { places: before = [], replicas = [] } = groupsOf(view).find(one => one.gid === gid) ?? {}
  const members = replicas.filter(isResponding).flatMap(({ status }) => status?.members ?? [])
  const voters = members.map(({ replica }) => replica)
  const replaced = replacedBy({ gid, before, after, voters, history: view.recent })
  const reached = replaced.map(async ({ id, url: named }) => {
    const isReplaced = (status: NodeStatus | null) => status?.gid === gid && status.replica === id
    const url = named ?? view.nodes.find(({ status }) => isReplaced(status))?.url
    return { id, url: url !== undefined && isReplaced(await probe(url)) ? url : null }
  })
  const { servers, notes } = keepReplaced({ gid, after }, await Promise.all(reached))
  return { requested: { ...requested, servers }, notes }
}

/**
 * Turns a balance plan into explicit moves, so that what was previewed is applied even if the load
 * changes meanwhile.
 */
function fixedMovesOf(plan: PlanView, isPinned: boolean): PlannedChange {
  return { op: 'moves', moves: movesOfChange(plan), pin: isPinned || null }
}

/**
 * Matches the plan's summary of its moves (shardmaster/plan.ts). The preview shows a table instead.
 */
const SIZE_OF_MOVE = /^moves \d+ shards? \(/

/** How long a page waits for the plan. */
const PLAN_MS = 2_000

type Findings = { readonly obstacles: readonly string[]; readonly warnings: readonly string[] }

async function checks(
  wish: PlannedChange,
  inputs: PreviewInputs,
  moved: number,
): Promise<Findings> {
  const obstacles: string[] = []
  const warnings: string[] = []
  const groups = groupsOf(inputs.view)
  const byGid = new Map(groups.map(group => [group.gid, group]))
  if (wish.op === 'join') {
    const found = await joinFindings(wish, inputs)
    obstacles.push(...found.obstacles)
    warnings.push(...found.warnings)
  }
  for (const gid of destinationsOf(wish, groups))
    obstacles.push(...quorumBlockers(byGid.get(gid), 'would receive shards'))
  for (const gid of sourcesOf(wish, inputs.view, groups)) {
    if (moved > 0) obstacles.push(...quorumBlockers(byGid.get(gid), 'would hand off shards'))
  }
  const open = groups.flatMap(({ held }) => held.filter(({ phase }) => phase === 'awaited'))
  if (open.length > 0 && wish.op !== 'cancel') {
    warnings.push(
      `${open.length} shards of an earlier configuration are still in transit; any that this change moves again must arrive first.`,
    )
  }
  return { obstacles, warnings }
}

/**
 * The warnings for a membership change; null for other changes. They replace the plan's warnings,
 * which assume that all replicas are up. `given` is the change as the user wrote it.
 */
function membershipFindings(
  wish: PlannedChange,
  given: RequestedChange,
  view: ClusterView,
): Pick<Preview, 'obstacles' | 'warnings' | 'danger'> | null {
  if (wish.op !== 'address' || given.op !== 'address') return null
  const group = groupsOf(view).find(({ gid }) => gid === wish.gid)
  if (group === undefined) return null
  const { gid, places, replicas, leader } = group
  const voters = leader?.status?.members.map(({ replica }) => replica) ?? null
  const roleAt = (url: string): string | null =>
    replicas.find(node => node.url === url && isResponding(node) && node.status?.gid === gid)
      ?.status?.role ?? null
  const leavers = replicas.flatMap(({ url, status }) => {
    return status !== null && !places.includes(url) && isVoting(roleAt(url)) ? [status.replica] : []
  })
  const change = { before: places, after: wish.servers, voters, leavers, roleAt }
  const survival = survivalOf({ ...change, cuts: cutsIn(gid, replicas.filter(isResponding)) })
  const danger = quorumWarning(gid, survival)
  const steps = previewSteps(gid, { ...change, isManaged: isManaged(view.config ?? {}, gid) })
  const warnings = [...steps, survivalText(gid, survival)]
  // A voter pending removal may be given its own address again.
  const taken = (voters ?? []).filter(id => !group.leavers.includes(given.servers[id] ?? ''))
  const problem = problemOfMembers({ gid, servers: places, voters: taken }, given.servers)
  return {
    obstacles: [problem, survival.isCutOff && danger].flatMap(text => (text ? `${text}.` : [])),
    warnings,
    danger,
  }
}

/**
 * A blocker if the group has no quorum: it can neither send nor receive shards, so the moving
 * shards would be unavailable.
 */
function quorumBlockers(group: GroupView | undefined, role: string): readonly string[] {
  if (group === undefined || group.answering >= group.majority) return []
  const { gid, answering, replicas } = group
  return [
    `${groupName(gid)} ${role} but has no quorum: ${answering} of ${replicas.length} replicas are up. The affected shards would be unavailable until it has one; start its replicas first.`,
  ]
}

function destinationsOf(wish: PlannedChange, groups: readonly GroupView[]): readonly number[] {
  if (wish.op === 'join' || wish.op === 'address' || wish.op === 'cancel') return []
  if (wish.op === 'moves') return [...new Set(wish.moves.map(({ gid }) => gid))]
  return othersThan(wish.gid, groups)
}

function sourcesOf(
  wish: PlannedChange,
  view: ClusterView,
  groups: readonly GroupView[],
): readonly number[] {
  if (wish.op === 'address' || wish.op === 'cancel') return []
  if (wish.op === 'join') return othersThan(wish.gid, groups)
  const shards =
    wish.op === 'leave'
      ? (groups.find(({ gid }) => gid === wish.gid)?.assigned ?? [])
      : wish.moves.map(({ shard }) => shard)
  // A shard that never reached its owner is handed off by the group that still has it.
  const sources = new Map(
    groups.flatMap(({ gid, held }) => held.filter(isOutgoing).map(({ shard }) => [shard, gid])),
  )
  const owners = shards.map(shard => sources.get(shard) ?? view.config?.shards[shard] ?? 0)
  return [...new Set(owners)].filter(gid => gid > 0)
}

function othersThan(own: number, groups: readonly GroupView[]): readonly number[] {
  return groups
    .filter(({ gid, isMember }) => isMember && gid > 0 && gid !== own)
    .map(({ gid }) => gid)
}

/** Checks that the servers respond and have the expected cluster, group and replica id. */
async function joinFindings(
  wish: Extract<PlannedChange, { op: 'join' }>,
  inputs: PreviewInputs,
): Promise<Findings> {
  const obstacles: string[] = []
  const warnings: string[] = []
  const cluster = inputs.view.nodes.find(({ status }) => status !== null)?.status?.cluster ?? null
  const found = await Promise.all(wish.servers.map(inputs.probe))
  for (const [replica, status] of found.entries()) {
    const url = wish.servers[replica] ?? ''
    if (status === null) continue
    if (status.kind !== 'shardkv')
      obstacles.push(`${url} is a shardmaster, not a replica of a group.`)
    else if (cluster !== null && status.cluster !== cluster)
      obstacles.push(`${url} belongs to another cluster (${status.cluster}).`)
    else if (status.gid !== wish.gid)
      obstacles.push(`${url} belongs to group ${status.gid}, not to group ${wish.gid}.`)
    else if (status.replica !== replica)
      obstacles.push(`${url} is replica ${status.replica}; its position in the list is ${replica}.`)
  }
  const unresponsive = wish.servers.filter((_, replica) => found[replica] === null)
  const majority = Math.floor(wish.servers.length / 2) + 1
  if (wish.servers.length - unresponsive.length < majority) {
    obstacles.push(
      `Only ${wish.servers.length - unresponsive.length} of ${wish.servers.length} servers respond, but a majority is required: ${unresponsive.join(', ')} ${unresponsive.length === 1 ? 'does' : 'do'} not.`,
    )
  } else if (unresponsive.length > 0) {
    warnings.push(
      `${unresponsive.join(', ')} does not respond: the group would start with reduced fault tolerance.`,
    )
  }
  return { obstacles, warnings }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
