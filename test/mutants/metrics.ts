// Planted bugs of metrics: what is counted wrong, twice, or for ever.

import type { Mutant } from './mutant.ts'

const EVENTS = 'test/server/telemetry/metrics/event-metrics.test.ts'
const REGISTRY = 'test/server/telemetry/metrics/metric-registry.test.ts'
const TRAFFIC = 'test/server/http/traffic.test.ts'
const KEYS = 'test/server/telemetry/keys.test.ts'
const SESSIONS = 'test/server/shardkv/sessions/session-counts.test.ts'

export const METRIC_MUTANTS: readonly Mutant[] = [
  {
    name: 'top-names-keys-of-other-tenants',
    file: 'server/telemetry/keys/top-route.ts',
    find: "grant?.keyPrefix ?? ''",
    replace: "''",
    by: { file: KEYS, test: 'names only the keys' },
  },
  {
    name: 'top-takes-claimed-jobs-for-conflicts',
    file: 'server/shardkv/load/loads.ts',
    find: ' && version > 0',
    replace: '',
    by: { file: KEYS, test: 'a lost version check' },
  },
  {
    name: 'failed-batch-counted-as-ok',
    file: 'server/http/routes/kv-batch.ts',
    find: '{ problem: code }',
    replace: '{}',
    by: { file: TRAFFIC, test: 'operations of a batch count' },
  },
  {
    name: 'request-of-a-lost-client-in-flight-for-ever',
    file: 'server/http/exchange.ts',
    find: 'if (this.isCounted) this.shared.traffic.ended += 1',
    replace: '',
    by: { file: TRAFFIC, test: 'until its client goes away' },
  },
  {
    name: 'mark-of-a-foreign-slot',
    file: 'server/http/traffic.ts',
    find: ' || group !== this.gid',
    replace: '',
    by: { file: TRAFFIC, test: 'slot is no exemplar' },
  },
  {
    name: 'intervals-that-do-not-add-up',
    file: 'server/telemetry/metrics/family-collector.ts',
    find: 'count += histogram.counts[index] ?? 0',
    replace: 'count = histogram.counts[index] ?? 0',
    by: { file: REGISTRY, test: 'buckets add up' },
  },
  {
    name: 'counter-comes-up-with-its-first-value',
    file: 'server/telemetry/metrics/family-collector.ts',
    find: 'named === undefined && combinations.length > ZEROS_MAX',
    replace: 'true',
    by: { file: REGISTRY, test: 'before they have a value' },
  },
  {
    name: 'finished-handoff-ages-for-ever',
    file: 'server/telemetry/metrics/shard-metrics.ts',
    find: 'if (!inTransit.has(shard)) this.moving.delete(shard)',
    replace: 'inTransit.add(shard)',
    by: { file: EVENTS, test: 'by whatever way it ends' },
  },
  {
    name: 'own-data-back-counts-as-handoff',
    file: 'server/telemetry/metrics/shard-metrics.ts',
    find: 'if (from === 0 || from === this.gid) return',
    replace: '',
    by: { file: EVENTS, test: 'took nothing over' },
  },
  {
    name: 'answers-counted-from-the-start',
    file: 'server/telemetry/metrics/paxos-metrics.ts',
    find: '(at - askedAt)',
    replace: 'at',
    by: { file: EVENTS, test: 'answers late' },
  },
  {
    name: 'swept-sessions-counted',
    file: 'server/shardkv/handoff/moves.ts',
    find: 'this.state.sessions.add(shard, -sessions)',
    replace: '',
    by: { file: SESSIONS, test: 'gone when it is swept' },
  },
]
