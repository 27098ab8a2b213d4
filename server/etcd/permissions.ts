// What each request needs of a restricted token, as in etcd's `apply/auth.go`. A transaction needs the
// rights for both its branches. The keys of a lease are checked in the log (keyspaces/lease-guard.ts).

import type { ByteString } from '../base/bytes.ts'
import type { Access, Rights } from '../base/rights.ts'
import { EVERYTHING } from '../shardkv/keyspaces/rows.ts'
import { keyOf, keysOf } from './concurrency/keys.ts'
import { spanOf } from './requests.ts'
import type {
  DeleteRequest,
  LeaderKey,
  PutRequest,
  RequestOp,
  TxnRequest,
} from './wire/messages.ts'

/** Whether a restricted token may make the request. */
export type Check<Request> = (rights: Rights, request: Request) => boolean

type Keys = { readonly key: ByteString; readonly range_end?: ByteString }

function may(rights: Rights, access: Access, { key, range_end = '' }: Keys): boolean {
  return rights.allows(access, spanOf({ key, range_end }))
}

/** The request names no key, or its method checks those that it finds. */
export const anyToken: Check<unknown> = () => true

/** etcd keeps the method for the role `root`. */
export const onlyUnrestricted: Check<unknown> = () => false

export const mayRead: Check<Keys> = (rights, keys) => may(rights, 'read', keys)

export const mayWrite: Check<Keys> = (rights, keys) => may(rights, 'write', keys)

export const mayChange: Check<PutRequest | DeleteRequest> = (rights, request) =>
  mayWrite(rights, request) && (!request.prev_kv || mayRead(rights, request))

export const mayRunTxn: Check<TxnRequest> = (rights, { compare, success, failure }) =>
  compare.every(one => mayRead(rights, one)) &&
  success.every(op => mayRunOp(rights, op)) &&
  failure.every(op => mayRunOp(rights, op))

/** Only one request of an operation runs, but all that it has are checked. */
function mayRunOp(rights: Rights, op: RequestOp): boolean {
  const { request_range: read, request_put: put, request_delete_range: deletion } = op
  return (
    (read === null || mayRead(rights, read)) &&
    (put === null || mayChange(rights, put)) &&
    (deletion === null || mayChange(rights, deletion)) &&
    (op.request_txn === null || mayRunTxn(rights, op.request_txn))
  )
}

/** A compaction deletes the history of every key. */
export const mayCompact: Check<unknown> = rights => rights.allows('write', EVERYTHING)

export const mayObserve: Check<{ readonly name: ByteString }> = (rights, { name }) =>
  mayRead(rights, keysOf(name))

/** The contender's key depends on its lease, which the call may still have to grant. */
export const mayContend: Check<{ readonly name: ByteString; readonly lease: bigint }> = (
  rights,
  { name, lease },
) =>
  mayObserve(rights, { name }) &&
  mayWrite(rights, lease ? { key: keyOf(name, lease) } : keysOf(name))

/** A candidate's key is compared, and then written. */
export const mayActAsCandidate: Check<{ readonly leader: LeaderKey | null }> = (
  rights,
  { leader },
) => leader === null || (mayRead(rights, leader) && mayWrite(rights, leader))
