// Recovers the shardmasters by rebuilding their state from the groups. If one shardmaster survives,
// a forced recovery from it comes first.

import { poll } from '../../../server/process/poll.ts'
import type { RebuildPlan } from '../../../server/shardmaster/rebuild/messages.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import { type ClusterAccess, readCluster } from './cluster-state.ts'
import { confirmGroupRecovery } from './group-recovery.ts'
import {
  lossOf,
  type Paragraph,
  type Procedure,
  type ProcedureResult,
  type RunOptions,
  switchOffFirst,
} from './procedure.ts'
import { previewRecovery, type RecoveryPreview, type RecoveryRefusal } from './recovery-preview.ts'
import { previewLines, resultLines } from './recovery-text.ts'

const SURVEY_MS = 30_000
const ALL_LOST =
  'if all their disks are lost, start all shardmasters with empty directories first (under agents: shardglass refound)'

export type ShardmasterRecovery = {
  readonly type: 'shardmasters'
  /** Null if no forced recovery comes before the rebuild. */
  readonly survivor: RecoveryPreview | null
  readonly plan: RebuildPlan
  /** The shards of `plan.unlocated` that a replica of a group without a leader holds. */
  readonly held: readonly number[]
}

export async function shardmasterProcedure(
  access: ClusterAccess,
  from?: string,
): Promise<Procedure | RecoveryRefusal> {
  const recovery = await previewShardmasters(access, from)
  if (recovery.type !== 'shardmasters') return recovery
  const { survivor, plan } = recovery
  const rows = plan.groups.map(({ gid, state, config, shards }) =>
    [gid, state, config ?? '-', shards].map(String),
  )
  return {
    type: 'procedure',
    title: 'Recover the shardmasters',
    table: [['Group', 'State', 'Config', 'Shards'], ...rows],
    lines: [...(survivor === null ? [] : previewLines(survivor)), ...rebuildLines(recovery)],
    json: { ...survivor, rebuild: plan },
    consequences: [survivor?.chosen.url, plan.newest, plan.absent, plan.warnings],
    run: options => runShardmasters(access, recovery, options),
  }
}

export async function previewShardmasters(
  access: ClusterAccess,
  from?: string,
): Promise<ShardmasterRecovery | RecoveryRefusal> {
  const cluster = await readCluster(access, { hasHistory: false })
  const { groups, views } = cluster
  const running = views.flatMap(({ status }) => (status?.gid === 0 ? [status] : []))
  const forced = previewRecovery({ ...cluster, gid: 0, from, places: groups[0] ?? [] })
  if (forced.type === 'refused' && !running.some(({ role }) => role === 'leader')) {
    const isEmpty = running.every(({ formation }) => formation === null)
    return isEmpty ? { ...forced, detail: `${forced.detail}: ${ALL_LOST}` } : forced
  }
  const survey = () => access.shardmasters.recovery.planRebuild()
  const plan = await poll(survey, ({ isComplete }) => isComplete, { timeoutMs: SURVEY_MS })
  if (forced.type === 'refused' && plan.need === null) return forced
  return {
    type: 'shardmasters',
    survivor: forced.type === 'preview' ? forced : null,
    plan,
    held: heldWithoutLeader(plan, views),
  }
}

function heldWithoutLeader(plan: RebuildPlan, views: readonly NodeView[]): readonly number[] {
  const copies = views
    .flatMap(({ status }) =>
      status && plan.absent.includes(status.gid) ? status.machine.shards : [],
    )
    .filter(({ phase, isLost }) => (phase === 'serving' || phase === 'leaving') && !isLost)
  const held = new Set(copies.map(({ shard }) => shard))
  return plan.unlocated.filter(shard => held.has(shard))
}

/** `following`: the groups that are recovered right after the shardmasters. */
export async function runShardmasters(
  access: ClusterAccess,
  { survivor, plan }: ShardmasterRecovery,
  options: RunOptions,
  following: readonly number[] = [],
): Promise<ProcedureResult> {
  const source = survivor === null ? 'the groups' : `0/${survivor.chosen.replica}`
  const reason = options.reason || `recovered from ${source}`
  // A report stays valid for some seconds, so the plan may count on a leader that is gone.
  const without = [...new Set([...plan.absent, ...following])]
  const rebuild = () => access.shardmasters.recovery.rebuild(without, reason)
  if (survivor === null) {
    const { num } = await rebuild()
    options.onDecided?.()
    return {
      type: 'done',
      lines: [`the shardmasters are available again, at configuration ${num}`],
    }
  }
  const result = await confirmGroupRecovery(access, survivor, { ...options, onLeading: rebuild })
  if (result.type === 'refused') return result
  const lines = resultLines(survivor, result)
  if (result.isLeading) return { type: 'done', lines }
  return {
    type: 'decided',
    lines: [...lines, 'if it then refuses changes, run this recovery again'],
  }
}

/** The preview of the rebuild. `following`: the groups that are recovered right after it. */
export function rebuildLines(
  recovery: ShardmasterRecovery,
  following: readonly number[] = [],
): readonly Paragraph[] {
  const { survivor, plan } = recovery
  return [...(survivor === null ? withoutSurvivor(plan) : []), ...planLines(recovery, following)]
}

function withoutSurvivor({ need, own, newest }: RebuildPlan): readonly Paragraph[] {
  return [
    need === 'recovered'
      ? 'The shardmasters were recovered by force, and refuse changes until they are rebuilt.'
      : `The shardmasters are at configuration ${own}, and lack what the groups know (up to ${newest}). ` +
        'If their data directories exist, mount them instead: nothing is lost then.',
    switchOffFirst('all former shardmasters, for good. Changes that they accept would be lost.'),
  ]
}

function planLines(
  { plan, held }: ShardmasterRecovery,
  following: readonly number[],
): readonly Paragraph[] {
  const { own, newest, next, moving, warnings } = plan
  const absent = plan.absent.filter(gid => !following.includes(gid))
  const unlocated =
    absent.length > 0 || following.length === 0
      ? plan.unlocated.filter(shard => !held.includes(shard))
      : []
  const entries = newest > own ? `, and the history entries after ${own}` : ''
  return [
    lossOf(`LOST: any later join, leave, move or address change${entries}.`, {
      before: `The placement of configuration ${newest} continues as configuration ${next}. No key is lost.`,
    }),
    moving.length > 0 && `The unfinished moves of shards ${ranges(moving)} start again.`,
    absent.length > 0 &&
      `No leader of group ${absent.join(', ')} has reported its data, and it may know later changes. ` +
        'Start it first if you can; otherwise it catches up when it returns, or can be recovered afterwards. ' +
        'If only it knows of an earlier rebuild, configuration numbers would be used twice.',
    held.length > 0 &&
      absent.length > 0 &&
      `Shards ${ranges(held)} are on replicas of groups without a leader, and are served again once ` +
        'those have a majority or are recovered: shardctl recover, without a group, does all in order.',
    unlocated.length > 0 &&
      `No reporting group holds shards ${ranges(unlocated)}. They are unavailable until their group ` +
        'returns, and are marked as lost if no group listed here has them.',
    ...warnings.map(warning => `Warning: ${warning}.`),
  ].filter(line => line !== false)
}
