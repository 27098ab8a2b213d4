// Recovers a whole cluster with one preview: first the shardmasters, then each group that lacks a
// majority. Each step is the procedure for one group, chosen anew when its turn has come, so the
// whole can be repeated after an interruption. A step that would lose more than the preview has
// named is not taken.

import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { type ClusterPreview, clusterPreview } from './cluster-preview.ts'
import { type ClusterAccess, readCluster } from './cluster-state.ts'
import { clusterLines, clusterTable } from './cluster-text.ts'
import { readStrengthSteps } from './full-strength.ts'
import { confirmGroupRecovery, lostShards, previewGroupRecovery } from './group-recovery.ts'
import type { Procedure, ProcedureResult, RunOptions } from './procedure.ts'
import type { RecoveryPreview, RecoveryRefusal } from './recovery-preview.ts'
import { byHandLines, lostLines, notLeadingText } from './recovery-text.ts'
import { previewShardmasters, runShardmasters } from './shardmaster-recovery.ts'

const NOTHING = 'the shardmasters and all groups have a majority: nothing is lost'
const REPEAT = 'The recovery is incomplete: run shardctl recover again for a new preview.'

/** Returns the procedure without running it. Rejects with a ShardglassError if a request fails. */
export async function clusterProcedure(
  access: ClusterAccess,
): Promise<Procedure | RecoveryRefusal> {
  const found = await previewShardmasters(access)
  if (found.type === 'refused' && !found.isUnneeded) {
    return { type: 'refused', detail: `the shardmasters come first, but ${found.detail}` }
  }
  const masters = found.type === 'refused' ? null : found
  const preview = clusterPreview(await readCluster(access), masters)
  const { groups, skipped } = preview
  if (masters === null && groups.length === 0) {
    const details = skipped.map(({ gid, detail }) => `group ${gid}: ${detail}`)
    if (details.length > 0) return { type: 'refused', detail: details.join('; ') }
    return { type: 'refused', detail: NOTHING, isUnneeded: true }
  }
  const shardmasters = masters && { ...masters.survivor, rebuild: masters.plan }
  return {
    type: 'procedure',
    title: 'Recover the cluster',
    table: clusterTable(preview),
    lines: clusterLines(preview),
    json: { shardmasters, groups, skipped },
    consequences: [masters?.survivor?.chosen.url, groups.map(one => [one.chosen.url, one.shards])],
    run: options => run(access, preview, options),
  }
}

async function run(
  access: ClusterAccess,
  preview: ClusterPreview,
  options: RunOptions,
): Promise<ProcedureResult> {
  const { masters } = preview
  const unfinished = await recoverShardmasters(access, preview, options)
  if (unfinished !== null) return unfinished
  // Shardmasters that have been rebuilt may know more groups than the preview did.
  const { groups, skipped } = clusterPreview(await readCluster(access), null)
  const problems = skipped.map(({ gid, detail }) => `group ${gid} is not recovered: ${detail}`)
  for (const { gid } of groups) {
    const problem = await recoverGroup(access, gid, preview, options)
    if (problem !== null) problems.push(`group ${gid} is not available yet: ${problem}`)
  }
  const lost = lostLines(await lostShards(access))
  const recovered = [masters?.survivor ?? [], preview.groups].flat()
  const byHand = byHandLines(recovered)
  // What is left may need the new machines, as a group does that begins empty.
  const steps = await readStrengthSteps(access)
  if (problems.length > 0)
    return { type: 'decided', lines: [...problems, ...lost, REPEAT, ...byHand], steps }
  return { type: 'done', lines: ['the cluster is available again', ...lost, ...byHand], steps }
}

/** Returns null once they serve, and otherwise the result of the whole procedure. */
async function recoverShardmasters(
  access: ClusterAccess,
  { masters, groups }: ClusterPreview,
  options: RunOptions,
): Promise<ProcedureResult | null> {
  if (masters === null) return null
  options.onProgress?.(
    masters.survivor ? startText(masters.survivor) : 'rebuilding the shardmasters',
  )
  const following = groups.map(({ gid }) => gid)
  const result = await runShardmasters(access, masters, options, following)
  if (result.type === 'done') return null
  return result.type === 'refused' ? result : { ...result, lines: [...result.lines, REPEAT] }
}

/** Returns why the group does not serve; null if it does. */
async function recoverGroup(
  access: ClusterAccess,
  gid: number,
  { groups }: ClusterPreview,
  options: RunOptions,
): Promise<string | null> {
  const now = await previewGroupRecovery(access, gid)
  if (now.type === 'refused') return now.isUnneeded ? null : now.detail
  const shown = groups.find(one => one.gid === gid)
  if (shown === undefined) return 'it was not in the preview'
  if (now.chosen.accepted < shown.chosen.accepted) return `${shown.chosen.url} is gone too`
  const named = new Set(groups.flatMap(({ shards }) => [...shards.lost, ...shards.waiting]))
  const more = now.shards.lost.filter(shard => !named.has(shard))
  if (more.length > 0) return `it would lose shards ${ranges(more)}, unlike in the preview`
  options.onProgress?.(startText(now))
  const result = await confirmGroupRecovery(access, now, options)
  if (result.type === 'refused') return result.detail
  return result.isLeading ? null : notLeadingText(now)
}

function startText({ gid, chosen, isManaged }: RecoveryPreview): string {
  const restart = isManaged ? 'its agent starts it again' : 'must be started again'
  const name = gid === 0 ? 'the shardmasters' : `group ${gid}`
  return `recovering ${name}: ${chosen.name} at ${chosen.url} exits, and ${restart}`
}
