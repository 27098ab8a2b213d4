// Computes the labels of requests that carry an `Idempotency-Key`. A label adds context to a
// request id: the token's key prefix, and the contents of a batch (replica/session-label.ts). Every
// node computes the same label for the same request, and shards store it, so these hashes must
// never change.

import { createHash } from 'node:crypto'
import { isGeneratedName } from '../../client/calls/numbering.ts'
import type { RequestId } from '../../replica/session.ts'
import { fingerprintOf } from '../../shardkv/kv/operation.ts'
import type { BatchOp } from '../../shardkv/wire/batch-form.ts'

/** Matches the client names that `requestNamed` derives from a one-off key, such as a UUID. */
const ONE_REQUEST = /^k-[\w-]{43}$/

/** Scopes a request id to the tokens with these rights. A Clerk's random name needs no scope. */
export function scoped(id: RequestId, rightsName: string): RequestId {
  if (isGeneratedName(id.client)) return id
  return { ...id, label: rightsName === '' ? '#all' : `#${digest(rightsName)}` }
}

/**
 * Adds a hash of all the batch's operations to the label of a one-off key, such as a UUID. A shard
 * sees only its own operations, so it could not otherwise tell a retry from a different batch that
 * reuses the key.
 */
export function boundTo(id: RequestId, ops: readonly BatchOp<string>[]): RequestId {
  if (id.label === undefined || ops.length === 1 || !ONE_REQUEST.test(id.client)) return id
  const parts = ops.map(({ key, write, condition }) =>
    write === null ? key : fingerprintOf({ key, write, condition }),
  )
  return { ...id, label: `${id.label}#${digest(JSON.stringify(parts))}` }
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 16)
}
