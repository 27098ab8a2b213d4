// Classes every way in which a call, an operation of a batch, a wait, a lock or a watch ends other
// than in success. Metrics, findings, the dashboard and the reference of error codes derive from
// this table. A new error code or reason for a reset does not compile until it has a row.

import type { ProblemCode } from '../../base/problem-code.ts'
import type { ResetReason } from '../watch/reset.ts'

/** docs/reference/error-codes.md explains each class. */
export const FAILURE_CLASSES = ['failed', 'refused', 'rejected', 'unserved', 'dropped'] as const
export type EndingClass = 'expected' | (typeof FAILURE_CLASSES)[number]

type Row = readonly [EndingClass, text: string]

export const ENDINGS = {
  'no-such-key': ['expected', 'the key is absent'],
  'condition-failed': ['expected', 'the condition does not hold'],
  'lock-held': ['expected', 'another client holds the lock'],
  'wrong-group': ['expected', 'redirected to another node'],
  aborted: ['expected', 'the application cancelled the call'],
  'wait-elapsed': ['expected', 'a wait ended without a change'],
  'wait-cancelled': ['expected', "the client left a wait, a watch or a lock's queue"],
  'node-closing': ['expected', 'a node that shuts down ended a wait or a watch'],
  'watch-start': ['expected', 'a watch began with its listing'],

  unauthorized: ['refused', 'its token has expired or was revoked'],
  forbidden: ['refused', 'the role or prefix of its token does not allow them'],
  'wrong-login': ['refused', 'its user name or password is wrong'],
  'too-many-requests': ['refused', 'too many invalid tokens from its address'],
  'token-ended': ['refused', 'the token ended during a wait or a watch'],

  'bad-request': ['rejected', 'invalid key, parameter or body'],
  'not-found': ['rejected', 'no such route'],
  'method-not-allowed': ['rejected', 'wrong HTTP method'],
  'request-timeout': ['rejected', 'request sent too slowly'],
  conflict: ['rejected', 'the stored value or the cluster version does not allow the operation'],
  'session-expired': ['rejected', 'retried after the stored result had expired'],
  'too-large': ['rejected', 'value or request too large'],
  'unsupported-media-type': ['rejected', 'unsupported content type or encoding'],
  'expectation-failed': ['rejected', 'unsupported Expect header'],
  'tls-required': ['rejected', 'plain HTTP on a TLS port'],
  tls: ['rejected', 'the TLS handshake failed'],
  'request-mismatch': ['rejected', 'Idempotency-Key reused for a different request'],
  'headers-too-large': ['rejected', 'URL or headers too large'],
  'quota-full': ['rejected', 'the quota of the keyspace or prefix is full'],
  'over-limit': ['rejected', 'it has reached a limit that an operator has set'],
  'over-share': ['rejected', 'its keyspace takes more than its share of a front'],
  'no-keyspace': ['rejected', 'the keyspace does not exist'],
  unsupported: ['rejected', "a call of etcd's protocol that the front does not serve"],
  'watch-other-cluster': ['rejected', "a watch resumed with another cluster's cursor"],
  'watch-other-key': ['rejected', "a watch resumed with another key's cursor"],

  internal: ['failed', 'internal error'],
  'no-leader': ['failed', 'no leader reached before the deadline'],
  'no-group': ['failed', 'no group serves the shard'],
  'shard-moving': ['failed', 'the shard is moving'],
  overloaded: ['failed', 'overload'],
  'not-ready': ['failed', 'the node is not ready'],
  timeout: ['failed', 'deadline exceeded'],
  'disk-full': ['failed', 'disk full'],

  'key-locked': ['unserved', 'key locked by a transaction'],
  'given-up': ['unserved', 'transaction aborted'],
  restoring: ['unserved', 'a backup is being restored'],
  'shard-lost': ['unserved', "the shard's data was lost"],
  'no-room': ['unserved', 'the archive is full'],
  unreachable: ['unserved', 'the connection failed'],
  'bad-answer': ['unserved', 'the response did not come from a node'],
  abandoned: ['unserved', 'the client hung up before the response'],
  'stream-broken': ['unserved', 'a streamed response broke off'],
  'watch-stalled': ['unserved', 'a watch has shards for which no group responds'],
  'watch-isolated': ['unserved', 'a node that reaches no group ended a watch'],
  'watch-expired': ['unserved', 'a watch started over because its cursor was too old'],
  'watch-rolled-back': ['unserved', 'a watch started over because a shard was rolled back'],
  'watch-other-epoch': ['unserved', 'a watch started over after a recovery or a restore'],

  'watch-too-slow': ['dropped', 'a watch fell too far behind and started over'],
  unread: ['dropped', 'a watch or response was cut off because the client did not read it'],
  'lock-lost': ['dropped', 'a lock ended before its holder renewed or released it'],
} as const satisfies Record<ProblemCode | `watch-${ResetReason}`, Row> & Record<string, Row>

export type Ending = keyof typeof ENDINGS

export function classOf(ending: Ending): EndingClass {
  return ENDINGS[ending][0]
}

/** False for a name that only a later release knows. */
export function isEnding(name: string): name is Ending {
  return Object.hasOwn(ENDINGS, name)
}

export function endingsOf(...classes: readonly EndingClass[]): readonly Ending[] {
  const all = Object.keys(ENDINGS).filter(isEnding)
  return all.filter(ending => classes.includes(classOf(ending)))
}
