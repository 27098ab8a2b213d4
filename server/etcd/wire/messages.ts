// The messages of etcd's v3 protocol that the front uses. Names and field numbers are the protocol's.

import { TXN_OPS_MAX } from '../../base/limits.ts'
import { type Bounds, type Descriptor, enumOf, type MessageOf, message } from './descriptor.ts'

/** A nested transaction takes two levels, and one of its parent's operations. */
export const REQUEST_BOUNDS: Bounds = { depthMax: 2 * TXN_OPS_MAX + 4, itemsMax: 50_000 }
export const UNBOUNDED: Bounds = { ...REQUEST_BOUNDS, itemsMax: Number.POSITIVE_INFINITY }

export const EMPTY = message({})

export const HEADER = message({
  cluster_id: [1, 'id'],
  member_id: [2, 'id'],
  revision: [3, 'int'],
  raft_term: [4, 'int'],
})
const header = [1, HEADER] as const
/** The response of each call that returns only the header. */
export const HEADER_RESPONSE = message({ header })

export const KEY_VALUE = message({
  key: [1, 'key'],
  create_revision: [2, 'int'],
  mod_revision: [3, 'int'],
  version: [4, 'int'],
  value: [5, 'bytes'],
  lease: [6, 'id'],
})

export const SORT_ORDERS = ['NONE', 'ASCEND', 'DESCEND'] as const
export const SORT_TARGETS = ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'] as const

export const RANGE_REQUEST = message({
  key: [1, 'key'],
  range_end: [2, 'key'],
  limit: [3, 'int'],
  revision: [4, 'int'],
  sort_order: [5, enumOf(...SORT_ORDERS)],
  sort_target: [6, enumOf(...SORT_TARGETS)],
  serializable: [7, 'bool'],
  keys_only: [8, 'bool'],
  count_only: [9, 'bool'],
  min_mod_revision: [10, 'int'],
  max_mod_revision: [11, 'int'],
  min_create_revision: [12, 'int'],
  max_create_revision: [13, 'int'],
})
export const RANGE_RESPONSE = message({
  header,
  kvs: [2, KEY_VALUE, 'repeated'],
  more: [3, 'bool'],
  count: [4, 'int'],
})

export const PUT_REQUEST = message({
  key: [1, 'key'],
  value: [2, 'bytes'],
  lease: [3, 'id'],
  prev_kv: [4, 'bool'],
  ignore_value: [5, 'bool'],
  ignore_lease: [6, 'bool'],
})
export const PUT_RESPONSE = message({ header, prev_kv: [2, KEY_VALUE] })

export const DELETE_REQUEST = message({
  key: [1, 'key'],
  range_end: [2, 'key'],
  prev_kv: [3, 'bool'],
})
export const DELETE_RESPONSE = message({
  header,
  deleted: [2, 'int'],
  prev_kvs: [3, KEY_VALUE, 'repeated'],
})

export const COMPARE = message({
  result: [1, enumOf('EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL')],
  target: [2, enumOf('VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE')],
  key: [3, 'key'],
  version: [4, 'id'],
  create_revision: [5, 'id'],
  mod_revision: [6, 'id'],
  value: [7, 'bytes'],
  lease: [8, 'id'],
  range_end: [64, 'key'],
})

export type KeyValue = MessageOf<typeof KEY_VALUE>
export type RangeRequest = MessageOf<typeof RANGE_REQUEST>
export type RangeResponse = MessageOf<typeof RANGE_RESPONSE>
export type PutRequest = MessageOf<typeof PUT_REQUEST>
export type PutResponse = MessageOf<typeof PUT_RESPONSE>
export type DeleteRequest = MessageOf<typeof DELETE_REQUEST>
export type DeleteResponse = MessageOf<typeof DELETE_RESPONSE>
export type CompareRequest = MessageOf<typeof COMPARE>

export type RequestOp = {
  readonly request_range: RangeRequest | null
  readonly request_put: PutRequest | null
  readonly request_delete_range: DeleteRequest | null
  readonly request_txn: TxnRequest | null
}
export type TxnRequest = {
  readonly compare: readonly CompareRequest[]
  readonly success: readonly RequestOp[]
  readonly failure: readonly RequestOp[]
}
export type ResponseOp = {
  readonly response_range: RangeResponse | null
  readonly response_put: PutResponse | null
  readonly response_delete_range: DeleteResponse | null
  readonly response_txn: TxnResponse | null
}
export type TxnResponse = {
  readonly header: MessageOf<typeof HEADER> | null
  readonly succeeded: boolean
  readonly responses: readonly ResponseOp[]
}

export const REQUEST_OP: Descriptor<RequestOp> = message({
  request_range: [1, RANGE_REQUEST],
  request_put: [2, PUT_REQUEST],
  request_delete_range: [3, DELETE_REQUEST],
  request_txn: [4, (): Descriptor<TxnRequest> => TXN_REQUEST],
})
export const TXN_REQUEST: Descriptor<TxnRequest> = message({
  compare: [1, COMPARE, 'repeated'],
  success: [2, REQUEST_OP, 'repeated'],
  failure: [3, REQUEST_OP, 'repeated'],
})
const RESPONSE_OP: Descriptor<ResponseOp> = message({
  response_range: [1, RANGE_RESPONSE],
  response_put: [2, PUT_RESPONSE],
  response_delete_range: [3, DELETE_RESPONSE],
  response_txn: [4, (): Descriptor<TxnResponse> => TXN_RESPONSE],
})
export const TXN_RESPONSE: Descriptor<TxnResponse> = message({
  header,
  succeeded: [2, 'bool'],
  responses: [3, RESPONSE_OP, 'repeated'],
})

