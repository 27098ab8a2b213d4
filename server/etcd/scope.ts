// What one call of etcd's protocol runs in: its keyspace, and its caller's deadline.

import { assert } from '../base/assert.ts'
import type { Rights } from '../base/rights.ts'
import type { CallContext, KeyspaceClient } from '../client/keyspaces/keyspace-client.ts'
import type { Call } from '../shardkv/keyspaces/calls.ts'
import { guarded } from '../shardkv/keyspaces/lease-guard.ts'
import type { Result, ResultOf, Status } from '../shardkv/keyspaces/results.ts'
import { ERRORS } from './errors.ts'
import type { Claim } from './shares/claim.ts'

export type Scope = {
  readonly client: KeyspaceClient
  readonly context: CallContext
  /** The memory that its response counts in. Only a front has a budget. */
  readonly claim?: Claim | undefined
  /** The rights of the caller's token, if it is restricted. */
  readonly rights?: Rights | null
}

/** The pause between two polls grows by an eighth, so a long wait takes few and ends little late. */
const POLL_MS_MIN = 20
const POLL_MS_MAX = 250

/** Throws the call's failure as an EtcdError. */
export async function run<Type extends Result['type']>(
  { client, context, rights }: Scope,
  call: Call,
  type: Type,
): Promise<ResultOf<Type>> {
  const sent = rights ? guarded(call, rights.unwritable) : call
  const result: Result = await client.call(sent, context)
  if (result.type === 'failed') throw ERRORS[result.failure]
  assert(isOfType(result, type), 'a call has the result of its kind')
  return result
}

export async function statusOf(scope: Scope): Promise<Status> {
  const status = await run(scope, { type: 'status' }, 'status')
  if (status.loading !== null) throw ERRORS[status.loading]
  return status
}

/** Waits for work that the keyspace's leader does in slices. */
async function statusOnce(
  scope: Scope,
  holds: (status: Status) => boolean,
  firstMs = POLL_MS_MIN,
): Promise<Status> {
  for (let ms = firstMs; ; ms = Math.min(POLL_MS_MAX, ms + (ms >> 3))) {
    const status = await statusOf(scope)
    if (holds(status)) return status
    await scope.client.environment.sleep(ms)
  }
}

/** Waits until compacted history is deleted. That begins seconds after its compaction. */
export function sweepEnded(scope: Scope): Promise<Status> {
  return statusOnce(scope, status => !status.isSweeping, POLL_MS_MAX)
}

/** Waits until the large delete that began after `revision` has ended. */
export function deletionEnded(scope: Scope, revision: number): Promise<Status> {
  return statusOnce(scope, status => !status.isDeleting || status.revision > revision)
}

function isOfType<Type extends Result['type']>(
  result: Result,
  type: Type,
): result is ResultOf<Type> {
  return result.type === type
}
