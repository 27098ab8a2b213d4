// The errors of etcd's protocol. Clients match them by code and exact text, so an error that etcd
// has is worded as etcd words it. The others begin with "shardglass:", and name their cause.

import { ShardglassError } from '../client/problem.ts'
import type { Failure } from '../shardkv/keyspaces/results.ts'

/** gRPC's status codes. */
export const CODES = {
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const

export class EtcdError extends Error {
  override readonly name = 'EtcdError'
  readonly code: number

  constructor(code: keyof typeof CODES, message: string) {
    super(message)
    this.code = CODES[code]
  }
}

const etcd = (code: keyof typeof CODES, text: string): EtcdError =>
  new EtcdError(code, `etcdserver: ${text}`)

export function ownError(code: keyof typeof CODES, text: string): EtcdError {
  return new EtcdError(code, `shardglass: ${text}`)
}

export const ERRORS = {
  emptyKey: etcd('invalidArgument', 'key is not provided'),
  keyNotFound: etcd('invalidArgument', 'key not found'),
  valueProvided: etcd('invalidArgument', 'value is provided'),
  leaseProvided: etcd('invalidArgument', 'lease is provided'),
  tooManyOps: etcd('invalidArgument', 'too many operations in txn request'),
  duplicateKey: etcd('invalidArgument', 'duplicate key given in txn request'),
  invalidSort: etcd('invalidArgument', 'invalid sort option'),
  tooLarge: etcd('invalidArgument', 'request is too large'),
  tooManyRequests: etcd('resourceExhausted', 'too many requests'),
  compacted: etcd('outOfRange', 'mvcc: required revision has been compacted'),
  future: etcd('outOfRange', 'mvcc: required revision is a future revision'),
  noSpace: etcd('resourceExhausted', 'mvcc: database space exceeded'),
  leaseNotFound: etcd('notFound', 'requested lease not found'),
  leaseExists: etcd('failedPrecondition', 'lease already exists'),
  leaseTooLong: etcd('outOfRange', 'too large lease TTL'),
  userEmpty: etcd('invalidArgument', 'user name is empty'),
  authFailed: etcd('invalidArgument', 'authentication failed, invalid user ID or password'),
  authNotEnabled: etcd('failedPrecondition', 'authentication is not enabled'),
  invalidToken: etcd('unauthenticated', 'invalid auth token'),
  denied: etcd('permissionDenied', 'permission denied'),
  noLeader: etcd('unavailable', 'no leader'),
  // etcd's clients for Go and Java repeat a write after this text alone.
  unsent: new EtcdError('unavailable', 'there is no connection available'),
  stopped: etcd('unavailable', 'server stopped'),
  timeout: etcd('unavailable', 'request timed out'),
  deadline: new EtcdError('deadlineExceeded', 'context deadline exceeded'),
  hungUp: new EtcdError('cancelled', 'context canceled'),
  missing: ownError(
    'failedPrecondition',
    'the keyspace does not exist: see shardctl keyspace list',
  ),
  tooMuchWork: ownError(
    'invalidArgument',
    'the transaction touches too many keys or bytes: split it, or send its large delete alone',
  ),
  unfinished: ownError('resourceExhausted', 'the request arrives too slowly'),
  noMemory: ownError(
    'resourceExhausted',
    "the keyspace's calls take more than its share of the front's memory: make fewer at once",
  ),
  responseTooLarge: ownError(
    'resourceExhausted',
    'the responses in progress take too much memory: read the range in pages, with a limit',
  ),
  // etcd's clients open a stream again only after this code.
  streamTooLarge: ownError(
    'unavailable',
    "the keyspace's streams take more than its share of the front's memory",
  ),
  revisionTooLarge: ownError(
    'resourceExhausted',
    'the events of one revision are too large: list again, and watch from there',
  ),
  snapshotNeedsUpgrade: ownError(
    'failedPrecondition',
    'a snapshot needs cluster version 7: see shardctl upgrade',
  ),
  snapshotCompacted: ownError(
    'outOfRange',
    "the snapshot's revision was compacted before it had been read: take it again",
  ),
  importing: ownError('unavailable', 'the keyspace is closed until shardctl keyspace import ends'),
  restoring: ownError('unavailable', 'the keyspace is closed until shardctl restore ends'),
  // Only a loader gets these two.
  notEmpty: ownError('internal', 'the keyspace is not empty'),
  superseded: ownError('internal', 'another loader has taken over'),
  malformed: ownError('internal', 'the cluster did not understand the call'),
} satisfies Record<Failure, EtcdError> & Record<string, EtcdError>

/** The error that a client gets; null for a fault of this process. */
export function etcdErrorOf(error: unknown): EtcdError | null {
  if (error instanceof EtcdError) return error
  if (!(error instanceof ShardglassError)) return null
  // etcd's clients know this text as "the outcome is unknown".
  if (error.outcome === 'unknown') return ERRORS.timeout
  switch (error.code) {
    case 'too-large':
      return ERRORS.tooLarge
    case 'overloaded':
      return ERRORS.tooManyRequests
    case 'disk-full':
      return ERRORS.noSpace
    case 'no-leader':
      return ERRORS.noLeader
    case 'timeout':
    case 'aborted':
      return ERRORS.timeout
    case 'shard-lost':
      return ownError('dataLoss', error.detail)
    case 'conflict':
      return ownError('failedPrecondition', error.detail)
    default:
      return ownError('unavailable', error.detail)
  }
}
