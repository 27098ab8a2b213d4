// `shardctl restore --keyspace`: previews what would change in one keyspace of a live cluster, asks
// for confirmation, and replaces its keys.

import { hasCode } from '../../../server/client/problem.ts'
import { revisionAt } from '../../../server/shardkv/keyspaces/header.ts'
import { probe } from '../../../server/shardkv/restore/batch.ts'
import { nextEpoch } from '../../../server/shardmaster/config/epoch.ts'
import { keyText } from '../../../server/telemetry/keys/key-text.ts'
import { bytesText, plural } from '../../cluster-state/format.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import { type Difference, differences, type Pages } from '../../procedures/keyspaces/differences.ts'
import {
  checkLeases,
  keepsOwnLeases,
  type RestorePlan,
  restoreInto,
} from '../../procedures/keyspaces/keyspace-restore.ts'
import { type Loader, notEmpty } from '../../procedures/keyspaces/loader.ts'
import { SavedKeyspace } from '../../procedures/keyspaces/saved-keyspace.ts'
import { overQuota } from '../../procedures/keyspaces/survey.ts'
import type { Target } from '../../procedures/restore/target.ts'
import { backupJson, backupText, meter } from '../backup/source.ts'
import { catalogOf } from '../keyspaces/catalog.ts'
import { loaderOf, runLoad } from '../keyspaces/loading.ts'
import { CODE, type Session, show, UsageError } from '../session.ts'
import { isConfirmed, type PartFlags, type RestoreJob } from './part.ts'
import { countKey, type Preview, previewRow, previewTable } from './preview.ts'

export type KeyspaceFlags = Pick<PartFlags, 'yes' | 'dryRun'> & {
  readonly keyspace?: string
  readonly as?: string
}

/** What the backup's cluster is to this one. A predecessor's backup was restored into it whole. */
export type Kinship = 'same' | 'predecessor' | 'none'

/** `live` is null if the keyspace `name` has to be created. */
export type Destination = {
  readonly source: string
  readonly name: string
  readonly live: Loader | null
}

/** Null without --keyspace. Throws what it can before the backup is read. */
export async function destinationOf(
  session: Session,
  { keyspace: source, as }: KeyspaceFlags,
): Promise<Destination | null> {
  if (source === undefined) {
    if (as === undefined) return null
    throw new UsageError('--as needs --keyspace')
  }
  const name = as ?? source
  const live = await liveKeyspace(session, name)
  if (live !== null && name !== source) {
    const status = await live.status()
    const { loading, keys, leases } = status
    if (loading === null ? keys + leases > 0 : loading !== 'restoring') throw notEmpty(name, status)
  }
  return { source, name, live }
}

/** Null if the cluster has no such keyspace, or has lost its data. */
export async function liveKeyspace(session: Session, name: string): Promise<Loader | null> {
  const found = await catalogOf(session)
    .find(name)
    .catch((error: unknown) => (hasCode(error, 'not-found') ? null : Promise.reject(error)))
  return found && loaderOf(session, found)
}

export async function restoreKeyspace(
  job: RestoreJob,
  destination: Destination,
  flags: KeyspaceFlags & { readonly kinship: Kinship },
): Promise<number> {
  const { session, snapshot, progress } = job
  const { source, name, live } = destination
  const saved = new SavedKeyspace()
  try {
    await saved.open(snapshot, source, () => meter(progress, 'reading', snapshot.bytes))
    const quota = (await live?.status())?.quota ?? Number.POSITIVE_INFINITY
    if (saved.bytes >= quota) throw overQuota(name, quota, `${bytesText(saved.bytes)} do not fit`)
    const plan = await planOf(job, destination, saved, flags.kinship)
    if (live !== null) await checkLeases(live, plan)
    const preview = await previewOf(job, saved, live, plan)
    const result = { keyspace: name, backup: backupJson(snapshot), preview }
    if (!session.isJson) show(session, null, previewText(job, destination, preview))
    if (flags.dryRun || !(flags.yes || (await isConfirmed(session)))) {
      show(session, { restored: false, ...result }, 'nothing was changed')
      if (flags.dryRun) return CODE.ok
      throw new UsageError('not confirmed: pass --yes to apply this preview')
    }
    const loader = await prepared(job, destination, saved)
    const again = `the restore again (--at ${isoOf(snapshot.cut.at)})`
    return await runLoad(job, { loader, again, unfinished: 'not-restored' }, async () => {
      const { keys, leases, revision } = await restoreInto(loader, saved, plan, {
        onClearing: ({ bytes }) => progress.show(`clearing: ${bytesText(bytes)} left`),
        onProgress: ({ keys }) =>
          progress.show(`restoring: ${keys} of ${plural(saved.keys, 'key')}`),
      })
      const state = `has ${plural(leases, 'lease')}, and serves at revision ${revision}`
      const text = `restored ${plural(keys, 'key')}; ${name} ${state}`
      progress.clear()
      show(session, { restored: true, keys, leases, revision, ...result }, text)
    })
  } finally {
    await saved.close()
  }
}

