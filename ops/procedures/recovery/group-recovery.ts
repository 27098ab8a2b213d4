// Forced recovery of a group over HTTP, for shardctl and the dashboard: preview it, confirm it, and
// reopen lost shards. The group continues from one remaining replica, the survivor.

import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { poll } from '../../../server/process/poll.ts'
import { nodesOf } from '../../../server/shardmaster/config/config.ts'
import { withReplica } from '../../../server/shardmaster/members/member-changes.ts'
import { isTransientRejection } from '../../../server/shardmaster/recovery/guard.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import { nodeViews } from '../../cluster-state/cluster-view.ts'
import type { NodeStatus } from '../../cluster-state/node-status.ts'
import { type ClusterAccess, type ClusterState, readCluster } from './cluster-state.ts'
import type { RunOptions } from './procedure.ts'
import {
  previewRecovery,
  type RecoveryPreview,
  type RecoveryRefusal,
  type Survivor,
} from './recovery-preview.ts'

export type RecoveryResult = {
  readonly type: 'decided'
  /** Whether the survivor leads the group. If false, it has exited and not been restarted yet. */
  readonly isLeading: boolean
  readonly lost: readonly number[]
  /** Shards not served yet: they are being reconciled with other groups, or have yet to arrive. */
  readonly pending: readonly number[]
}

/** The timeout of the recovery request, during which the survivor calls the shardmasters twice. */
const REQUEST_MS = 10_000
const SHARDMASTERS_FIRST =
  'the shardmasters lack a majority too, and come first: shardctl recover, without a group, recovers everything in order'
const RESTART_MS = 30_000
/** How long to wait for reconciliation. Large shards take longer, but need no operator. */
const RECONCILE_MS = 10_000

/**
 * Previews the recovery without changing anything. Rejects with a ShardglassError if this process
 * or the survivor cannot reach the shardmasters.
 */
export async function previewGroupRecovery(
  access: ClusterAccess,
  gid: number,
  from?: string,
): Promise<RecoveryPreview | RecoveryRefusal> {
  const { token } = access
  const cluster = await readCluster(access, { hasHistory: gid !== 0 })
  const { groups } = cluster
  const places = groups[gid]
  if (places === undefined) return { type: 'refused', detail: `there is no group ${gid}` }
  const preview = previewRecovery({ ...cluster, gid, from, places })
  if (gid !== 0 && lacksShardmasters(cluster)) {
    const isUnneeded = preview.type === 'refused' && preview.isUnneeded
    return {
      type: 'refused',
      detail: isUnneeded ? preview.detail : SHARDMASTERS_FIRST,
      isBlocked: true,
    }
  }
  if (preview.type === 'refused' || gid === 0) return preview
  // The shardmasters know a survivor only by the address that `confirmGroupRecovery` gives it.
  if (!isListed(preview)) return preview
  return (await post(token, preview.chosen, '&dryRun=true')) ?? preview
}

/**
 * Runs the recovery. `onLeading` is called once the survivor leads, before any further
 * configuration change.
 */
