// Loads a saved keyspace into a live cluster. A lease is a promise to a running client, so a restore
// does not take leases back in time: the live ones keep their live keys, and no key with a lease
// comes from the backup. Only a keyspace that knows nothing of the backup's leases gets them.

import type { LoadPurpose } from '../../../server/shardkv/keyspaces/calls.ts'
import { UNSTARTED } from '../../../server/shardkv/keyspaces/leases.ts'
import type { Status } from '../../../server/shardkv/keyspaces/results.ts'
import { plural } from '../../cluster-state/format.ts'
import { RestoreError } from '../restore/target.ts'
import type { Loader, Tally } from './loader.ts'
import type { SavedKeyspace } from './saved-keyspace.ts'

export type RestorePlan = {
  /** Default: `restoring`. */
  readonly purpose?: LoadPurpose
  /** Whether the keyspace may have keys. */
  readonly replaces: boolean
  /** The time of the backup, in ms. */
  readonly asOf: number
  /** The keyspace goes on above this revision. */
  readonly revision: number
  /** The keyspace has served since the backup, so a lease that it lacks has ended. */
  readonly knowsLeases: boolean
  /** Its group is at cluster version 7 or later. */
  readonly canKeepLeases: boolean
}

type Listeners = {
  readonly onClearing: (status: Status) => void
  readonly onProgress: (tally: Tally) => void
}

/** Resolves to the status of the open keyspace. Repeating it finishes an interrupted one. */
export async function restoreInto(
  loader: Loader,
  saved: Pick<SavedKeyspace, 'pages' | 'leases'>,
  plan: RestorePlan,
  { onClearing, onProgress }: Listeners,
): Promise<Status> {
  const { purpose = 'restoring', replaces, asOf, revision } = plan
  await checkLeases(loader, plan)
  await loader.begin({ purpose, replaces, asOf }, onClearing)
  const keepsLeases = await keepsOwnLeases(loader, plan)
  // Loaded leases tell a repetition of this restore that it is to load the rest.
  if (!keepsLeases) await loader.matchLeases(saved.leases)
  const { keys } = await loader.match(saved.pages(), onProgress, { keepsLeases })
  // An earlier attempt's leases can be removed only after their keys.
  if (!keepsLeases) await loader.matchLeases(saved.leases)
  return loader.end({ revision, keys })
}

/** Whether the keyspace's own leases count, and not the backup's. */
export async function keepsOwnLeases(
  loader: Loader,
  { knowsLeases }: Pick<RestorePlan, 'knowsLeases'>,
): Promise<boolean> {
  const leases = await loader.leases()
  if (leases.size === 0) return knowsLeases
  const isOpen = (await loader.status()).loading === null
  return isOpen || [...leases.values()].some(dueAt => dueAt !== UNSTARTED)
}

/** Throws if closing the keyspace would end its leases. */
export async function checkLeases(
  loader: Loader,
  { replaces, canKeepLeases }: Pick<RestorePlan, 'replaces' | 'canKeepLeases'>,
): Promise<void> {
  if (canKeepLeases || !replaces) return
  const { loading, leases } = await loader.status()
  if (loading !== null || leases === 0) return
  const cause = `${loader.name} has ${plural(leases, 'lease')}, which a restore in place keeps only from cluster version 7 on`
  throw new RestoreError('conflict', `${cause}: see shardctl upgrade, or restore with --as`)
}
