// Lets calls of Status, and watches that are opened in quick succession, share one read. In etcd
// neither is linearizable: each shows what its member has applied. So they may lag a little here too,
// but never behind another response of this front.

import type { Status } from '../shardkv/keyspaces/results.ts'
import { type Scope, statusOf } from './scope.ts'

type Recent = {
  /** Null until a read has ended. */
  status: Status | null
  /** When that read began, and the number of responses before it. */
  askedAt: number
  responsesBefore: number
  /** The number of the front's other responses, and the highest revision in them. */
  responses: number
  revision: number
}

export const STATUS_AGE_MS_MAX = 100

export class RecentStatuses {
  /** By keyspace id. */
  private readonly known = new Map<number, Recent>()

  /** For a call of Status. A traced one always reads, so that its trace has spans. */
  async read(scope: Scope): Promise<Status> {
    const recent = this.fresh(scope.client)
    const isCurrent = recent?.responses === recent?.responsesBefore && !scope.context.trace
    return (isCurrent && recent?.status) || this.confirm(scope)
  }

  /** Where a watch may begin without a read; null if the last one is too old. */
  startOf(client: Scope['client']): Pick<Status, 'revision' | 'compacted'> | null {
    const recent = this.fresh(client)
    if (!recent?.status) return null
    const { revision, compacted } = recent.status
    return { revision: Math.max(revision, recent.revision), compacted }
  }

  /** Reads at the leader. */
  async confirm(scope: Scope): Promise<Status> {
    const { id, environment } = scope.client
    const askedAt = environment.nowMs()
    const recent = this.known.getOrInsertComputed(id, () => {
      return { status: null, askedAt, responsesBefore: 0, responses: 0, revision: 0 }
    })
    const responsesBefore = recent.responses
    const status = await statusOf(scope)
    if (askedAt >= recent.askedAt && status.revision >= (recent.status?.revision ?? 0))
      Object.assign(recent, { status, askedAt, responsesBefore })
    return status
  }

  /** The front sends a response of this keyspace, other than a status. */
  onResponse(id: number, revision = 0): void {
    const recent = this.known.get(id)
    if (recent === undefined) return
    recent.responses += 1
    recent.revision = Math.max(recent.revision, revision)
  }

  /** A client of this front may have compacted. No read that began before that is kept. */
  forget(id: number): void {
    this.known.delete(id)
  }

  clear(): void {
    this.known.clear()
  }

  private fresh({ id, environment }: Scope['client']): Recent | undefined {
    const recent = this.known.get(id)
    return recent && environment.nowMs() - recent.askedAt < STATUS_AGE_MS_MAX ? recent : undefined
  }
}