/** A new keyspace gets the settings of the saved one, and an existing one keeps its own. */
export async function prepared(
  { session, throttle }: RestoreJob,
  { name, live }: Destination,
  { header, bytes }: SavedKeyspace,
): Promise<Loader> {
  const settings =
    live === null && header !== null
      ? {
          quota: Math.max(header.quota, bytes + 1),
          retentionMs: header.history === undefined ? header.retentionMs : null,
          txnOps: header.txnOps,
          requestBytes: header.requestBytes,
        }
      : { quota: null, retentionMs: null }
  const { keyspace } = await catalogOf(session).create(name, settings)
  return loaderOf(session, keyspace, { throttle })
}

export async function planOf(
  { target, snapshot }: RestoreJob,
  { source, name, live }: Destination,
  { header }: SavedKeyspace,
  kinship: Kinship,
): Promise<RestorePlan> {
  const replaces = name === source
  // Unless the keyspace has seen all revisions that followed the backup, clients may know higher
  // ones than either has. It then goes on from the clock, as after a restore of the whole cluster.
  const floor = replaces && kinship === 'same' ? 0 : revisionAt(nextEpoch(0, target.now()))
  return {
    replaces,
    asOf: snapshot.cut.at,
    revision: Math.max(floor, header?.revision ?? 0),
    knowsLeases: replaces && live !== null && kinship !== 'none',
    canKeepLeases: live !== null && (await groupKeepsLeases(target, live.id)),
  }
}

async function groupKeepsLeases(target: Target, id: number): Promise<boolean> {
  const { shards } = await target.query()
  const status = await target.send(shards[id % shards.length] ?? 0, () => probe(0))
  return status.keepsLeases === true
}

async function previewOf(
  { progress }: RestoreJob,
  saved: SavedKeyspace,
  live: Loader | null,
  plan: RestorePlan,
): Promise<Preview<Difference['type']>> {
  const preview: Preview<Difference['type']> = {
    missing: previewRow('create'),
    changed: previewRow('overwrite'),
    extra: previewRow('delete'),
    unchanged: previewRow('keep'),
    leased: previewRow('keep'),
    released: previewRow('skip'),
  }
  const keepsLeases = live !== null && (await keepsOwnLeases(live, plan))
  const present = live?.keys() ?? nothing()
  let count = 0
  for await (const { type, entry } of differences(saved.pages(), present, { keepsLeases })) {
    progress.show(`comparing: ${plural(++count, 'key')}`)
    countKey(preview[type], keyText(entry.key))
  }
  progress.clear()
  return preview
}

function previewText(
  { snapshot }: RestoreJob,
  { name, live }: Destination,
  preview: Preview<Difference['type']>,
) {
  const effect =
    live === null ? 'will be created' : 'refuses clients during the restore, and loses its history'
  const leases =
    preview.leased.keys + preview.released.keys === 0
      ? ''
      : "\nkeys with a lease may be locks, and stay as they are; --as restores the backup's beside them"
  return `${backupText(snapshot)}\n${previewTable(preview)}${leases}\nthe keyspace ${name} ${effect}`
}

async function* nothing(): Pages {}
