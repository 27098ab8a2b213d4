// Lets calls of Status that follow each other closely share one read. etcd's Status is not
// linearizable: it shows what its member has applied. So a status may lag a little, but never behind
// another response of this front.

import type { Status } from '../shardkv/keyspaces/results.ts'
import { type Scope, statusOf } from './scope.ts'

/** `status` is null until a read has ended. `askedAt` is when that read began. */
type Recent = { status: Status | null; askedAt: number }

export const STATUS_AGE_MS_MAX = 100

export class RecentStatuses {
  /** By keyspace id. */
  private readonly known = new Map<number, Recent>()

  /** A traced call always reads, so that its trace has spans. */
  async read(scope: Scope): Promise<Status> {
    const { id, environment } = scope.client
    const askedAt = environment.nowMs()
    const recent = this.known.getOrInsertComputed(id, () => ({ status: null, askedAt }))
    const isFresh = askedAt - recent.askedAt < STATUS_AGE_MS_MAX
    if (recent.status !== null && isFresh && !scope.context.trace) return recent.status
    const status = await statusOf(scope)
    if (status.revision >= (recent.status?.revision ?? 0))
      Object.assign(recent, { status, askedAt })
    return status
  }

  /** The front sends another response of this keyspace. No read that began before it is kept. */
  forget(id: number): void {
    this.known.delete(id)
  }

  clear(): void {
    this.known.clear()
  }
}
