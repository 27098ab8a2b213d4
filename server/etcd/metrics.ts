// A keyspace's `/metrics`, with etcd's names for the figures that mean the same. Calls are counted in
// plain numbers, which prom-client prints only at a scrape.

import type { Metric } from 'prom-client'
import { Histogram } from '../base/histogram.ts'
import type { Status } from '../shardkv/keyspaces/results.ts'
import type { Method } from './method.ts'

/** What this front knows at a scrape. */
export type Scrape = {
  readonly methods: readonly Method[]
  readonly version: string
  readonly memberId: bigint
  readonly hasLeader: boolean
  /** Null without a leader. */
  readonly status: Status | null
  readonly watchers: number
}

type Labels = Readonly<Record<string, string | number>>
type Sample = { readonly value: number; readonly labels?: Labels; readonly metricName?: string }
type Family = readonly [type: string, name: string, help: string, samples: readonly Sample[]]

/** By gRPC's code, as Go spells them. */
const CODE_NAMES = [
  ...['OK', 'Canceled', 'Unknown', 'InvalidArgument', 'DeadlineExceeded', 'NotFound'],
  ...['AlreadyExists', 'PermissionDenied', 'ResourceExhausted', 'FailedPrecondition', 'Aborted'],
  ...['OutOfRange', 'Unimplemented', 'Internal', 'Unavailable', 'DataLoss', 'Unauthenticated'],
]
/** etcd's buckets. */
const HANDLING_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
const WATCH = '/etcdserverpb.Watch/Watch'
/** The streams with one request. */
const SERVER_STREAMS = new Set(['/v3electionpb.Election/Observe', '/grpc.health.v1.Health/Watch'])

/** The calls of one method. */
export class CallCounts {
  started = 0
  /** By code. */
  readonly handled = CODE_NAMES.map(() => 0)
  readonly seconds = new Histogram(HANDLING_SECONDS)

  onHandled(code: number, ms: number): void {
    this.handled[code] = (this.handled[code] ?? 0) + 1
    this.seconds.add(ms / 1000)
  }

  get open(): number {
    return this.handled.reduce((left, count) => left - count, this.started)
  }
}

export class KeyspaceMetrics {
  bytesIn = 0
  bytesOut = 0
  /** By path. */
  private readonly calls = new Map<string, CallCounts>()

  onStarted({ path }: Method): CallCounts {
    const counts = this.calls.getOrInsertComputed(path, () => new CallCounts())
    counts.started += 1
    return counts
  }

  /** In Prometheus's text format. */
  async print(scrape: Scrape): Promise<Response> {
    // Many fronts are never scraped, and the library takes megabytes.
    const { Registry } = (await import('prom-client')).default
    const registry = new Registry()
    const families = [
      ...this.callFamilies(scrape.methods),
      ...this.frontFamilies(scrape),
      ...(scrape.status === null ? [] : keyspaceFamilies(scrape.status)),
    ]
    for (const [type, name, help, values] of families) {
      const get = () => ({ type, name, help, values })
      registry.registerMetric({ name, get } as unknown as Metric)
    }
    return new Response(await registry.metrics(), {
      headers: { 'content-type': registry.contentType },
    })
  }

  /** Dashboards subtract one series from another, so even a method without calls has both. */
  private callFamilies(methods: readonly Method[]): readonly Family[] {
    const started: Sample[] = []
    const handled: Sample[] = []
    const seconds: Sample[] = []
    for (const method of methods) {
      const counts = this.calls.get(method.path)
      const labels = labelsOf(method)
      started.push({ labels, value: counts?.started ?? 0 })
      for (const [code, value] of (counts?.handled ?? [0]).entries())
        handled.push({ labels: { grpc_code: CODE_NAMES[code] ?? '', ...labels }, value })
      if (counts !== undefined) seconds.push(...handlingSamples(counts.seconds, labels))
    }
    return [
      ['counter', 'grpc_server_started_total', 'Calls and streams that have begun', started],
      ['counter', 'grpc_server_handled_total', 'Calls and streams that have ended', handled],
      ['histogram', 'grpc_server_handling_seconds', 'Duration of calls and streams', seconds],
    ]
  }

  private frontFamilies({ version, memberId, hasLeader, watchers }: Scrape): readonly Family[] {
    const streams = this.calls.get(WATCH)?.open ?? 0
    const minor = version.replace(/\.\d+$/, '')
    const traffic = (verb: string, value: number): Family => {
      const name = `etcd_network_client_grpc_${verb}_bytes_total`
      return ['counter', name, `Bytes of the messages that this front has ${verb}`, [{ value }]]
    }
    return [
      gauge('etcd_server_has_leader', 'Whether this front reaches a leader', Number(hasLeader)),
      gauge('etcd_server_version', 'The reported version', 1, { server_version: version }),
      gauge('etcd_cluster_version', 'The reported minor version', 1, { cluster_version: minor }),
      gauge('etcd_server_id', "This front's member id", 1, { server_id: memberId.toString(16) }),
      gauge('etcd_debugging_mvcc_watcher_total', 'Watchers at this front', watchers),
      gauge('etcd_debugging_mvcc_watch_stream_total', 'Watch streams at this front', streams),
      traffic('received', this.bytesIn),
      traffic('sent', this.bytesOut),
    ]
  }
}

function keyspaceFamilies({ bytes, quota, keys, revision, compacted }: Status): readonly Family[] {
  return [
    gauge('etcd_mvcc_db_total_size_in_bytes', 'The size that counts against the quota', bytes),
    gauge('etcd_mvcc_db_total_size_in_use_in_bytes', 'The size of keys and history', bytes),
    gauge('etcd_server_quota_backend_bytes', "The keyspace's quota", quota),
    gauge('etcd_debugging_mvcc_keys_total', 'Keys that exist at present', keys),
    gauge('etcd_debugging_mvcc_current_revision', "The keyspace's revision", revision),
    gauge('etcd_debugging_mvcc_compact_revision', 'Revision of the last compaction', compacted),
  ]
}

/** Some of etcd's gauges are named like counters, which promtool accepts only without a type. */
function gauge(name: string, help: string, value: number, labels: Labels = {}): Family {
  return [name.endsWith('_total') ? 'untyped' : 'gauge', name, help, [{ labels, value }]]
}

function labelsOf({ path, type }: Method): Labels {
  const [, grpc_service = '', grpc_method = ''] = path.split('/')
  const streamType = SERVER_STREAMS.has(path) ? 'server_stream' : 'bidi_stream'
  return { grpc_method, grpc_service, grpc_type: type === 'unary' ? type : streamType }
}

function handlingSamples({ bounds, counts, sum }: Histogram, labels: Labels): readonly Sample[] {
  const name = 'grpc_server_handling_seconds'
  let total = 0
  const buckets = [...bounds, '+Inf'].map((le, bucket) => {
    total += counts[bucket] ?? 0
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: total }
  })
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: total },
  ]
}
