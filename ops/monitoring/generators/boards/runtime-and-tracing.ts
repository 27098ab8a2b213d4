// The board on processes (event loop, memory, network) and on the export of their spans to the
// archive.

import { withMachine } from '../../alerts/recording-rules.ts'
import type { Board, Panel } from '../board.ts'
import { inCluster, maxBy, quantileOf, rateOf, selected, sumBy } from '../query.ts'
import { FAULTS } from './faults.ts'
import { LINKS } from './links.ts'

const WHO = '{{name}}'
const BY_WHO = 'role, group, replica'
const byHost = (expr: string): string => maxBy('machine', withMachine(expr))

const loop: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Event loop utilization',
    question: 'Which process is at its CPU limit?',
    description:
      'Share of time that the event loop was busy. Near 1 everything waits for it. Replicas of one host share it.',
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
    question: 'Which process waits for a CPU?',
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
    question: 'Is the time spent in replication or in I/O?',
    description: 'Share of time spent inside the core. The rest is disk, network and HTTP.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    queries: [{ expr: sumBy(BY_WHO, rateOf('host_step_seconds_total')), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Admission queue',
    question: 'Which leader is at its capacity?',
    description: 'Requests that wait because their leader is at its capacity.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [{ expr: selected('host_admission_queued_requests'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Admission refusals',
    question: 'Why does a leader shed load?',
    description:
      'Attempts refused per second: on arrival (predicted), after waiting (expired), or at a size limit (full).',
    unit: 'operationsPerSecond',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassOverloaded'],
    queries: [
      {
        expr: sumBy('role, group, reason', rateOf('host_admission_refusals_total')),
        legend: '{{group_name}} {{reason}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Memory',
    question: 'Is a process running out of memory?',
    description:
      'Resident memory of the process, and JavaScript heap in use. Replicas of one host show the same figures: do not add them up.',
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
    title: 'CPU and memory of the machines',
    question: 'Is a machine short of CPU or memory?',
    description: 'In use by all programs, by host. In a container, a share of its limits.',
    unit: 'ratio',
    width: 8,
    page: '/machines',
    queries: [
      {
        expr: byHost(
          `${rateOf('system_cpu_used_seconds_total')} / ${rateOf('system_cpu_capacity_seconds_total')}`,
        ),
        legend: '{{machine}} CPU',
      },
      {
        expr: byHost(
          `${selected('system_memory_used_bytes')} / ${selected('system_memory_capacity_bytes')}`,
        ),
        legend: '{{machine}} memory',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Garbage collection',
    question: 'Does garbage collection cause the pauses?',
    description: 'Share of time spent in garbage collection, by kind, in the worst process.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    queries: [
      {
        expr: maxBy('role, kind', rateOf('nodejs_gc_duration_seconds_sum')),
        legend: '{{role}} {{kind}}',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'Open files and connections',
    question: 'Is a process running out of file descriptors?',
    description: 'File descriptors and watches in use, as shares of their limits.',
    unit: 'ratio',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassFileDescriptors', 'ShardglassWatchesExhausted'],
    badFrom: 0.8,
    queries: [
      { expr: `${selected('process_open_fds')} / ${selected('process_max_fds')}`, legend: WHO },
      { expr: selected('watch_usage_ratio'), legend: `watches of ${WHO}` },
    ],
  },
  {
    kind: 'lines',
    title: 'Uptime',
    question: 'Which process restarted, and when?',
    description:
      'Process uptime. A drop indicates a restart. A replica that restarts within its host shows only under Unclean exits, on the overview.',
    unit: 'age',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassRestarting', 'ShardglassStarting'],
    queries: [{ expr: `time() - ${selected('process_start_time_seconds')}`, legend: WHO }],
  },
  {
    kind: 'table',
    title: 'Node identities',
    question: 'Was a data directory replaced?',
    description: 'Names in log lines, ids, and the incarnation of the data directory.',
    unit: 'state',
    width: 8,
    page: '/nodes',
    queries: [
      { expr: `max by (name, kind, gid, id, incarnation) (${selected('node_info')})`, legend: '' },
    ],
  },
  {
    kind: 'lines',
    title: 'Certificate expiry',
    question: 'When must certificates be renewed?',
    description: 'Time until the TLS certificate in use expires.',
    unit: 'age',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassCertificateExpiring', 'ShardglassCertificateExpired'],
    queries: [
      {
        expr: `${selected('tls_expiry_timestamp_seconds', 'certificate="own"')} - time()`,
        legend: WHO,
        emptyWhile: 'TLS is off',
      },
    ],
  },
  {
    kind: 'lines',
    title: 'CA expiry',
    question: 'When must the CA be replaced?',
    description: 'Time until the CA of any process expires.',
    unit: 'age',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassCertificateExpiring', 'ShardglassCertificateExpired'],
    queries: [
      {
        expr: `min(${selected('tls_expiry_timestamp_seconds', 'certificate="ca"')}) - time()`,
        legend: 'CA',
        emptyWhile: 'TLS is off',
      },
    ],
  },
]

const transport: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Peer send failures',
    question: 'Why do messages between nodes fail?',
    description: 'Per second, by reason. Connections to a stopped node are retried continually.',
    unit: 'perSecond',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: sumBy('reason', rateOf('transport_failures_total')), legend: '{{reason}}' }],
  },
  {
    kind: 'lines',
    title: 'Peers reached through a relay',
    question: 'Which nodes have a broken link?',
    description:
      'Normally 0. Above that, a direct link is broken, and the log of the node names the peer.',
    unit: 'count',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: selected('transport_relayed_peers'), legend: WHO }],
  },
  {
    kind: 'lines',
    title: 'Relayed traffic',
    question: 'Which node relays for a broken link?',
    description: 'Bytes per second that a node carries between two others whose link is broken.',
    unit: 'bytesPerSecond',
    width: 8,
    page: '/nodes',
    alerts: ['ShardglassReplicaSilent'],
    queries: [{ expr: sumBy(BY_WHO, rateOf('transport_relayed_bytes_total')), legend: WHO }],
  },
]

