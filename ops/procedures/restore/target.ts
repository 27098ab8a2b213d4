// The interface to the cluster that a backup is restored into. The restore procedures use no other
// transport or clock, so tests can run them against in-process replicas in virtual time.

import type { ConfigView } from '../../../server/client/clerk.ts'
import {
  probe,
  type RestoreBatch,
  type RestoreStatus,
} from '../../../server/shardkv/restore/batch.ts'
import type { AnyChange } from '../../../server/shardmaster/operation.ts'

export type Target = {
  /** The latest configuration. */
  query(): Promise<ConfigView>
  change(
    change: AnyChange,
    options: { readonly ifConfig: number; readonly reason: string },
  ): Promise<ConfigView>
  /** Retries until the group's leader has responded; `batch` is called for each attempt. */
  send(gid: number, batch: () => RestoreBatch): Promise<RestoreStatus>
  /** The cluster's wall time, ms since 1970. */
  now(): number
  sleep(ms: number): Promise<void>
}

/** A restore that cannot go on, with the cause. */
export class RestoreError extends Error {
  override readonly name = 'RestoreError'
  readonly code: 'not-empty' | 'conflict' | 'unavailable'

  constructor(code: RestoreError['code'], message: string) {
    super(message)
    this.code = code
  }
}

/** The error for a group whose position is not the one that this restore has brought it to. */
export function displaced(gid: number): RestoreError {
  const causes = 'the restore was abandoned or runs twice, or the group or its shards have changed'
  return new RestoreError('conflict', `group ${gid} is not where this restore left it: ${causes}`)
}

const POLL_MS = 50
const POLL_MS_MAX = 1_000
/**
 * How long to wait for a group's handoffs. Empty shards move quickly, so a slower handoff is stuck.
 */
const SETTLE_MS = 60_000

/** The group's status, once it has adopted the configuration and has all its shards. */
export async function settledStatus(
  target: Target,
  gid: number,
  { config, since }: { readonly config: number; readonly since: number },
): Promise<RestoreStatus> {
  const deadline = target.now() + SETTLE_MS
  for (let pauseMs = POLL_MS; ; pauseMs = Math.min(1.2 * pauseMs, POLL_MS_MAX)) {
    const status = await target.send(gid, () => probe(since))
    if (status.config >= config && status.isSettled) return status
    if (target.now() > deadline) {
      const cause = status.isSettled
        ? `has not adopted configuration ${config}`
        : 'is still moving shards, or discarding an abandoned restore'
      throw new RestoreError('unavailable', `group ${gid} ${cause}: see shardctl status`)
    }
    await target.sleep(pauseMs)
  }
}

/** Runs a call for all groups concurrently. Resolves to gid → result. */
export async function byGroup<T>(
  gids: Iterable<number>,
  call: (gid: number) => Promise<T>,
): Promise<ReadonlyMap<number, T>> {
  return new Map(
    await Promise.all([...new Set(gids)].map(async gid => [gid, await call(gid)] as const)),
  )
}

/** Throws if the group would get rows that its replicas may not read. `status` answers a probe. */
export function checkVersion(
  source: { readonly needsVersion7: boolean },
  gid: number,
  status: RestoreStatus,
): void {
  // Only cluster version 7 keeps leases, so that flag tells the version.
  if (!source.needsVersion7 || status.keepsLeases === true) return
  const cause = `the backup has keyspaces of cluster version 7, and group ${gid} is below that`
  throw new RestoreError('conflict', `${cause}: see shardctl upgrade, or restore with --keyspace`)
}
