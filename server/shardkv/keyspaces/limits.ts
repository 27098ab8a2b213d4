// The limits of one keyspace on its clients' requests. The front enforces them, since they count
// etcd's encoding. A replica only refuses calls beyond the most that its cluster version allows.

import {
  KEYSPACE_KEY_BYTES_MAX,
  KEYSPACE_REQUEST_BYTES,
  KEYSPACE_REQUEST_BYTES_MAX,
  KEYSPACE_TXN_OPS_MAX,
  TXN_OPS_MAX,
} from '../../base/limits.ts'

export type Limits = {
  readonly keyBytes: number
  /** As etcd's `--max-txn-ops`. */
  readonly txnOps: number
  /** As etcd's `--max-request-bytes`. */
  readonly requestBytes: number
}

/** The limits below cluster version 7. No keyspace has lower ones. */
export const LEAST_LIMITS: Limits = {
  keyBytes: 1_024,
  txnOps: TXN_OPS_MAX,
  requestBytes: KEYSPACE_REQUEST_BYTES,
}

export const GREATEST_LIMITS: Limits = {
  keyBytes: KEYSPACE_KEY_BYTES_MAX,
  txnOps: KEYSPACE_TXN_OPS_MAX,
  requestBytes: KEYSPACE_REQUEST_BYTES_MAX,
}

/** The limits that an operator can raise. One that is absent has etcd's default. */
export type RaisedLimits = {
  readonly txnOps?: number | undefined
  readonly requestBytes?: number | undefined
}

/** A keyspace's limits from cluster version 7 on. */
export function limitsWith(raised: RaisedLimits): Limits {
  const { txnOps = LEAST_LIMITS.txnOps, requestBytes = LEAST_LIMITS.requestBytes } = raised
  return { keyBytes: GREATEST_LIMITS.keyBytes, txnOps, requestBytes }
}