const traces: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Span export results',
    question: 'Are spans being lost?',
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
    title: 'Span export queue',
    question: 'Do spans wait for the archive?',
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
    title: 'Archive ingestion',
    question: 'Does the archive store what it receives?',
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
    question: 'Why does the archive reject spans?',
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
    question: 'Is the disk of the archive too slow?',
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
    title: 'How far back traces reach',
    question: 'Does the archive still have the traces of an incident?',
    description:
      'Rare, failed and slow spans last the whole retention period; the others until space runs out.',
    unit: 'age',
    width: 8,
    page: '/traces',
    queries: [
      { expr: maxBy('class', inCluster('archive_class_reach_seconds')), legend: '{{class}}' },
    ],
  },
  {
    kind: 'states',
    title: 'Archive full',
    question: 'Has the archive run out of space?',
    alerts: ['ShardglassArchiveFull'],
    description: 'While its disk is full, the archive rejects spans.',
    unit: 'state',
    words: [
      [0, 'ok', 'green'],
      [1, 'full', 'red'],
    ],
    width: 8,
    page: '/traces',
    queries: [{ expr: inCluster('archive_is_full'), legend: '{{instance}}' }],
  },
]

const bulk: readonly Panel[] = [
  {
    kind: 'lines',
    title: 'Bulk work',
    question: 'Which copies, moves, backups and deletes run, and how fast?',
    description: 'The fastest process for each kind of work. Each key counts as 256 further bytes.',
    unit: 'bytesPerSecond',
    width: 12,
    page: '/nodes',
    queries: [{ expr: maxBy('kind', rateOf('host_bulk_bytes_total')), legend: '{{kind}}' }],
  },
  {
    kind: 'lines',
    title: 'Rate left to bulk work',
    question: 'Whose clients slow bulk work down?',
    description: 'Between 4 MiB/s and 1 GiB/s. It falls while requests queue in that process.',
    unit: 'bytesPerSecond',
    width: 12,
    page: '/nodes',
    alerts: ['ShardglassBulkWorkHeld'],
    queries: [{ expr: selected('host_bulk_rate_bytes'), legend: WHO }],
  },
]

export const RUNTIME_AND_TRACING: Board = {
  name: 'runtime-and-tracing',
  title: 'Shardglass: runtime and tracing',
  description: 'Event loops, memory, peer traffic and tracing.',
  rows: [
    { title: 'Processes', panels: loop },
    { title: 'Pacing', panels: bulk },
    FAULTS,
    LINKS,
    { title: 'Between nodes', panels: transport },
    { title: 'Traces and their archive', panels: traces },
  ],
}