export const COMPACT_REQUEST = message({ revision: [1, 'int'], physical: [2, 'bool'] })

export const WATCH_CREATE = message({
  key: [1, 'key'],
  range_end: [2, 'key'],
  start_revision: [3, 'int'],
  progress_notify: [4, 'bool'],
  filters: [5, enumOf('NOPUT', 'NODELETE'), 'repeated'],
  prev_kv: [6, 'bool'],
  watch_id: [7, 'id'],
  fragment: [8, 'bool'],
})
export const WATCH_REQUEST = message({
  create_request: [1, WATCH_CREATE],
  cancel_request: [2, message({ watch_id: [1, 'id'] })],
  progress_request: [3, EMPTY],
})
export const EVENT = message(
  { type: [1, enumOf('PUT', 'DELETE')], kv: [2, KEY_VALUE], prev_kv: [3, KEY_VALUE] },
  { isShared: true },
)
export const WATCH_RESPONSE = message({
  header,
  watch_id: [2, 'id'],
  created: [3, 'bool'],
  canceled: [4, 'bool'],
  compact_revision: [5, 'int'],
  cancel_reason: [6, 'string'],
  fragment: [7, 'bool'],
  events: [11, EVENT, 'repeated'],
})

export type WatchCreate = MessageOf<typeof WATCH_CREATE>
export type WatchRequest = MessageOf<typeof WATCH_REQUEST>
export type WatchEvent = MessageOf<typeof EVENT>
export type WatchResponse = MessageOf<typeof WATCH_RESPONSE>

export const GRANT_REQUEST = message({ TTL: [1, 'int'], ID: [2, 'id'] })
/** The request of a revocation or a keep-alive, and an item of the list of leases. */
export const LEASE_ID = message({ ID: [1, 'id'] })
/** The response to a grant or a keep-alive. */
export const LEASE_RESPONSE = message({ header, ID: [2, 'id'], TTL: [3, 'int'] })
export const TIME_TO_LIVE_REQUEST = message({ ID: [1, 'id'], keys: [2, 'bool'] })
export const TIME_TO_LIVE_RESPONSE = message({
  header,
  ID: [2, 'id'],
  TTL: [3, 'int'],
  grantedTTL: [4, 'int'],
  keys: [5, 'key', 'repeated'],
})
export const LEASES_RESPONSE = message({ header, leases: [2, LEASE_ID, 'repeated'] })

const MEMBER = message({
  ID: [1, 'id'],
  name: [2, 'string'],
  peerURLs: [3, 'string', 'repeated'],
  clientURLs: [4, 'string', 'repeated'],
})
export const MEMBERS_RESPONSE = message({ header, members: [2, MEMBER, 'repeated'] })

const alarmType = enumOf('NONE', 'NOSPACE', 'CORRUPT')
export const ALARM_REQUEST = message({ action: [1, enumOf('GET', 'ACTIVATE', 'DEACTIVATE')] })
export const ALARM_RESPONSE = message({
  header,
  alarms: [2, message({ memberID: [1, 'id'], alarm: [2, alarmType] }), 'repeated'],
})

export const STATUS_RESPONSE = message({
  header,
  version: [2, 'string'],
  dbSize: [3, 'int'],
  leader: [4, 'id'],
  raftIndex: [5, 'int'],
  raftTerm: [6, 'int'],
  raftAppliedIndex: [7, 'int'],
  errors: [8, 'string', 'repeated'],
  dbSizeInUse: [9, 'int'],
})

export const SNAPSHOT_RESPONSE = message({
  header,
  remaining_bytes: [2, 'int'],
  blob: [3, 'bytes'],
})

export const AUTHENTICATE_REQUEST = message({ name: [1, 'string'], password: [2, 'string'] })
export const AUTHENTICATE_RESPONSE = message({ header, token: [2, 'string'] })
export const AUTH_STATUS_RESPONSE = message({ header, enabled: [2, 'bool'] })

export const LOCK_REQUEST = message({ name: [1, 'key'], lease: [2, 'id'] })
export const LOCK_RESPONSE = message({ header, key: [2, 'key'] })
export const UNLOCK_REQUEST = message({ key: [1, 'key'] })

const LEADER_KEY = message({ name: [1, 'key'], key: [2, 'key'], rev: [3, 'id'], lease: [4, 'id'] })
export const CAMPAIGN_REQUEST = message({ name: [1, 'key'], lease: [2, 'id'], value: [3, 'bytes'] })
export const CAMPAIGN_RESPONSE = message({ header, leader: [2, LEADER_KEY] })
export const PROCLAIM_REQUEST = message({ leader: [1, LEADER_KEY], value: [2, 'bytes'] })
export const RESIGN_REQUEST = message({ leader: [1, LEADER_KEY] })
/** The request of Leader and of Observe. */
export const LEADER_REQUEST = message({ name: [1, 'key'] })
export const LEADER_RESPONSE = message({ header, kv: [2, KEY_VALUE] })

export type LeaderKey = MessageOf<typeof LEADER_KEY>
export type LeaderRequest = MessageOf<typeof LEADER_REQUEST>
export type LeaderResponse = MessageOf<typeof LEADER_RESPONSE>
