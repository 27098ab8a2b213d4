// Metrics of the requests to a node's HTTP API, and their outcomes.

import { endingsOf, FAILURE_CLASSES } from '../../http/clients/endings.ts'
import { COUNTED_OWNERS_MAX, TIMED_OWNERS_MAX } from '../../http/forwarded.ts'
import { BATCH_OPS, GROUP_OPS, isTimed, REQUEST_OPS, RESPONSE_CODES } from '../../http/traffic.ts'
import {
  counter,
  GROUPS,
  gauge,
  histogram,
  LATENCY,
  NODES,
  SHARDS,
  withExemplars,
  withZeros,
} from './metric-family.ts'

export const FAILURE_CODES: readonly string[] = endingsOf('failed')
export const REFUSAL_CODES: readonly string[] = endingsOf('refused')

const ON_MASTERS = [
  'config',
  'history',
  'watch',
  'join',
  'leave',
  'move',
  'moves',
  'address',
  'cancel',
  'reopen',
  'abandon',
]

const TIMED = REQUEST_OPS.filter(isTimed)

export const REQUEST_FAMILIES = {
  requests_total: withZeros(
    counter(
      NODES,
      'Requests completed, by operation and outcome: ok, or the code as in urn:shardglass:CODE',
      { op: REQUEST_OPS, code: RESPONSE_CODES },
    ),
    {
      shardkv: { op: GROUP_OPS, code: ['ok', ...FAILURE_CODES] },
      shardmaster: { op: ON_MASTERS, code: ['ok', ...FAILURE_CODES] },
    },
  ),
  request_duration_seconds: withExemplars(
    histogram(NODES, LATENCY, 'Latency of executed requests: ok, absent, or condition not met', {
      op: TIMED,
    }),
  ),
  requests_in_flight: gauge(NODES, 'Requests in flight, excluding event streams and waits'),
  requests_waiting: gauge(NODES, 'Requests that wait for a change or a lock'),
  request_streams: gauge(NODES, 'Open key and configuration watches'),
  watch_usage_ratio: gauge(NODES, 'Key watches and waiting requests, as a share of their limit'),
  response_budget_usage_ratio: gauge(NODES, 'Memory held for responses, as a share of its budget'),
  response_budget_waits_total: counter(NODES, 'Large reads that waited for room in that budget'),
  response_budget_evictions_total: counter(
    NODES,
    'Connections closed because their client did not read while that budget was exhausted',
  ),
  request_bytes_total: counter(NODES, 'Bytes of request and response bodies', {
    direction: ['in', 'out'],
  }),
  batch_operations_total: counter(GROUPS, 'Operations inside batch requests, by outcome', {
    op: BATCH_OPS,
    code: RESPONSE_CODES,
  }),
  forwarded_operations_total: counter(
    GROUPS,
    "Requests and batched operations for another group's shards, by that group and the class of their result",
    {
      owner: { bound: 'group ids', max: COUNTED_OWNERS_MAX },
      class: ['expected', ...FAILURE_CLASSES],
    },
  ),
  forwarded_duration_seconds: histogram(
    GROUPS,
    LATENCY,
    "The part of request_duration_seconds that was for another group's shards",
    { owner: { bound: 'group ids', max: TIMED_OWNERS_MAX } },
  ),
  operations_total: counter(GROUPS, "Key operations completed for this node's clients", {
    kind: ['read', 'write'],
  }),
  shard_operations_total: counter(GROUPS, 'Key operations by shard; omitted above 256 shards', {
    shard: SHARDS,
  }),
  duplicate_requests_total: counter(
    GROUPS,
    'Retried writes that were deduplicated by their session',
  ),
  client_sessions: gauge(NODES, 'Client sessions held for deduplication'),
  reads_total: counter(NODES, 'Reads by consistency mechanism; stale reads use none', {
    path: ['quorum', 'lease', 'stale'],
  }),
  vouched_reads_total: counter(
    NODES,
    'Quorum reads that needed no round, because the forwarding voter confirmed the leader',
  ),
  read_wait_seconds: histogram(
    NODES,
    LATENCY,
    'Per confirmation: how long the oldest read that it released had waited',
    { path: ['quorum', 'lease'] },
  ),
} as const
