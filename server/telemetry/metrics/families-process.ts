// Metrics of the process: the host, the transport, the event loop, the trace exporter and the
// archive. prom-client adds its own process_* and nodejs_* families. Broken invariants have no
// counter, because one ends the process before any scrape.

import { BULK_KINDS } from '../../base/pacer.ts'
import { createPeerCounters } from '../../network/counters.ts'
import { RETENTION_CLASSES } from '../otlp/retention-classes.ts'
import { AUDIT_CHECKS, SPAN } from '../otlp/span-model.ts'
import {
  ARCHIVE,
  counter,
  gauge,
  histogram,
  LATENCY,
  type LabelValues,
  NODES,
  ROUND_TRIP,
  withZeros,
} from './metric-family.ts'

const ALL = [...NODES, ...ARCHIVE] as const
const MESSAGES: LabelValues = { bound: 'types of messages between nodes', max: 40 }
const LOST = { span: Object.values(SPAN), result: ['dropped', 'failed'] }
const FAILURES = Object.keys(createPeerCounters().failures)
const one = (bound: string): LabelValues => ({ bound, max: 1 })

export const PROCESS_FAMILIES = {
  host_steps_total: counter(NODES, 'Steps of the replica'),
  host_inputs_total: counter(NODES, 'Inputs processed by replica steps'),
  host_step_seconds_total: counter(NODES, 'Time spent in replica steps'),
  host_waiting_requests: gauge(
    NODES,
    "Requests of clients and peers that wait for the replica's reply",
  ),
  host_admission_queued_requests: gauge(NODES, 'Requests that wait for admission to the replica'),
  host_admission_wait_seconds_total: counter(NODES, 'Time that admitted requests spent waiting'),
  host_admission_refusals_total: counter(
    NODES,
    'Attempts refused as overloaded: on arrival (predicted), after waiting (expired), or at a size limit (full)',
    { reason: ['predicted', 'expired', 'full'] },
  ),
  host_bulk_rate_bytes: gauge(
    NODES,
    'Bytes per second that clients leave to bulk work in this process',
  ),
  host_bulk_is_held: gauge(NODES, '1 while clients hold bulk work in this process at its floor'),
  host_bulk_bytes_total: counter(NODES, 'Bulk work of this process; each key adds 256 bytes', {
    kind: BULK_KINDS,
  }),
  host_bulk_late_requests_total: counter(
    NODES,
    'Client requests that queued for over 5 ms during bulk work in this process',
  ),
  transport_messages_total: counter(NODES, 'Messages between nodes', {
    type: MESSAGES,
    direction: ['sent', 'received'],
  }),
  transport_skipped_total: counter(
    NODES,
    'Messages ignored in whole or in part because they need a newer release',
    { type: { bound: 'types that peers name, as the transport bounds them', max: 40 } },
  ),
  transport_bytes_total: counter(NODES, 'Bytes of messages between nodes', {
    direction: ['sent', 'received'],
  }),
  transport_round_trip_seconds: histogram(
    NODES,
    ROUND_TRIP,
    'Round-trip time of pings and calls to a peer',
  ),
  transport_dials_total: counter(
    NODES,
    'Channels opened to other nodes, which may share a connection',
  ),
  transport_relayed_peers: gauge(
    NODES,
    'Peers reached through another node, because the direct link is broken',
  ),
  transport_relayed_bytes_total: counter(NODES, 'Bytes carried between two other nodes'),
  transport_failures_total: counter(
    NODES,
    'Failed deliveries to peers and rejected traffic from peers',
    {
      reason: FAILURES,
    },
  ),
  transport_queue_bytes: gauge(NODES, 'Bytes queued for sending to peers'),
  event_loop_utilization_ratio: gauge(
    ALL,
    'Share of time that the event loop was busy since the last scrape',
  ),
  event_loop_lag_seconds: histogram(
    ALL,
    LATENCY,
    'Event loop delay, sampled four times per second',
  ),
  system_cpu_used_seconds_total: counter(
    NODES,
    "CPU time of all programs on the node's machine, or in its cgroup if that has a quota",
  ),
  system_cpu_capacity_seconds_total: counter(NODES, 'CPU time that these programs could have used'),
  system_memory_used_bytes: gauge(
    NODES,
    "Memory in use on the node's machine, or in its cgroup if that has a limit, without cached files",
  ),
  system_memory_capacity_bytes: gauge(NODES, 'Memory of that machine, or the limit of that cgroup'),
  node_info: gauge(NODES, 'Always 1; labels identify the node and its incarnation', {
    name: one('name in log lines'),
    kind: ['shardmaster', 'shardkv'],
    gid: one('group id'),
    id: one('replica id'),
    incarnation: one('incarnation'),
  }),
  build_info: gauge(ALL, 'Always 1; labels identify the build', {
    version: one('release'),
    node_version: one('release of Node'),
  }),
  tls_expiry_timestamp_seconds: gauge(ALL, 'When the TLS certificate in use, or its CA, expires', {
    certificate: ['own', 'ca'],
  }),
  trace_spans_total: withZeros(
    counter(NODES, 'Finished spans, by result', {
      span: Object.values(SPAN),
      result: ['exported', 'thinned', 'dropped', 'failed'],
    }),
    { shardkv: LOST, shardmaster: LOST },
  ),
  trace_history_dropped_writes_total: counter(
    NODES,
    'Writes left out of key history because the queue for the archive was full',
  ),
  trace_queue_spans: gauge(NODES, 'Spans queued for export'),
  trace_export_duration_seconds: histogram(
    NODES,
    LATENCY,
    'Duration of span exports, including failed ones',
  ),
  archive_spans_total: counter(ARCHIVE, 'Spans received or removed, by result', {
    result: ['stored', 'duplicate', 'rejected', 'expired'],
  }),
  archive_requests_total: counter(ARCHIVE, 'Exports received, by status code', {
    code: { bound: 'status codes in use', max: 12 },
  }),
  archive_bytes: gauge(ARCHIVE, 'Size of the archive on disk'),
  archive_stored_spans: gauge(ARCHIVE, 'Spans in the archive'),
  archive_oldest_timestamp_seconds: gauge(ARCHIVE, 'Unix time of the oldest span'),
  archive_class_bytes: gauge(ARCHIVE, 'Size on disk, by retention class', {
    class: RETENTION_CLASSES,
  }),
  archive_class_reach_seconds: gauge(ARCHIVE, 'Age of the oldest span, by retention class', {
    class: RETENTION_CLASSES,
  }),
  archive_is_full: gauge(ARCHIVE, '1 while the archive rejects spans because its disk is full'),
  archive_write_duration_seconds: histogram(ARCHIVE, LATENCY, 'Duration of insert transactions'),
  audit_checks_total: counter(ARCHIVE, 'What the audit has checked', { check: AUDIT_CHECKS }),
  audit_unseen: gauge(ARCHIVE, 'What the audit has no evidence for', { check: AUDIT_CHECKS }),
  audit_open_violations: gauge(ARCHIVE, 'Audit violations that are not acknowledged', {
    check: AUDIT_CHECKS,
  }),
} as const
