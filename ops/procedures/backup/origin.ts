// Decides which cluster a backup belongs to. Names and addresses get reused, so the cluster's
// identity decides (server/shardmaster/config/identity.ts), and the name only if there is no identity.

import type { ConfigView } from '../../../server/client/clerk.ts'
import type { Origin } from './records.ts'

export function originOf(cluster: string, config: ConfigView): Origin {
  const { shards, partitioner, identity, restore } = config
  const restoredFrom = restore?.phase === 'finished' ? restore.source : undefined
  return {
    cluster,
    shards: shards.length,
    partitioner,
    ...(identity && { identity }),
    ...(restoredFrom !== undefined && { restoredFrom }),
  }
}

/** The cluster's id as used in `restoredFrom` and `restore --from-cluster`. */
export function clusterKey({ cluster, identity }: Pick<Origin, 'cluster' | 'identity'>): string {
  return identity?.id ?? cluster
}

export function clusterText({ cluster, identity }: Origin): string {
  return identity === undefined ? cluster : `${cluster} (${identity.id})`
}

/**
 * Whether a backup with this origin, made at `at`, belongs to `cluster`. A backup without an
 * identity may predate the cluster's upgrade or come from an older shardctl, but it cannot predate
 * the cluster's creation.
 */
export function isBackupOf(
  backup: { readonly origin: Pick<Origin, 'cluster' | 'identity'>; readonly at: number },
  cluster: Pick<Origin, 'cluster' | 'identity'>,
): boolean {
  const { origin, at } = backup
  if (origin.identity !== undefined) return origin.identity.id === cluster.identity?.id
  return origin.cluster === cluster.cluster && at >= (cluster.identity?.bornAt ?? 0)
}

/**
 * Whether `now` describes the same cluster as `before`, which may have been given its identity
 * since.
 */
export function isStill(
  before: Pick<Origin, 'cluster' | 'identity'>,
  now: Pick<Origin, 'cluster' | 'identity'>,
): boolean {
  return isBackupOf({ origin: before, at: 0 }, now)
}
