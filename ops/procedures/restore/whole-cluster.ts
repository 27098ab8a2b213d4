// Restores a backup into an empty cluster with any number of shards and groups: closes the cluster
// to clients, loads every group, and reopens it. All progress is stored in the cluster, so the same
// procedure resumes after a crash at any step.

import type { ConfigView } from '../../../server/client/clerk.ts'
import type { RestoreStatus } from '../../../server/shardkv/restore/batch.ts'
import { isRestoring, type RestoreChange } from '../../../server/shardmaster/recovery/restore.ts'
import { clusterKey } from '../backup/origin.ts'
import { isoOf } from '../backup/snapshot.ts'
import { confirmed, type Pace, replay, type Source } from './replay.ts'
import { byGroup, checkVersion, RestoreError, settledStatus, type Target } from './target.ts'

export type Restored = { readonly config: ConfigView; readonly isResumed: boolean }

type Hooks = {
  readonly onBegin?: () => void
  /** Runs when all data is loaded. If it fails, the restore can be resumed. */
  readonly beforeFinish?: () => Promise<void>
}

export async function restoreCluster(
  target: Target,
  source: Source,
  { onBegin, beforeFinish, ...pace }: Pace & Hooks = {},
): Promise<Restored> {
  const step = (step: RestoreChange['step'], { num, identity }: ConfigView): Promise<ConfigView> =>
    target.change(
      {
        op: 'restore',
        step,
        backup: source.id,
        version: source.cut.version,
        // An upgraded cluster may have no identity yet, and then rejects `source`.
        ...(step === 'begin' && identity && { source: clusterKey(source.origin) }),
      },
      { ifConfig: num, reason: `backup of ${isoOf(source.cut.at)}` },
    )
  const before = await checkTarget(target, source)
  onBegin?.()
  const isResumed = isRestoring(before)
  const config = isResumed ? before : await step('begin', before)
  const since = config.restore?.since ?? 0
  const statuses = await statusesIn(target, config, since)
  // A client may have written between the check and the moment when its group closed.
  const written = [...statuses].find(([, { position, isEmpty }]) => position === 0 && !isEmpty)
  if (written !== undefined) {
    await step('abandon', config)
    throw notEmpty(...written)
  }
  const positions = new Map([...statuses].map(([gid, { position }]) => [gid, position]))
  const loaded = await replay(target, source, { ...pace, config, since, positions })
  const latest = await confirmed(target, since, loaded)
  if (latest.restore?.since !== since)
    throw new RestoreError('conflict', 'the restore was abandoned')
  await beforeFinish?.()
  return { config: await step('finish', latest), isResumed }
}

/**
 * Throws if the restore would be refused, and disturbs no client. Returns the configuration that it
 * checked.
 */
export async function checkTarget(
  target: Target,
  source: Pick<Source, 'id' | 'needsVersion7'>,
): Promise<ConfigView> {
  const { id } = source
  const config = await target.query()
  const { restore } = config
  if (restore?.phase === 'loading') {
    if (restore.backup === id) return config
    const hint = 'shardctl history shows its time; resume it, or run shardctl restore --abandon'
    throw new RestoreError('conflict', `another backup is being restored: ${hint}`)
  }
  if (config.shards.includes(0)) throw new RestoreError('conflict', 'no group has joined yet')
  for (const [gid, status] of await statusesIn(target, config, 0)) {
    const { isEmpty, lost } = status
    checkVersion(source, gid, status)
    if (!isEmpty)
      throw notEmpty(gid, status, restore?.phase === 'finished' && restore.backup === id)
    if (lost.length > 0) {
      const hint = 'restore them with --shard, or run shardctl reopen first'
      throw new RestoreError('conflict', `group ${gid} has lost shards: ${hint}`)
    }
  }
  return config
}

/**
 * Abandons the restore in progress. Each group then discards what it has loaded and serves again; a
 * group that is down does so when it returns.
 */
export async function abandonRestore(target: Target): Promise<ConfigView> {
  const { num, restore } = await target.query()
  if (restore?.phase !== 'loading') throw new RestoreError('conflict', 'no restore is in progress')
  const change = { op: 'restore', step: 'abandon', backup: restore.backup, version: 0 } as const
  return target.change(change, { ifConfig: num, reason: '' })
}

/** Waits until all groups that own shards have settled in the configuration. */
export function statusesIn(
  target: Target,
  { num, shards }: ConfigView,
  since = 0,
): Promise<ReadonlyMap<number, RestoreStatus>> {
  return byGroup(shards, gid => settledStatus(target, gid, { config: num, since }))
}

function notEmpty(gid: number, { hasKeyspaces }: RestoreStatus, isRestored = false): RestoreError {
  const part = hasKeyspaces ? '--keyspace' : '--prefix or --shard'
  const hint = isRestored
    ? 'this backup has already been restored into it'
    : `restore into a new cluster, or restore a part with ${part}`
  const data = hasKeyspaces ? 'keyspaces, or many rows of deleted ones' : 'keys'
  return new RestoreError(
    'not-empty',
    `the cluster is not empty (group ${gid} has ${data}): ${hint}`,
  )
}
