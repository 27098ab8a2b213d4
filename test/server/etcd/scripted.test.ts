import { request } from 'node:http'
import { connect as connectHttp2, constants } from 'node:http2'
import { json } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BODY_TIMEOUT_MS } from '../../../server/base/limits.ts'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import {
  CALL_TIMEOUT_MS,
  GATHER_MS,
  KeyspaceClient,
} from '../../../server/client/keyspaces/keyspace-client.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { grantOf } from '../../../server/etcd/access.ts'
import { FrontState } from '../../../server/etcd/front-state.ts'
import { STATUS_AGE_MS_MAX } from '../../../server/etcd/recent-statuses.ts'
import { OPEN_CALLS_MAX } from '../../../server/etcd/rpcs.ts'
import { LEADERLESS_MS } from '../../../server/etcd/stream.ts'
import { WatchStream } from '../../../server/etcd/watch/watch-stream.ts'
import { WATCH_CREATE } from '../../../server/etcd/wire/messages.ts'
import { BOUND_BYTES_MAX, decodeCalls } from '../../../server/shardkv/keyspaces/calls.ts'
import {
  closeAll,
  closing,
  done,
  entryOf,
  MIB,
  STATUS,
  start,
  tokensOf,
} from '../../support/etcd/scripted-front.ts'
import { until } from '../../support/until.ts'

const test = suite('etcd front on a scripted link')

test.after.each(closeAll)

test('a revision beyond the limit on responses ends only the watchers that need all of it', async () => {
  const keys = 1_500
  let loadedMax = 0
  let polls = 0
  let commit = null
  const committed = new Promise(resolve => (commit = resolve))
  const { etcd } = await start(
    async ({ type, start, from, to, wantsPrevious }) => {
      if (type === 'status') return STATUS
      await (start.revision === 11 ? committed : new Promise(() => {}))
      // The first poll is for the first watcher alone, and the next for both.
      if (polls++ === 0) return { type: 'changes', revision: 10, changes: [], next: start }
      const changes = Array.from({ length: 100 }, (_, at) => `k${start.sub + at}`)
        .filter(key => key >= from && (to === '' || key < to))
        .map(key => ({
          entry: { ...entryOf(key, 11), value: Buffer.alloc(0), version: 0 },
          previous: wantsPrevious ? entryOf(key) : null,
        }))
      const sub = start.sub + 100
      if (wantsPrevious && to === 'l') loadedMax = Math.max(loadedMax, sub)
      const next = sub < keys ? { revision: 11, sub } : { revision: 12, sub: 0 }
      return { type: 'changes', revision: 11, changes, next }
    },
    undefined,
    1_024,
  )
  const all = { key: 'k', range_end: 'l' }
  const [one, plain, whole] = [0, 1, 2].map(() => etcd.stream('Watch'))
  await one.ask({ create_request: { key: 'k7', prev_kv: true } })
  await plain.ask({ create_request: all })
  commit()
  await until('the events', () => plain.events().length === keys && one.events().length === 1)
  assert.is(one.events()[0].prev_kv.value.length, MIB.length)
  assert.ok(loadedMax > 0 && loadedMax < keys, `the feed has loaded ${loadedMax} MiB`)
  await whole.ask({ create_request: { ...all, prev_kv: true, start_revision: 11 } })
  await until('the watcher ends', () => whole.responses.length === 2)
  assert.is(whole.responses[1].compact_revision, 12)
  assert.match(whole.responses[1].cancel_reason, 'too large')
})

test('a call ends at its own deadline, in a queue or in a batch with a later one', async () => {
  let now = 0
  let batches = 0
  const environment = { ...REAL_ENVIRONMENT, nowMs: () => now }
  const link = () => new Promise(() => batches++)
  const client = new KeyspaceClient({ id: 1, caller: null, link, environment })
  const outcomes = {}
  const write = (name: string, context = {}) =>
    client.call({ type: 'compact', revision: 1 }, context).catch(({ code, outcome }) => {
      outcomes[name] = `${code} ${outcome}`
    })
  for (const sent of [1, 2]) {
    write(`sent ${sent}`)
    write('patient', { deadlineAt: 4 * CALL_TIMEOUT_MS })
    await until('the batch is in flight', () => batches === sent)
  }
  write('queued')
  now = CALL_TIMEOUT_MS + 1_000
  await until('the calls end', () => 'queued' in outcomes)
  assert.equal(outcomes, {
    'sent 1': 'timeout unknown',
    'sent 2': 'timeout unknown',
    queued: 'timeout not_applied',
  })
})

