// The board on processes (event loop, memory, network) and on the export of their spans to the
// archive.

import type { Board, Panel } from '../board.ts'
import { exported, inCluster, quantileOf, rateOf, selected, sumBy } from '../query.ts'
import { FAULTS } from './faults.ts'

const WHO = '{{role}} {{group}}-{{replica}}'
const BY_WHO = 'role, group, replica'

const loop: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Event loop utilization',
    description: 'Share of time that the event loop was busy. Near 1 everything waits for it.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassEventLoopSaturated'],
    warnFrom: 0.8,
    badFrom: 0.95,
    queries: [{ expr: selected('event_loop_utilization_ratio'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Event loop lag',
    description: 'p99 delay before a callback runs. Peers can mistake long pauses for a failure.',
    unit: 'seconds',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassEventLoopSaturated', 'ShardglassProcessorStarved'],
    badFrom: 0.5,
    queries: [{ expr: quantileOf(0.99, 'event_loop_lag_seconds', { by: BY_WHO }), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Time in the replica core',
    description: 'Share of time spent inside the core. The rest is disk, network and HTTP.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    queries: [{ expr: sumBy(BY_WHO, rateOf('host_step_seconds_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Inputs per step',
    description: 'A step processes all inputs from one event loop iteration. Grows under load.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    queries: [
      {
        expr: `${sumBy(BY_WHO, rateOf('host_inputs_total'))} / ${sumBy(BY_WHO, rateOf('host_steps_total'))}`,
        legend: WHO,
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Pending replica requests',
    description: 'Requests of clients and peers that the replica has not replied to yet.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [{ expr: selected('host_waiting_requests'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Admission queue',
    description: 'Requests that wait because their leader is at its capacity.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [{ expr: selected('host_admission_queued_requests'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Admission wait',
    description:
      'Seconds of waiting per second: the mean number of waiting requests that were served later.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [{ expr: sumBy(BY_WHO, rateOf('host_admission_wait_seconds_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Admission refusals',
    description:
      'Attempts refused per second: on arrival (predicted), after waiting (expired), or at a size limit (full).',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [
      {
        expr: sumBy('role, group, reason', rateOf('host_admission_refusals_total')),
        legend: '{{role}} {{group}} {{reason}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'CPU',
    description: 'Seconds of CPU per second, all threads of the process.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    queries: [{ expr: rateOf('process_cpu_seconds_total'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Memory',
    description: 'Resident memory of the process, and JavaScript heap in use.',
    unit: 'bytes',
    width: 8,
    page: '/nodes',
    queries: [
      { expr: selected('process_resident_memory_bytes'), legend: `${WHO} resident` },
      { expr: selected('nodejs_heap_size_used_bytes'), legend: `${WHO} heap` },
    ],
  },
  {
    kind: 'lines',
    title: 'Garbage collection',
    description: 'Share of time spent in garbage collection, by kind.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    queries: [
      {
        expr: sumBy('role, kind', rateOf('nodejs_gc_duration_seconds_sum')),
        legend: '{{role}} {{kind}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Open files and connections',
    description: 'File descriptors in use, as a share of the limit.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassFileDescriptors'],
    badFrom: 0.8,
    queries: [
      { expr: `${selected('process_open_fds')} / ${selected('process_max_fds')}`, legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'Uptime',
    description: 'Process uptime. A drop indicates a restart.',
    unit: 'age',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassRestarting'],
    queries: [{ expr: `time() - ${selected('process_start_time_seconds')}`, legend: WHO }],
  },
  {
    kind: 'table',
    title: 'Node identities',
    description: 'Names in log lines, ids, and the incarnation of the data directory.',
    unit: 'state',
    width: 12,
    page: '/nodes',
    queries: [
      { expr: `max by (name, kind, gid, id, incarnation) (${selected('node_info')})`, legend: '' },
    ],
  },
  {
    kind: 'lines',
    title: 'Certificate expiry',
    description: 'Time until the TLS certificate in use, and its CA, expire.',
    unit: 'age',
    width: 24,
    page: '/nodes',
    alerts: ['ShardglassCertificateExpiring'],
    queries: [
      {
        expr: `${selected('tls_expiry_timestamp_seconds')} - time()`,
        legend: `${WHO} {{certificate}}`,
        emptyWhile: 'TLS is off',
      },
    ],
  },
]

const transport: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Messages between nodes',
    description: 'Sent per second, by type.',
    unit: 'perSecond',
    width: 8,
    page: '/charts',
    queries: [
      {
        expr: sumBy('type', rateOf('transport_messages_total', 'direction="sent"')),
        legend: '{{type}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Bytes between nodes',
    description: 'Per second, by direction, for the selected nodes.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/charts',
    queries: [
      {
        expr: sumBy('role, direction', rateOf('transport_bytes_total')),
        legend: '{{role}} {{direction}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Peer round-trip time',
    description: 'p99 round-trip time of completed pings and calls.',
    unit: 'seconds',
    width: 8,
    page: '/charts',
    alerts: ['ShardglassPeerSlow'],
    queries: [
      { expr: quantileOf(0.99, 'transport_round_trip_seconds', { by: BY_WHO }), legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'Peer send failures',
    description: 'Per second, by reason. Connections to a stopped node are retried continually.',
    unit: 'perSecond',
    width: 8,
    page: '/charts',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: sumBy('reason', rateOf('transport_failures_total')), legend: '{{reason}}' }],
  },
  {
    kind: 'lines',
    title: 'Connections opened to other nodes',
    description: 'Per second. Connections are persistent, so this is normally 0.',
    unit: 'perSecond',
    width: 8,
    page: '/charts',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: sumBy(BY_WHO, rateOf('transport_dials_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Peer send queue',
    description: 'Bytes queued for peers. Messages are dropped when the queue is full.',
    unit: 'bytes',
    width: 8,
    page: '/charts',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: selected('transport_queue_bytes'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Peers reached through a relay',
    description:
      'Normally 0. Above that, a direct link is broken, and the log of the node names the peer.',
    unit: 'count',
    width: 12,
    page: '/charts',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: selected('transport_relayed_peers'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Relayed traffic',
    description: 'Bytes per second that a node carries between two others whose link is broken.',
    unit: 'bytesPerSecond',
    width: 12,
    page: '/charts',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: sumBy(BY_WHO, rateOf('transport_relayed_bytes_total')), legend: WHO }],
  },
]

const traces: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Span export results',
    description:
      'Finished spans per second, by result. Every instance and handoff produces one. Dropped and failed should be 0.',
    unit: 'perSecond',
    width: 8,
    page: '/traces',
    alerts: ['ShardglassSpansLost'],
    queries: [{ expr: sumBy('result', rateOf('trace_spans_total')), legend: '{{result}}' }],
  },
  {
    kind: 'lines',
    title: 'Spans by name',
    description: 'Finished spans per second, by name.',
    unit: 'perSecond',
    width: 8,
    page: '/traces',
    queries: [{ expr: sumBy('span', rateOf('trace_spans_total')), legend: '{{span}}' }],
  },
  {
    kind: 'lines',
    title: 'Span export queue',
    description:
      'Spans queue while the archive is down. When the queue is full they are dropped and counted.',
    unit: 'count',
    width: 8,
    page: '/traces',
    alerts: ['ShardglassSpansLost', 'ShardglassArchiveDown'],
    queries: [{ expr: selected('trace_queue_spans'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Export latency',
    description: 'p99 duration of a span export, including failed exports.',
    unit: 'seconds',
    width: 8,
    page: '/traces',
    queries: [
      { expr: quantileOf(0.99, 'trace_export_duration_seconds', { by: BY_WHO }), legend: WHO },
    ],
  },
  {
    kind: 'lines',
    title: 'Archive ingestion',
    description: 'Spans per second: stored, duplicate, rejected, and deleted for age or size.',
    unit: 'perSecond',
    width: 8,
    page: '/traces',
    alerts: ['ShardglassArchiveSilent', 'ShardglassArchiveRejects'],
    queries: [
      {
        expr: `sum by (result) (rate(${inCluster('archive_spans_total')}[$__rate_interval]))`,
        legend: '{{result}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Archive responses by status',
    description: 'Exports received per second, by status code. 200 means success.',
    unit: 'perSecond',
    width: 8,
    page: '/traces',
    alerts: ['ShardglassArchiveRejects'],
    queries: [
      {
        expr: `sum by (code) (rate(${inCluster('archive_requests_total')}[$__rate_interval]))`,
        legend: '{{code}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Archive write latency',
    description: 'p99 duration of an insert transaction.',
    unit: 'seconds',
    width: 8,
    page: '/traces',
    queries: [
      {
        expr: `histogram_quantile(0.99, sum by (le) (rate(${inCluster('archive_write_duration_seconds_bucket')}[$__rate_interval])))`,
        legend: 'p99',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Archive size',
    description: 'Size on disk. The oldest spans are deleted as it nears its limit.',
    unit: 'bytes',
    width: 8,
    page: '/traces',
    queries: [{ expr: inCluster('archive_bytes'), legend: 'on disk' }],
  },
  {
    kind: 'number',
    title: 'Spans in the archive',
    description: 'Spans available to queries.',
    unit: 'count',
    width: 4,
    height: 8,
    page: '/traces',
    queries: [{ expr: `max(${inCluster('archive_stored_spans')})`, legend: 'spans' }],
  },
  {
    kind: 'number',
    title: 'Oldest archived span',
    description: 'Start time of the oldest stored span.',
    unit: 'instant',
    width: 4,
    height: 8,
    page: '/traces',
    queries: [
      {
        expr: `min(${exported('archive_oldest_timestamp_seconds')}{cluster="$cluster"} > 0) * 1000`,
        legend: 'oldest',
      },
    ],
  },
]

const retention: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'How far back traces reach',
    description:
      'Rare, failed and slow spans last the whole retention period; the others until space runs out.',
    unit: 'age',
    width: 8,
    page: '/traces',
    queries: [{ expr: inCluster('archive_class_reach_seconds'), legend: '{{class}}' }],
  },
  {
    kind: 'stacked',
    title: 'Archive size by class',
    description:
      'Overflow is what a flood of rare, failed or slow spans brought beyond their allowance.',
    unit: 'bytes',
    width: 8,
    page: '/traces',
    queries: [{ expr: inCluster('archive_class_bytes'), legend: '{{class}}' }],
  },
  {
    kind: 'states',
    title: 'Archive full',
    alerts: ['ShardglassArchiveFull'],
    description: 'While its disk is full, the archive rejects spans.',
    unit: 'state',
    words: [
      [0, 'ok', 'green'],
      [1, 'full', 'red'],
    ],
    width: 8,
    page: '/traces',
    queries: [{ expr: inCluster('archive_is_full'), legend: 'full' }],
  },
]

export const RUNTIME_AND_TRACING: Board = {
  name: 'runtime-and-tracing',
  title: 'Shardglass: runtime and tracing',
  description: 'Event loops, memory, peer traffic and tracing.',
  rows: [
    { title: 'Processes', panels: loop },
    FAULTS,
    { title: 'Between nodes', panels: transport },
    { title: 'Traces and their archive', panels: traces },
    { title: 'Trace retention', panels: retention },
  ],
}
