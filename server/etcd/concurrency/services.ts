// etcd's Lock and Election services.

import { EtcdError } from '../errors.ts'
import { deleteRange, txn } from '../kv.ts'
import { grant } from '../leases.ts'
import type { Scope } from '../scope.ts'
import type { Feed } from '../watch/feed.ts'
import type { MessageOf, Sent } from '../wire/descriptor.ts'
import * as wire from '../wire/messages.ts'
import { contend } from './contender.ts'
import { onlyKey } from './keys.ts'
import { leaderOf } from './observer.ts'
import { Queue } from './queue.ts'
import type { Wait } from './wait.ts'

type Response<Descriptor> = Promise<Sent<MessageOf<Descriptor>>>

/** The TTL of the lease that a call without one gets. Nothing renews it. */
const SESSION_SECONDS = 60
/** The target of a comparison, by its number in the protocol. */
const CREATE = 1

const SESSION_EXPIRED = new EtcdError('unknown', 'mutex: session is expired')
const NOT_LEADER = new EtcdError('unknown', 'election: not leader')
const NO_LEADER = new EtcdError('unknown', 'election: no leader')
const MISSING_LEADER_KEY = new EtcdError('unknown', '"leader" field must be provided')

export async function lock(
  wait: Wait,
  { name, lease }: MessageOf<typeof wire.LOCK_REQUEST>,
): Response<typeof wire.LOCK_RESPONSE> {
  const held = await contend(wait, { name, lease: await leaseFor(wait.scope, lease), value: null })
  if (held === null) throw SESSION_EXPIRED
  return { header: { revision: held.revision }, key: held.key }
}

/** If the next waiter is at this front, the same step reads its key, and so spares it a round trip. */
export async function unlock(
  scope: Scope,
  { key }: MessageOf<typeof wire.UNLOCK_REQUEST>,
  feed: Feed,
): Response<typeof wire.HEADER_RESPONSE> {
  const deletion = { ...onlyKey(key), prev_kv: false }
  const queue = Queue.find(feed, key.slice(0, key.lastIndexOf('/')))
  const next = queue?.successorOf(key)
  if (!next) return deleteRange(scope, deletion)
  const rev = BigInt(next.createRevision)
  const success = [{ ...wire.REQUEST_OP.create(), request_delete_range: deletion }]
  const response = await txn(scope, {
    compare: [isCreatedAt(next.key, rev)],
    success,
    failure: success,
  })
  if (response.succeeded) queue?.handOver(next, response.header?.revision ?? 0)
  return response
}

export async function campaign(
  wait: Wait,
  request: MessageOf<typeof wire.CAMPAIGN_REQUEST>,
): Response<typeof wire.CAMPAIGN_RESPONSE> {
  const lease = await leaseFor(wait.scope, request.lease)
  const held = await contend(wait, { ...request, lease })
  if (held === null) throw NOT_LEADER
  const { key, createRevision, modRevision } = held
  // etcd's header has the revision at which the call created or found its key.
  const revision = Math.max(createRevision, modRevision - 1)
  const leader = { name: request.name, key, rev: BigInt(createRevision), lease }
  return { header: { revision }, leader }
}

/** As in etcd, a candidate that does not lead yet may change its value too. */
export async function proclaim(
  scope: Scope,
  { leader, value }: MessageOf<typeof wire.PROCLAIM_REQUEST>,
): Response<typeof wire.HEADER_RESPONSE> {
  if (leader === null) throw MISSING_LEADER_KEY
  const lease = await leaseFor(scope, leader.lease)
  const put = { ...wire.PUT_REQUEST.create(), key: leader.key, value, lease }
  const response = await runIfCandidate(scope, leader, { request_put: put })
  if (!response.succeeded) throw NOT_LEADER
  return response
}

export async function resign(
  scope: Scope,
  { leader }: MessageOf<typeof wire.RESIGN_REQUEST>,
): Response<typeof wire.HEADER_RESPONSE> {
  if (leader === null) throw MISSING_LEADER_KEY
  const deletion = { ...onlyKey(leader.key), prev_kv: false }
  return runIfCandidate(scope, leader, { request_delete_range: deletion })
}

export async function leader(
  scope: Scope,
  { name }: wire.LeaderRequest,
): Response<typeof wire.LEADER_RESPONSE> {
  const { revision, kv } = await leaderOf(scope, name)
  if (kv === null) throw NO_LEADER
  return { header: { revision }, kv }
}

async function leaseFor(scope: Scope, lease: bigint): Promise<bigint> {
  return lease || ((await grant(scope, { ID: 0n, TTL: SESSION_SECONDS })).ID ?? 0n)
}

/** Runs the operation if the candidate's key is still the one that its campaign created. */
function runIfCandidate(
  scope: Scope,
  { key, rev }: wire.LeaderKey,
  op: Partial<wire.RequestOp>,
): Promise<Sent<wire.TxnResponse>> {
  const success = [{ ...wire.REQUEST_OP.create(), ...op }]
  return txn(scope, { compare: [isCreatedAt(key, rev)], success, failure: [] })
}

function isCreatedAt(key: string, revision: bigint): wire.CompareRequest {
  return { ...wire.COMPARE.create(), key, target: CREATE, create_revision: revision }
}