/** Begins a put in each form, without credentials, and ends none. Returns what has become of them. */
async function stuckPuts(url: string) {
  const ends = []
  const session = connectHttp2(url)
  const plain = request(`${url}/v3/kv/put`, { method: 'POST', agent: false }).on('error', () => {})
  closing.unshift(() => [session, plain].map(one => one.destroy()))
  plain.on('response', ({ statusCode }) => (ends[0] = statusCode))
  await new Promise(resolve => plain.write('{"key":', resolve))
  const overHttp2 = session.request({ ':method': 'POST', ':path': '/v3/kv/put' })
  overHttp2.on('response', headers => (ends[1] = headers[':status'])).write('{"key":')
  const grpc = { ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc' }
  // No message, a part of one, and a whole one.
  for (const [index, hex] of ['', '00000000030a', '00000000030a0161'].entries()) {
    const call = session.request({ ':method': 'POST', ...grpc })
    call.on('error', () => (ends[2 + index] = call.rstCode)).write(Buffer.from(hex, 'hex'))
  }
  await json(session.request({ ':path': '/version' }))
  return ends
}

const REFUSED = [429, 429, ...Array(3).fill(constants.NGHTTP2_ENHANCE_YOUR_CALM)]

test('a call whose request stays unfinished is refused in time, and a stream is not', async () => {
  const calls = []
  const { url, etcd } = await start(({ type }) => {
    calls.push(type)
    return { type: 'lease', revision: 10, seconds: 5 }
  }, 'open')
  const renewals = etcd.stream('LeaseKeepAlive')
  await renewals.ask({ ID: 1n })
  const ends = await stuckPuts(url)
  const { nowMs } = REAL_ENVIRONMENT
  closing.push(() => Object.assign(REAL_ENVIRONMENT, { nowMs }))
  REAL_ENVIRONMENT.nowMs = () => nowMs() + BODY_TIMEOUT_MS
  await until('all are refused', () => ends.filter(Boolean).length === REFUSED.length)
  assert.equal(ends, REFUSED)
  assert.is((await renewals.ask({ ID: 1n })).TTL, 5)
  assert.equal(calls, ['renew', 'renew'])
})

test('beyond the budget the largest unfinished requests are refused, and new calls run', async () => {
  const { url, etcd } = await start(() => done(null), undefined, 64)
  const ends = await stuckPuts(url)
  const refused = []
  // Bodies of one size arrive in any order, so the two that must go are larger than the rest.
  for (const [index, mib] of [3, 3, ...Array(62).fill(1)].entries()) {
    const body = Buffer.alloc(mib * MIB.length)
    const sent = request(`${url}/v3/kv/put`, { method: 'POST', agent: false })
    closing.unshift(() => sent.on('error', () => {}).destroy())
    sent.on('response', () => refused.push(index))
    await new Promise(resolve => sent.write(body, resolve))
  }
  await until('two are refused', () => refused.length > 1)
  assert.equal(refused.toSorted(), [0, 1])
  assert.is((await etcd.put('a', MIB)).header.revision, 10)
  await until('one more is refused', () => refused.length > 2)
  assert.equal(ends, [])
})

test('a stop waits for a JSON call in progress', async () => {
  let finish = null
  const { front, post } = await start(() => new Promise(resolve => (finish = resolve)))
  const response = post('kv/put', { key: btoa('a') }).then(json, error => error)
  await until('the call has arrived', () => finish !== null)
  const stopped = front.stop()
  // These turns are enough for a stop that does not wait.
  for (let turn = 0; turn < 20; turn++) await REAL_ENVIRONMENT.sleep(0)
  finish(done(null))
  assert.is((await response).header?.revision, '10')
  await stopped
})

test('a tracestate arrives whole, by gRPC and by both headers of the gateway', async () => {
  const states = []
  const { etcd, url } = await start((_call, { traces }) => {
    states.push(traces[0].trace.traceState)
    return done(null)
  })
  const context = {
    traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`,
    tracestate: 'a=1,b=2',
  }
  for (const [name, value] of Object.entries(context)) etcd.metadata.set(name, value)
  await etcd.put('a', 'value')
  for (const prefix of ['', 'grpc-metadata-']) {
    const named = Object.entries(context).map(([name, value]) => [prefix + name, value])
    const headers = [...named, ['authorization', 'app']]
    await fetch(`${url}/v3/kv/put`, { method: 'POST', headers, body: '{"key":"YQ=="}' })
  }
  assert.equal(states, Array(3).fill(context.tracestate))
})

test('calls of Status share a read, until it is old or the front has sent something newer', async () => {
  let now = REAL_ENVIRONMENT.nowMs()
  const { nowMs } = REAL_ENVIRONMENT
  closing.push(() => Object.assign(REAL_ENVIRONMENT, { nowMs }))
  REAL_ENVIRONMENT.nowMs = () => now
  let reads = 0
  let held = null
  const { etcd } = await start(async ({ type }) => {
    if (type === 'renew') return { type: 'lease', revision: 10, seconds: 5 }
    if (type !== 'status') return done(null)
    const revision = 10 + ++reads
    await held?.promise
    return { ...STATUS, revision }
  })
  const twice = async () => {
    const responses = [await etcd.call('Status'), await etcd.call('Status')]
    return responses.map(({ header }) => header.revision)
  }
  assert.equal(await twice(), [11, 11])
  now += STATUS_AGE_MS_MAX + 1
  assert.equal(await twice(), [12, 12])
  await etcd.stream('LeaseKeepAlive').ask({ ID: 1n })
  assert.equal(await twice(), [13, 13])
  await etcd.put('a', '')
  held = Promise.withResolvers()
  const overtaken = etcd.call('Status')
  await until('the read is in flight', () => reads === 4)
  await etcd.put('a', '')
  held.resolve()
  await overtaken
  assert.equal(await twice(), [15, 15])
})

test('no Status is older than one whose read began earlier and ended later', async () => {
  const held = Promise.withResolvers()
  let reads = 0
  const { etcd } = await start(async () => {
    const number = ++reads
    if (number === 1) await held.promise
    return { ...STATUS, revision: number === 2 ? 9 : 10 }
  })
  const slow = etcd.call('Status')
  await until('the read is in flight', () => reads === 1)
  assert.is((await etcd.call('Status')).header.revision, 9)
  held.resolve()
  await slow
  assert.is((await etcd.call('Status')).header.revision, 10)
})

test('watches share a read, but begin after each write and compaction of their front', async () => {
  let now = REAL_ENVIRONMENT.nowMs()
  const { nowMs } = REAL_ENVIRONMENT
  closing.push(() => Object.assign(REAL_ENVIRONMENT, { nowMs }))
  REAL_ENVIRONMENT.nowMs = () => now
  const status = { ...STATUS, revision: 7 }
  let reads = 0
  const { etcd } = await start(({ type }) => {
    if (type === 'changes') return new Promise(() => {})
    reads += Number(type === 'status')
    return type === 'status' ? { ...status } : done(null)
  })
  const open = async (start_revision = 0) => {
    const request = { create_request: { key: 'a', start_revision } }
    return [(await etcd.stream('Watch').ask(request)).header.revision, reads]
  }
  assert.equal(await open(6), [7, 1])
  assert.equal(await open(6), [7, 1])
  assert.equal(await open(), [7, 2], 'no feed follows the writes yet')
  await etcd.put('a', '')
  status.revision = 11
  assert.equal(await open(), [10, 2])
  now += STATUS_AGE_MS_MAX + 1
  assert.equal(await open(), [11, 3])
  await etcd.call('Compact', { revision: 10 })
  assert.equal(await open(6), [11, 4])
})

test('a sorted range with a limit reads the values of its first keys and of those that it returns', async () => {
  const all = Array.from({ length: 100 }, (_, at) => entryOf(`k${100 + at}`, at))
  let values = 0
  const pageOf = ({ from, to, take, hasValues }) => {
    const found = all.filter(({ key }) => key >= from && key < to).slice(0, take)
    values += hasValues ? found.length : 0
    const entries = found.map(one => ({ ...one, value: Buffer.from(hasValues ? one.key : '') }))
    return { revision: 10, entries, count: found.length, next: null }
  }
  const { etcd } = await start(({ success }) => done(...success.map(pageOf)))
  const newest = async (range_end: string) => {
    const request = { key: 'k', range_end, limit: 2, sort_order: 2, sort_target: 3 }
    const { kvs, more, count } = await etcd.call('Range', request)
    return [kvs.map(({ value }) => `${value}`), more, count, values]
  }
  assert.equal(await newest('l'), [['k199', 'k198'], true, 100, 34])
  assert.equal(await newest('k105'), [['k104', 'k103'], true, 5, 39])
})

test('pipelined calls run one after the other', async () => {
  const steps = []
  const { pipeline } = await start(async ({ success: [{ key }] }) => {
    steps.push(key)
    await REAL_ENVIRONMENT.sleep(0)
    steps.push('done')
    return done(null)
  })
  pipeline('kv/put', [{ key: btoa('a') }, { key: btoa('b') }])
  await until('both have run', () => steps.length === 4)
  assert.equal(steps, ['a', 'done', 'b', 'done'])
})

test('no pipelined watch outlasts its connection, and too many close it', async () => {
  const { pipeline, reports } = await start(({ type }) =>
    type === 'status' ? STATUS : new Promise(() => {}),
  )
  const watch = { create_request: { key: btoa('a') } }
  const socket = pipeline('watch', [watch, watch])
  await until('a watcher is reported', () => reports.at(-1)?.watchers.length === 1)
  socket.destroy()
  await until('none is left', () => reports.at(-1).watchers.length === 0)
  const flood = pipeline('watch', Array(OPEN_CALLS_MAX + 2).fill({}))
  await until('the connection is closed', () => flood.destroyed)
})

test('what must notice a lost leader does not queue behind patient calls', async () => {
  const patient = []
  const timeout = new ShardglassError({ code: 'timeout', detail: '', outcome: 'not_applied' })
  const script = (_call, { timeoutMs }) =>
    new Promise((_, reject) => (timeoutMs > LEADERLESS_MS ? patient.push(reject) : reject(timeout)))
  const { etcd, url } = await start(script, 'open')
  closing.unshift(() => patient.map(reject => reject(timeout)))
  // Two batches of reads are in flight at most, and one of renewals.
  for (const sent of [2, 3]) {
    if (sent === 2) etcd.stream('Watch').call.write({ progress_request: {} })
    else etcd.call('Range', { key: 'a' }).catch(() => null)
    etcd.stream('LeaseKeepAlive').call.write({ ID: 1n })
    await until('the calls are in flight', () => patient.length === sent)
  }
  etcd.metadata.set('hasleader', 'true')
  const streams = ['Watch', 'LeaseKeepAlive'].map(name => etcd.stream(name))
  streams[0].call.write({ progress_request: {} })
  streams[1].call.write({ ID: 1n })
  await until('the streams end', () => streams.every(({ error }) => error !== null))
  for (const { error } of streams) assert.is(error.details, 'etcdserver: no leader')
  assert.is((await fetch(`${url}/health`)).status, 503)
})

test('renewals gather while they keep coming, but a lone one and a get go at once', async () => {
  const seen = []
  for (const call of [{ type: 'renew', lease: 1n }, { type: 'status' }]) {
    const steps = []
    const sleep = async ms => {
      if (ms === GATHER_MS) steps.push('pause')
      for (let turns = 0; turns <= 5 * ms; turns++) await setImmediate()
    }
    const link = async batch => {
      const results = decodeCalls(batch.calls).map(() => STATUS)
      steps.push(results.length)
      await sleep(1)
      return results
    }
    const client = new KeyspaceClient({ id: 1, link, environment: { ...REAL_ENVIRONMENT, sleep } })
    await client.call(call)
    await client.call(call)
    await sleep(1)
    const results = []
    for (let left = 12; left > 0; left--) {
      results.push(client.call(call))
      await setImmediate()
    }
    await Promise.all(results)
    seen.push(steps)
  }
  assert.equal(seen[0], [1, 1, 1, 6, 'pause', 5, 'pause'])
  assert.not.ok(seen[1].includes('pause'))
})

test('a front that has had no client is healthy while the keyspace of any token responds', async () => {
  const down = new ShardglassError({ code: 'no-leader', detail: '', outcome: 'not_applied' })
  const script = (_call, { id }) => (id === 7 ? STATUS : Promise.reject(down))
  const { url } = await start(script, tokensOf({ other: 2, app: 7 }))
  assert.is((await fetch(`${url}/health`)).status, 200)
})

test('a watcher keeps only as much of its request as can matter', async () => {
  const added = []
  const stream = new WatchStream({
    statuses: { confirm: async () => STATUS, highestOf: () => 0 },
    client: {},
    feed: { revision: 0, add: watcher => added.push(watcher) },
    outlet: { send: () => {} },
    room: { take: () => null },
  })
  const span = { key: 'a'.repeat(500_000), range_end: 'b'.repeat(500_000) }
  const filters = Array.from({ length: 40_000 }, (_, index) => index + 1)
  stream.onRequest({ create_request: { ...WATCH_CREATE.create(), ...span, filters } })
  await until('the watcher is added', () => added.length === 1)
  const { key, range_end, filters: kept } = added[0].request
  assert.equal([key.length, range_end.length, kept.length], [BOUND_BYTES_MAX, BOUND_BYTES_MAX, 1])
})

test('a watch is cancelled without a call to the leader', async () => {
  let reads = 0
  const { etcd } = await start(({ type }) => {
    reads += Number(type === 'status')
    if (type === 'changes') return new Promise(() => {})
    return type === 'status' ? { ...STATUS, revision: 7 } : done(null)
  })
  const stream = etcd.stream('Watch')
  await stream.ask({ create_request: { key: 'a' } })
  await etcd.put('b', '')
  const { canceled, header } = await stream.ask({ cancel_request: { watch_id: 0n } })
  assert.equal([canceled, header.revision, reads], [true, 10, 1])
})

test('each watcher that the front refuses or ends is a failure of its client', async () => {
  const failed = failure => ({ type: 'failed', failure, compacted: 20 })
  const many = Array.from({ length: 4 }, () => ({ entry: entryOf('slow', 6), previous: null }))
  const { etcd, failures } = await start(call => {
    if (call.type === 'status') return STATUS
    if (call.from === 'gone') return failed('missing')
    if (call.from !== 'slow' || call.start.revision > 6) return failed('compacted')
    return { type: 'changes', revision: 10, changes: many, next: { revision: 7, sub: 0 } }
  })
  const requests = [
    { key: 'old', start_revision: 2 },
    { key: 'overtaken', start_revision: 6 },
    { key: 'slow', start_revision: 6 },
    { key: 'gone', start_revision: 6 },
    { key: 'z', range_end: 'a' },
  ]
  for (const create_request of requests) {
    const watch = etcd.stream('Watch')
    watch.call.write({ create_request })
    await until('the watcher ends', () => watch.responses.some(({ canceled }) => canceled))
  }
  const total = () => Object.values(failures).reduce((sum, count) => sum + count, 0)
  await until('all are reported', () => total() === requests.length)
  assert.equal(failures, {
    'Watch watch-expired': 2,
    'Watch watch-too-slow': 1,
    'Watch no-keyspace': 1,
    'Watch bad-request': 1,
  })
})

test('a front forgets the clients of ended tokens, and the feeds that no token is left for', () => {
  const tokens = tokensOf({ old: 2, current: 2, lone: 3 })
  const front = new FrontState({
    link: null,
    environment: REAL_ENVIRONMENT,
    tokens,
    members: () => [],
  })
  const grants = ['old', 'current', 'lone'].map(password =>
    grantOf(tokens, { connection: { hashed: null, owner: null }, authority: '', password }),
  )
  const held = () => grants.flatMap(grant => [front.clientOf(grant), front.feedOf(grant)])
  const before = held()
  for (const name of ['old', 'lone']) tokens.revoke(name)
  assert.equal(
    held().map((one, index) => one === before[index]),
    [false, true, true, true, false, false],
  )
})

test.run()
