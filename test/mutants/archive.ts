// Planted bugs of the archive of traces.

import type { Mutant } from './mutant.ts'

const SHELF = 'test/ops/archive/segment-store.test.ts'
const RETENTION = 'test/ops/archive/retention.test.ts'
const SEARCH = 'test/ops/archive/search.test.ts'
const OTLP = 'test/ops/archive/otlp.test.ts'
const HOSTILE = 'test/ops/archive/otlp-hostile.test.ts'
const ROUTES = 'test/ops/archive/archive-routes.test.ts'
const LINES = 'test/ops/archive/lines.test.ts'
const HISTORY = 'test/ops/archive/key-history.test.ts'
const SILENCE = 'test/ops/archive/circuit-breaker.test.ts'

export const ARCHIVE_MUTANTS: readonly Mutant[] = [
  {
    name: 'key-history-hides-one-lost-write',
    file: 'ops/archive/history/runs.ts',
    find: 'version === this.last + stepOf(kind)',
    replace: 'version >= this.last + stepOf(kind)',
    by: { file: HISTORY, test: 'each kind of gap' },
  },
  {
    name: 'key-history-guesses-a-token',
    file: 'server/shardkv/kv/write-feed.ts',
    find: 'known === undefined || known === tokenName ? tokenName : null',
    replace: 'tokenName',
    by: { file: HISTORY, test: 'two tokens sent' },
  },
  {
    name: 'retention-evicts-rare-spans',
    file: 'ops/archive/segment-store.ts',
    find: '.filter(segment => !isReserved(segment.class))',
    replace: '.slice()',
    by: { file: RETENTION, test: 'evicts neither' },
  },
  {
    name: 'retention-admits-a-flood',
    file: 'ops/archive/retention.ts',
    find: 'burst + refill - usedSince',
    replace: 'burst + refill',
    by: { file: RETENTION, test: 'evicts neither' },
  },
  {
    name: 'retention-without-headroom',
    file: 'ops/archive/retention.ts',
    find: 'burst * headroom(name, span)',
    replace: '0 * headroom(name, span)',
    by: { file: RETENTION, test: 'leaves room' },
  },
  {
    name: 'answered-batch-waits-for-ever',
    file: 'ops/archive/archive.ts',
    find: '    this.waitingBytes -= length\n',
    replace: '',
    by: { file: ROUTES, test: 'an answered batch leaves' },
  },
  {
    name: 'span-stored-twice',
    file: 'ops/archive/segment-series.ts',
    find: '&& this.activeHas(span)',
    replace: '&& !this.activeHas(span)',
    by: { file: SHELF, test: 'adds nothing' },
  },
  {
    name: 'closed-segments-not-asked',
    file: 'ops/archive/segment-series.ts',
    find: 'return this.probe(segment).has(traceId, spanId)',
    replace: 'return spanId === traceId',
    by: { file: SHELF, test: 'although its segment is full' },
  },
  {
    name: 'bytes-without-bound',
    file: 'ops/archive/segment-store.ts',
    find: '<= bytesMax) return null',
    replace: '<= 100 * bytesMax) return null',
    by: { file: SHELF, test: 'the oldest segments are' },
  },
  {
    name: 'old-spans-stay',
    file: 'ops/archive/segment-store.ts',
    find: 'nowMs - sealedMs > this.options.ageMsMax',
    replace: 'nowMs - sealedMs > 100 * this.options.ageMsMax',
    by: { file: SHELF, test: 'expire at the retention' },
  },
  {
    name: 'bomb-inflated',
    file: 'ops/archive/writer-thread.ts',
    find: '{ maxOutputLength: bytesMax }',
    replace: '{}',
    by: { file: ROUTES, test: 'bombs' },
  },
  {
    name: 'peers-read-the-archive',
    file: 'ops/archive/archive-routes.ts',
    find: "const READ = { method: 'GET',",
    replace: "const READ = { isForPeers: true, method: 'GET',",
    by: { file: ROUTES, test: 'each route admits only' },
  },
  {
    name: 'nanoseconds-lose-digits',
    file: 'server/telemetry/otlp/protobuf.ts',
    find: 'Math.floor((high * 296 + low) / 1000)',
    replace: 'Math.floor(low / 1000)',
    by: { file: OTLP, test: 'nanoseconds become' },
  },
  {
    name: 'nesting-without-bound',
    file: 'ops/archive/otlp-protobuf.ts',
    find: 'value = depth < VALUE_DEPTH_MAX ? readArray',
    replace: 'value = depth < 1e9 ? readArray',
    by: { file: HOSTILE, test: 'nested values' },
  },
  {
    name: 'attributes-without-bound',
    file: 'ops/archive/otlp-protobuf.ts',
    find: 'if (this.list.length >= this.lengthMax) return reader.skip()',
    replace: '',
    by: { file: HOSTILE, test: 'oversized fields are truncated' },
  },
  {
    name: 'page-ends-between-blocks',
    file: 'ops/archive/segment-reader.ts',
    find: 'if (found.length >= query.limit && isBelow(found, query.limit, base + high)) return found',
    replace: 'if (found.length >= query.limit / 2) return found',
    by: { file: SEARCH, test: 'every instance once' },
  },
  {
    name: 'slowest-instance-behind-a-full-page',
    file: 'ops/archive/segment-reader.ts',
    find: 'if (slowest < least) return found',
    replace: 'if (slowest < Number.MAX_SAFE_INTEGER && found.length >= limit) return found',
    by: { file: SEARCH, test: 'pages of the slowest' },
  },
  {
    name: 'handoff-listed-for-each-side',
    file: 'ops/archive/query.ts',
    find: '(startMicros > previousEnd.startMicros || spanId === previousEnd.spanId)',
    replace: 'startMicros > previousEnd.startMicros',
    by: { file: SEARCH, test: 'listed once' },
  },
  {
    name: 'thinned-quorum-misplaced',
    file: 'ops/archive/instance-events.ts',
    find: 'index + 1 === quorum',
    replace: 'index === quorum',
    by: { file: LINES, test: 'was thinned' },
  },
  {
    name: 'silence-waited-for-again',
    file: 'ops/archive/circuit-breaker.ts',
    find: 'return this.failure',
    replace: 'return this.observe(request)',
    by: { file: SILENCE, test: 'the next fails without' },
  },
  {
    name: 'silence-for-ever',
    file: 'ops/archive/circuit-breaker.ts',
    find: 'this.nowMs() - this.hungAt < COOLDOWN_MS',
    replace: 'this.nowMs() - this.hungAt < 100 * COOLDOWN_MS',
    by: { file: SILENCE, test: 'its response closes the breaker' },
  },
  {
    name: 'try-waited-for',
    file: 'ops/archive/circuit-breaker.ts',
    find: 'return Promise.race([probe, probeTimeout()])',
    replace: 'return probe',
    by: { file: SILENCE, test: 'no other is sent' },
  },
]
