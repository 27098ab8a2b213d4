// The keyspaces that `restore --shard` loads one by one. A lost shard gets its rows back whole. A
// shard that has begun empty, or was reopened, serves already, so its keyspaces need a load each.

import { KEYSPACE_NAME } from '../../../server/base/tokens.ts'
import { hasCode } from '../../../server/client/problem.ts'
import type { KeyspaceEntry } from '../../../server/shardkv/inventory.ts'
import { restoreInto } from '../../procedures/keyspaces/keyspace-restore.ts'
import { SavedKeyspace } from '../../procedures/keyspaces/saved-keyspace.ts'
import type { Selection } from '../../procedures/restore/differences.ts'
import { meter } from '../backup/source.ts'
import { type Destination, type Kinship, liveKeyspace, planOf, prepared } from './keyspace.ts'
import type { RestoreJob, ShardKeyspaces } from './part.ts'

/** Sorts the backup's keyspaces in the selected shards that are not lost. */
export async function shardKeyspaces(
  job: RestoreJob,
  { shards, prefixes }: Selection,
  kinship: Kinship,
): Promise<ShardKeyspaces> {
  const empty = new Map<KeyspaceEntry, Destination>()
  const staying: KeyspaceEntry[] = []
  for (const entry of job.snapshot.inventory.keyspaces) {
    if (shards === null || !prefixes.includes('') || entry.keys === 0) continue
    const shard = entry.id % shards.config.shards.length
    if (!shards.selected.includes(shard) || shards.lost.has(shard)) continue
    const destination = await destinationIfEmpty(job, entry)
    if (destination === null) staying.push(entry)
    else empty.set(entry, destination)
  }
  const loadEmpty = async (): Promise<void> => {
    for (const destination of empty.values()) await load(job, destination, kinship)
  }
  return { empty: [...empty.keys()], staying, loadEmpty }
}

/** An unfinished restore counts as empty, so that the same command finishes it. */
async function destinationIfEmpty(
  { session }: RestoreJob,
  { name, state }: KeyspaceEntry,
): Promise<Destination | null> {
  if (state !== 'open' || !KEYSPACE_NAME.test(name)) return null
  // The catalog may be in a lost shard, which this command has yet to restore.
  const live = await liveKeyspace(session, name).catch((error: unknown) =>
    hasCode(error, 'not-ready') ? ('unknown' as const) : Promise.reject(error),
  )
  if (live === 'unknown') return null
  const destination = { source: name, name, live }
  if (live === null) return destination
  const { loading, keys, leases } = await live.status()
  return loading === 'restoring' || (loading === null && keys + leases === 0) ? destination : null
}

async function load(job: RestoreJob, destination: Destination, kinship: Kinship): Promise<void> {
  const { snapshot, progress } = job
  const { name } = destination
  const saved = new SavedKeyspace()
  try {
    await saved.open(snapshot, name, () => meter(progress, `reading ${name}`, snapshot.bytes))
    const plan = await planOf(job, destination, saved, kinship)
    const onProgress = (): void => progress.show(`restoring ${name}`)
    const loader = await prepared(job, destination, saved)
    await restoreInto(loader, saved, plan, { onClearing: onProgress, onProgress })
  } finally {
    await saved.close()
  }
}