export async function confirmGroupRecovery(
  { shardmasters, token }: ClusterAccess,
  preview: RecoveryPreview,
  {
    reason,
    onDecided,
    onLeading,
  }: RunOptions & { readonly onLeading?: () => Promise<unknown> } = {},
): Promise<RecoveryResult | RecoveryRefusal> {
  const { gid, places, chosen, shards } = preview
  const why = reason || `recovered from ${gid}/${chosen.replica}`
  if (!isListed(preview)) {
    await shardmasters.address(gid, withReplica(places, chosen.replica, chosen.url), {
      reason: why,
    })
    onDecided?.()
  }
  const rejection = await post(token, chosen, gid === 0 ? '' : `&reason=${encodeURIComponent(why)}`)
  if (rejection !== null) return rejection
  onDecided?.()
  const read = async () => (await nodeViews([chosen.url], token))[0]?.status ?? null
  const leads = (status: NodeStatus | null) =>
    status?.role === 'leader' && status.formation !== chosen.formation
  const result = { type: 'decided', isLeading: true, lost: [], pending: [] } as const
  if (!leads(await poll(read, leads, { timeoutMs: RESTART_MS })))
    return { ...result, isLeading: false }
  await onLeading?.()
  if (gid === 0) {
    // Record the group's addresses, so that the survivor promotes replicas that come back empty.
    await shardmasters.address(gid, places, { reason: why })
    return result
  }
  const isDone = (status: NodeStatus | null) =>
    (status?.machine.config ?? 0) >= (status?.machine.recovery?.config ?? 1) &&
    pendingAt(status).every(shard => shards.waiting.includes(shard))
  const pending = pendingAt(await poll(read, isDone, { timeoutMs: RECONCILE_MS }))
  return { ...result, pending, lost: await lostShards({ shardmasters, token }) }
}

/** False for a survivor that was removed from its group, as on a readmitted machine. */
function isListed({ gid, isManaged, places, chosen }: RecoveryPreview): boolean {
  return gid === 0 || !isManaged || places[chosen.replica] === chosen.url
}

function lacksShardmasters({ groups, views }: ClusterState): boolean {
  const masters = previewRecovery({ gid: 0, places: groups[0] ?? [], configs: [], views })
  return masters.type === 'preview'
}

/** The shards that the groups' leaders report as lost. */
export async function lostShards({
  shardmasters,
  token,
}: ClusterAccess): Promise<readonly number[]> {
  return lostIn(await nodeViews(nodesOf(await shardmasters.query()), token))
}

export function lostIn(views: readonly Pick<NodeView, 'status'>[]): readonly number[] {
  const held = views.flatMap(({ status }) =>
    status?.role === 'leader' ? status.machine.shards : [],
  )
  const lost = held.filter(
    ({ phase, isLost, isSuspended }) =>
      isLost && !isSuspended && (phase === 'serving' || phase === 'leaving'),
  )
  return [...new Set(lost.map(({ shard }) => shard))].sort((one, other) => one - other)
}

/** Reopens the lost shards among `shards` as empty. Returns any still lost after a wait. */
export async function reopenShards(
  access: ClusterAccess,
  shards: readonly number[],
  reason = '',
): Promise<readonly number[]> {
  await access.shardmasters.change({ op: 'reopen', shards }, { reason })
  const named = new Set(shards)
  const read = async () => (await lostShards(access)).filter(shard => named.has(shard))
  return poll(read, lost => lost.length === 0, { timeoutMs: RESTART_MS })
}

function pendingAt(status: NodeStatus | null): readonly number[] {
  return (status?.machine.shards ?? [])
    .filter(
      ({ phase, isSuspended }) => phase === 'awaited' || (isSuspended && phase !== 'releasing'),
    )
    .map(({ shard }) => shard)
}

/**
 * Sends the recovery request; null if it was granted. A group that has just failed counts as alive
 * for a few seconds, so that rejection is retried.
 */
function post(
  token: string,
  { url, formation }: Survivor,
  query: string,
): Promise<RecoveryRefusal | null> {
  const path = `/v1/recover?formation=${encodeURIComponent(formation)}${query}`
  const isWrite = !query.startsWith('&dryRun')
  const attempt = async (): Promise<RecoveryRefusal | null> => {
    const call = { method: 'POST', path, token, timeoutMs: REQUEST_MS, isWrite } as const
    const { error } = await callJson(url, call)
    if (error === null) return null
    if (error.fault !== 'refused' || Number(error.status) >= 500) throw error
    return { type: 'refused', detail: error.detail }
  }
  return poll(attempt, refusal => refusal === null || !isTransientRejection(refusal.detail), {
    timeoutMs: GROUP_SILENT_MS + 2_000,
    readsAfterTimeout: true,
  })
}
