// `shardctl restore --keyspace`: previews what would change in one keyspace of a live cluster, asks
// for confirmation, and replaces its keys and leases.

import { hasCode } from '../../../server/client/problem.ts'
import { revisionAt } from '../../../server/shardkv/keyspaces/header.ts'
import { nextEpoch } from '../../../server/shardmaster/config/epoch.ts'
import { keyText } from '../../../server/telemetry/keys/key-text.ts'
import { isoOf } from '../../backup/snapshot.ts'
import { type Difference, differences, type Pages } from '../../keyspaces/differences.ts'
import { type Loader, notEmpty, overQuota } from '../../keyspaces/loader.ts'
import { SavedKeyspace } from '../../keyspaces/saved-keyspace.ts'
import { bytesText, plural } from '../../views/format.ts'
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
  const found = await catalogOf(session)
    .find(name)
    .catch((error: unknown) => (hasCode(error, 'not-found') ? null : Promise.reject(error)))
  const live = found && loaderOf(session, found)
  if (live !== null && name !== source) {
    const status = await live.status()
    const { loading, keys, leases } = status
    if (loading === null ? keys + leases > 0 : loading !== 'restoring') throw notEmpty(name, status)
  }
  return { source, name, live }
}

/** `isOwn`: the backup is of this cluster. */
export async function restoreKeyspace(
  job: RestoreJob,
  destination: Destination,
  flags: KeyspaceFlags & { readonly isOwn: boolean },
): Promise<number> {
  const { session, snapshot, progress } = job
  const { source, name, live } = destination
  const saved = new SavedKeyspace()
  try {
    await saved.open(snapshot, source, () => meter(progress, 'reading', snapshot.bytes))
    const quota = (await live?.status())?.quota ?? Number.POSITIVE_INFINITY
    if (saved.bytes >= quota) throw overQuota(name, quota, `${bytesText(saved.bytes)} do not fit`)
    const preview = await previewOf(job, saved, live?.keys() ?? nothing())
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
      const isInPlace = name === source
      const options = { replaces: isInPlace, hasSeenAll: isInPlace && flags.isOwn }
      const { keys, leases, revision } = await load(job, loader, saved, options)
      const what = `${plural(keys, 'key')} and ${plural(leases, 'lease')}`
      const text = `restored ${what}; ${name} serves at revision ${revision}`
      progress.clear()
      show(session, { restored: true, keys, leases, revision, ...result }, text)
    })
  } finally {
    await saved.close()
  }
}

/** A new keyspace gets the settings of the saved one, and an existing one keeps its own. */
async function prepared(
  { session, throttle }: RestoreJob,
  { name, live }: Destination,
  { header, bytes }: SavedKeyspace,
): Promise<Loader> {
  const settings =
    live === null && header !== null
      ? { quota: Math.max(header.quota, bytes + 1), retentionMs: header.retentionMs }
      : { quota: null, retentionMs: null }
  const { keyspace } = await catalogOf(session).create(name, settings)
  return loaderOf(session, keyspace, { throttle })
}

/**
 * Unless the keyspace `hasSeenAll` revisions that followed the backup, clients may know higher ones
 * than either has. It then goes on from the clock, as after a restore of the whole cluster.
 */
async function load(
  { progress, target, snapshot }: RestoreJob,
  loader: Loader,
  saved: SavedKeyspace,
  { replaces, hasSeenAll }: { readonly replaces: boolean; readonly hasSeenAll: boolean },
): ReturnType<Loader['end']> {
  await loader.begin({ purpose: 'restoring', replaces, asOf: snapshot.cut.at }, ({ bytes }) =>
    progress.show(`clearing: ${bytesText(bytes)} left`),
  )
  await loader.match(saved.pages(), ({ keys }) =>
    progress.show(`restoring: ${keys} of ${plural(saved.keys, 'key')}`),
  )
  await loader.matchLeases(saved.leases)
  const floor = hasSeenAll ? 0 : revisionAt(nextEpoch(0, target.now()))
  return loader.end({ revision: Math.max(floor, saved.header?.revision ?? 0), keys: saved.keys })
}

async function previewOf({ progress }: RestoreJob, saved: SavedKeyspace, live: Pages) {
  const preview: Preview<Difference['type']> = {
    missing: previewRow('create'),
    changed: previewRow('overwrite'),
    extra: previewRow('delete'),
    unchanged: previewRow('keep'),
  }
  let count = 0
  for await (const { type, entry } of differences(saved.pages(), live)) {
    progress.show(`comparing: ${plural(++count, 'key')}`)
    countKey(preview[type], keyText(entry.key))
  }
  progress.clear()
  return preview
}

function previewText(
  { snapshot }: RestoreJob,
  { name, live }: Destination,
  preview: Preview<string>,
) {
  const effect =
    live === null ? 'will be created' : 'refuses clients during the restore, and loses its history'
  return `${backupText(snapshot)}\n${previewTable(preview)}\nthe keyspace ${name} ${effect}`
}

async function* nothing(): Pages {}
