// Recovery of a group that runs on other data directories than the shardmasters have on record.
// Either the group started on empty directories, or its original ones were mounted again after it
// had been allowed to begin empty. The operator accepts the current directories as the group's
// data.

import { GROUP_SILENT_MS, HISTORY_MAX } from '../../../server/base/limits.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import type { ConfigView } from '../../../server/client/shardmaster/config-decode.ts'
import { poll } from '../../../server/process/poll.ts'
import { nodesOf, placesOf } from '../../../server/shardmaster/config/config.ts'
import { isTransientRejection } from '../../../server/shardmaster/recovery/guard.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import type { NodeStatus } from '../../cluster-state/node-status.ts'
import type { ClusterAccess } from './cluster-state.ts'
import { lostShards } from './group-recovery.ts'
import {
  lossOf,
  type Paragraph,
  type Procedure,
  type ProcedureResult,
  type RunOptions,
  switchOffFirst,
} from './procedure.ts'
import type { RecoveryRefusal } from './recovery-preview.ts'
import { reopenHint } from './recovery-text.ts'
import { type ShardOutcomes, shardOutcomes } from './shard-outcomes.ts'

type Target = {
  readonly gid: number
  readonly formation: string
  readonly urls: readonly string[]
  /** True for empty directories, false for the group's earlier ones. */
  readonly isEmpty: boolean
}

const SERVING_MS = 30_000

/** Returns the procedure, or null unless the group's leader reports that its data is missing. */
export async function acceptanceProcedure(
  access: ClusterAccess,
  gid: number,
): Promise<Procedure | RecoveryRefusal | null> {
  const { shardmasters, token } = access
  const latest = await shardmasters.query()
  const urls = (placesOf(latest, gid) ?? []).filter(Boolean)
  const leaderStatus = leaderOf(String(gid), await nodeViews(urls, token))?.status
  if (!leaderStatus?.machine.isDataMissing || leaderStatus.formation === null) return null
  const leaders = await leadersIn(latest, access)
  const isEmpty = (leaderStatus.machine.config ?? 0) === 0
  const configs = isEmpty ? [] : (await shardmasters.history(HISTORY_MAX)).toReversed()
  const shards = isEmpty
    ? emptyOutcomes(gid, latest.shards, leaders)
    : shardOutcomes({ survivor: leaderStatus, leaders, configs }).shards
  const started = `Group ${gid} started with empty directories. If its disks exist, mount them instead: nothing is lost then.`
  const target = { gid, formation: leaderStatus.formation, urls, isEmpty }
  return {
    type: 'procedure',
    title: isEmpty ? `Let group ${gid} begin empty` : `Take back the directories of group ${gid}`,
    table: [],
    lines: [
      ...(isEmpty ? [started, ...emptyLines(shards)] : takeBackLines(leaderStatus, shards)),
      'Versions jump above all that were issued, and watchers get a reset.',
      switchOffFirst(`any replica of group ${gid} that runs on other directories.`),
    ],
    json: { ...target, shards },
    consequences: [leaderStatus.formation, shards],
    run: options => accept(access, target, options),
  }
}

/** The leaders of the groups that have their data. */
export async function leadersIn(config: ConfigView, { token }: ClusterAccess) {
  return (await nodeViews(nodesOf(config), token)).flatMap(({ status }) =>
    status?.role === 'leader' && !status.machine.isDataMissing ? [status] : [],
  )
}

export function emptyOutcomes(
  gid: number,
  owners: readonly number[],
  leaders: readonly NodeStatus[],
): ShardOutcomes {
  const records = leaders.flatMap(({ machine }) => machine.shards)
  const held = new Set(
    records
      .filter(({ phase }) => phase === 'serving' || phase === 'leaving')
      .map(({ shard }) => shard),
  )
  const owed = new Set(
    records
      .filter(({ phase, peer }) => phase === 'awaited' && peer === gid)
      .map(({ shard }) => shard),
  )
  const affected = [...owners.keys()].filter(shard => owners[shard] === gid || owed.has(shard))
  const fetched = affected.filter(shard => held.has(shard))
  return {
    kept: [],
    dropped: [],
    waiting: [],
    fetched,
    lost: affected.filter(shard => !held.has(shard)),
  }
}

export function emptyLines({ lost, fetched }: ShardOutcomes): readonly Paragraph[] {
  return [
    lost.length > 0 &&
      lossOf(`LOST: all keys of shards ${ranges(lost)}.`, { after: 'They begin empty.' }),
    'Start every other group first, also one that has left and still holds shards. Shards from a ' +
      'silent group wait until it responds or is abandoned. Without agents, one that left over an ' +
      'hour ago counts as drained, so switch it off.',
    fetched.length > 0 && `Fetched: shards ${ranges(fetched)}, from their previous group.`,
  ].filter(line => line !== false)
}

function takeBackLines(
  { gid, machine }: NodeStatus,
  outcomes: ShardOutcomes,
): readonly Paragraph[] {
  const { kept, dropped, fetched, lost, waiting } = outcomes
  return [
    lossOf('LOST: everything that was written to the group since.', {
      before: `Group ${gid} runs on its directories of configuration ${machine.config}, which were replaced by others.`,
    }),
    kept.length > 0 && `Kept: shards ${ranges(kept)} return to their state in these directories.`,
    dropped.length > 0 &&
      `Dropped: shards ${ranges(dropped)} have moved to other groups. Their old keys here are DELETED: ` +
        'copy a directory first if you need them.',
    fetched.length > 0 && `Fetched: shards ${ranges(fetched)}, from their previous group.`,
    lost.length > 0 &&
      lossOf(`LOST: shards ${ranges(lost)}, which arrived since.`, { after: reopenHint(lost) }),
    waiting.length > 0 && `Waiting: shards ${ranges(waiting)} depend on groups without a leader.`,
  ].filter(line => line !== false)
}

async function accept(
  access: ClusterAccess,
  target: Target,
  options: RunOptions,
): Promise<ProcedureResult> {
  const { gid, formation, urls, isEmpty } = target
  const what = isEmpty ? 'began empty' : 'took its directories back'
  const reason = options.reason ? `${what}: ${options.reason}` : what
  const decide = () =>
    access.shardmasters.recovery.acceptData(gid, formation, reason).catch((error: unknown) => {
      if (error instanceof ShardglassError && error.status === 409) return error.detail
      throw error
    })
  // Retry a transient rejection: replicas that have just stopped count as alive for a few seconds.
  const decision = await poll(
    decide,
    result => typeof result !== 'string' || !isTransientRejection(result),
    { timeoutMs: 2 * GROUP_SILENT_MS, readsAfterTimeout: true },
  )
  if (typeof decision === 'string') return { type: 'refused', detail: decision }
  options.onDecided?.()
  const hasAdopted = async () => {
    const leader = leaderOf(String(gid), await nodeViews(urls, access.token))
    return (leader?.status?.machine.config ?? 0) >= decision.num
  }
  if (!(await poll(hasAdopted, Boolean, { timeoutMs: SERVING_MS }))) {
    return {
      type: 'decided',
      lines: [`group ${gid} is still reconciling its shards: see shardctl status`],
    }
  }
  const lost = await lostShards(access)
  const hint = lost.length > 0 ? [`LOST: shards ${ranges(lost)}. ${reopenHint(lost)}`] : []
  return { type: 'done', lines: [`group ${gid} ${what}, and is available again`, ...hint] }
}
