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
  /** The number of the front's other responses, and the highest revision in those and in the reads. */
  responses: number
  revision: number
}

export const STATUS_AGE_MS_MAX = 100

export class RecentStatuses {
  /** By keyspace id. */
  private readonly known = new Map<number, Recent>()

  /** For a call of Status. A traced one always reads, so that its trace has spans. */
  async read(scope: Scope): Promise<Status> {
    const status = scope.context.trace ? null : this.recentOf(scope.client)
    const { responses, responsesBefore, revision = 0 } = this.known.get(scope.client.id) ?? {}
    const isCurrent =
      status !== null && responses === responsesBefore && status.revision >= revision
    return isCurrent ? status : this.confirm(scope)
  }

  /** Null if the last read is too old. Other responses may have overtaken it: see `highestOf`. */
  recentOf({ id, environment }: Scope['client']): Status | null {
    const recent = this.known.get(id)
    return recent && environment.nowMs() - recent.askedAt < STATUS_AGE_MS_MAX ? recent.status : null
  }

  /** The highest revision that the front has read or sent, since its first read. */
  highestOf(id: number): number {
    return this.known.get(id)?.revision ?? 0
  }

  /** Reads at the leader. */
  async confirm(scope: Scope): Promise<Status> {
    const { id, environment } = scope.client
    const askedAt = environment.nowMs()
    const recent = this.known.getOrInsertComputed(id, () => unread(0))
    const responsesBefore = recent.responses
    const status = await statusOf(scope)
    if (askedAt >= recent.askedAt) Object.assign(recent, { status, askedAt, responsesBefore })
    this.raise(id, status.revision)
    return status
  }

  /** The front sends a response of this keyspace, other than a status. */
  onResponse(id: number, revision = 0): void {
    const recent = this.known.get(id)
    if (recent !== undefined) recent.responses += 1
    this.raise(id, revision)
  }

  /** A client of this front may have compacted. No read that began before that is kept. */
  forget(id: number): void {
    if (this.known.has(id)) this.known.set(id, unread(this.highestOf(id)))
  }

  clear(): void {
    this.known.clear()
  }

  private raise(id: number, revision: number): void {
    const recent = this.known.get(id)
    if (recent !== undefined) recent.revision = Math.max(recent.revision, revision)
  }
}

function unread(revision: number): Recent {
  return { status: null, askedAt: 0, responsesBefore: 0, responses: 0, revision }
}
