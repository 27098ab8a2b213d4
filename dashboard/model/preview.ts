// Previews a configuration change: the shardmasters' plan, plus blockers and warnings that follow
// from which nodes respond.

import type { ArchiveClient } from '../../ops/archive/client.ts'
import { type Risks, risksOf } from '../../ops/cluster-state/model/change.ts'
import { strengthOf, survivalAfter } from '../../ops/cluster-state/model/strength.ts'
import { Names } from '../../ops/cluster-state/names.ts'
import type { NodeStatus } from '../../ops/cluster-state/node-status.ts'
import { type PlanDetail, planOf } from '../../ops/cluster-state/plan.ts'
import { warningCode } from '../../server/base/released-texts.ts'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { movesOfChange, type PlanView } from '../../server/client/shardmaster/config-decode.ts'
import { problemOfMembers } from '../../server/shardmaster/members/member-changes.ts'
import {
  isManaged,
  previewSteps,
  quorumWarning,
  survivalText,
} from '../../server/shardmaster/members/survival.ts'
import { keepReplaced, replacedBy } from '../../server/shardmaster/members/undo-replace.ts'
import { changeOf, type PlannedChange, type RequestedChange } from './change-form.ts'
import type { ClusterView } from './cluster-view.ts'
import { groupsOf } from './groups.ts'
import { sentence } from './machines.ts'
import { isResponding } from './node-status.ts'
import { type RecentPauses, recentPauses } from './recent-pauses.ts'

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
  /** Empty if the plan has no forecast. */
  readonly recentPauses: RecentPauses
}

export type PreviewInputs = {
  readonly view: ClusterView
  readonly shardmasters: ShardmasterClient
  readonly archive: ArchiveClient | null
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
  const findings = await checks(wish, inputs, moves)
  const membership = membershipFindings(wish, given, inputs.view)
  // A table takes the place of the plan's summary of its moves.
  const planWarnings =
    membership?.warnings ?? plan.warnings.filter(text => warningCode(text) !== 'size')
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
    recentPauses: plan.forecast ? await recentPauses(inputs.archive) : [],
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

/** How long a page waits for the plan. */
const PLAN_MS = 2_000

async function checks(
  wish: PlannedChange,
  { view, probe }: PreviewInputs,
  moves: PlanDetail['moves'],
): Promise<Risks> {
  if (wish.op === 'cancel') return { obstacles: [], warnings: [] }
  const joining =
    wish.op === 'join' ? { ...wish, probed: await Promise.all(wish.servers.map(probe)) } : null
  const { obstacles, warnings } = risksOf(groupsOf(view), moves, joining)
  return { obstacles: obstacles.map(sentence), warnings: warnings.map(sentence) }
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
  const { gid, places } = group
  const { voters } = strengthOf(group)
  const change = { before: places, after: wish.servers }
  const survival = survivalAfter(group, wish.servers)
  const nameOf = new Names(view.nodes).replicas(gid, places)
  const danger = quorumWarning(gid, survival, nameOf)
  const steps = previewSteps({ ...change, isManaged: isManaged(view.config ?? {}, gid) }, nameOf)
  const warnings = [...steps, survivalText(survival, nameOf)]
  // A voter pending removal may be given its own address again.
  const taken = (voters ?? []).filter(id => !group.leavers.includes(given.servers[id] ?? ''))
  const problem = problemOfMembers({ gid, servers: places, voters: taken }, given.servers)
  return {
    obstacles: [problem, survival.isCutOff && danger].flatMap(text => (text ? `${text}.` : [])),
    warnings,
    danger,
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
