// What one keyspace can take of a front, by default and with an operator's limits.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { gzipSync } from 'node:zlib'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Rights } from '../../../server/base/rights.ts'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { Outbox } from '../../../server/etcd/outbox.ts'
import { UNREAD_MS } from '../../../server/etcd/rpcs.ts'
import { checkRates } from '../../../server/etcd/shares/admission.ts'
import { PENDING_REQUESTS_MAX } from '../../../server/etcd/stream.ts'
import * as wire from '../../../server/etcd/wire/messages.ts'
import {
  decodeProtobuf,
  encodeGrpcMessage,
  encodeInSlices,
  encodeProtobuf,
  SLICE_ITEMS,
} from '../../../server/etcd/wire/protobuf.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { Meters } from '../../../server/http/gate/meters.ts'
import {
  closeAll,
  closing,
  done,
  entryOf,
  MIB,
  rangesOf,
  STATUS,
  start,
  tokensOf,
} from '../../support/etcd/scripted-front.ts'
import { until } from '../../support/until.ts'

const test = suite('tenants of a front')
test.after.each(closeAll)

const two = () => tokensOf({ app: 1, other: 2 })
const RANGE = { key: btoa('a'), range_end: btoa('z') }
/** The front reads the values for their order, and sends none. */
const BY_VALUE = { key: 'a', range_end: 'z', keys_only: true, sort_target: 4 }
const errorOf = call =>
  call.then(
    () => '',
    ({ details }) => details,
  )

/** Responds to all that is no range of several pages. A poll never ends. */
function plain({ type, success }) {
  if (type === 'changes') return new Promise(() => {})
  if (type === 'renew') return { type: 'lease', revision: 10, seconds: 5 }
  if (type === 'status') return STATUS
  return done(success[0].type === 'scan' ? { revision: 10, entries: [], next: null } : null)
}

/** Moves the front's clock on. */
function skip(ms: number): void {
  const { nowMs } = REAL_ENVIRONMENT
  closing.unshift(() => Object.assign(REAL_ENVIRONMENT, { nowMs }))
  REAL_ENVIRONMENT.nowMs = () => nowMs() + ms
}

/** Opens streams that the test writes and reads itself. */
function rawSession(url: string) {
  const session = connect(url).on('error', () => {})
  closing.unshift(() => session.destroy())
  const headers = { ':method': 'POST', 'content-type': 'application/grpc', token: 'app' }
  return (path: string, more = {}) =>
    session.request({ ...headers, ':path': `/etcdserverpb.${path}`, ...more }).on('error', () => {})
}

/** A keyspace with this many values of 1 MiB. `reads` counts the pages that have values. */
function snapshotsOf(mib: number, reads = { pages: 0 }) {
  return ({ type, start, hasValues }) => {
    if (type === 'status') return { ...STATUS, limits: {} }
    if (type === 'leases') return { type, revision: 1_000, leases: [], next: null }
    const revision = start.revision + 1
    const next = revision < mib ? { revision, sub: 0 } : null
    reads.pages += Number(hasValues)
    const entries = [entryOf(`k${revision}`, revision)]
    return { type, entries, sizes: [MIB.length], next, hop: null }
  }
}

test('a snapshot needs the right to read every key', async () => {
  const tokens = tokensOf({ app: 1, all: 1, writer: 1 })
  const rights = { app: ['read', 'a'], all: ['read', ''], writer: ['write', ''] }
  for (const [name, [access, prefix]] of Object.entries(rights))
    tokens.byHash(hashToken(name)).rights = Rights.of({ permissions: [{ access, prefix }] })
  const { post } = await start(snapshotsOf(1), tokens)
  for (const name of Object.keys(rights)) {
    const text = (await (await post('maintenance/snapshot', {}, name)).toArray()).join('')
    assert.is(text.includes('permission denied'), name !== 'all', name)
    assert.is(text.includes('"blob"'), name === 'all')
  }
})

test("snapshots read only as fast as their clients, and take only their keyspace's share", async () => {
  const reads = { pages: 0 }
  const { url, post } = await start(snapshotsOf(40, reads), two(), 64)
  const open = rawSession(url)
  const statuses = []
  for (let left = 4; left > 0; left--) {
    const stream = open('Maintenance/Snapshot').end(Buffer.alloc(5))
    statuses.push((await once(stream, 'response'))[0]['grpc-message'])
  }
  assert.equal(statuses, Array(4).fill(undefined))
  const refused = await (await post('maintenance/snapshot', {})).toArray()
  assert.match(refused.join(''), 'more than its share')
  const { pages } = reads
  const lines = (await (await post('maintenance/snapshot', {}, 'other')).toArray()).join('')
  assert.is(atob(JSON.parse(lines.trim().split('\n').at(-1)).result.blob).length, 32)
  assert.ok(reads.pages - 40 < 4 * 8, `${pages} pages, and then ${reads.pages}`)
})

test('the ranges of a transaction count together, until its response is sent', async () => {
  const { etcd } = await start(rangesOf(200), undefined, 560)
  const txn = (ranges: number) =>
    errorOf(etcd.call('Txn', { success: Array(ranges).fill({ request_range: BY_VALUE }) }))
  assert.match(await txn(3), 'read the range in pages')
  for (let round = 0; round < 2; round++) assert.is(await txn(2), '')
})

test('lists that do not fit together wait for each other, and all finish', async () => {
  const reads = { now: 0, most: 0 }
  const { etcd } = await start(
    ({ success: [{ cursor }] }) => {
      const at = Number(cursor?.key ?? 0)
      reads.now += at === 99 ? -99 : 1
      reads.most = Math.max(reads.most, reads.now)
      const next = at < 99 ? { key: String(at + 1), hop: null } : null
      return done({ revision: 10, entries: [entryOf('a')], count: 1, next })
    },
    undefined,
    200,
  )
  const lists = Array.from({ length: 10 }, () => etcd.call('Range', BY_VALUE))
  for (const { kvs } of await Promise.all(lists)) assert.is(kvs.length, 100)
  assert.ok(reads.most <= 200, `${reads.most} MiB at once`)
})

test("a response that its client does not read gives way to another keyspace's", async () => {
  let mib = 180
  const { post, connectAs, named, failures } = await start(call => rangesOf(mib)(call), two(), 300)
  const unread = (await post('kv/range', RANGE)).on('error', () => {})
  assert.is(unread.statusCode, 200)
  mib = 130
  assert.is((await connectAs('other').call('Range', BY_VALUE)).kvs.length, mib)
  await named('space1', 'memory')
  assert.equal(failures, { 'Response unread': 1 })
  await new Promise(resolve => unread.on('close', resolve).resume())
  assert.not(unread.complete)
})

test('a connection is written a little at a time, and a stuck stream holds up no other', () => {
  const connection = { unsentBytes: 0 }
  const open = () => {
    const writes = []
    const write = (pieces, done) => writes.push({ bytes: Buffer.concat(pieces), done })
    return { writes, outbox: new Outbox(connection, { writeBytesMax: 50_000 }, write) }
  }
  const stuck = open()
  const reading = open()
  const pieces = [randomBytes(3), randomBytes(120_000), randomBytes(9_000)]
  const ends = []
  for (const { outbox } of [stuck, reading]) {
    for (const piece of pieces) outbox.write([piece], () => ends.push(piece.length))
    outbox.afterWrites(() => ends.push('end'))
  }
  stuck.writes[0].done()
  for (const { done } of reading.writes) {
    assert.ok(connection.unsentBytes < 55_000)
    done()
  }
  assert.equal(Buffer.concat(reading.writes.map(({ bytes }) => bytes)), Buffer.concat(pieces))
  assert.equal(ends, [3, 3, 120_000, 'end', 9_000])
})

test('a line of the gateway is one chunk, however many writes it takes', async () => {
  const changes = [{ entry: entryOf('a', 11), previous: null }]
  const page = { type: 'changes', revision: 11, changes, next: { revision: 12, sub: 0 } }
  const script = call => (call.start?.revision === 11 ? page : plain(call))
  const { pipeline } = await start(script, undefined, 2)
  let text = ''
  pipeline('watch', [{ create_request: { key: btoa('a') } }]).on('data', more => (text += more))
  await until('the event', () => text.length > MIB.length && text.endsWith('}\n\r\n'))
  const [size, line] = text.split('\r\n').slice(-3)
  assert.is(Number.parseInt(size, 16), line.length)
  assert.is(JSON.parse(line).result.events[0].kv.value, MIB.toBase64())
})

test('a long response is the same in slices, and pauses after each', () => {
  const kvs = Array.from({ length: 2 * SLICE_ITEMS + 1 }, (_, at) => ({
    key: `k${at}`,
    version: at,
  }))
  const range = { response_range: { header: { revision: 3 }, kvs, more: true, count: 7 } }
  const responses = [{ response_put: {} }, { response_txn: { responses: [range] } }, range]
  const response = { header: { revision: 3 }, succeeded: true, responses }
  const slices = encodeInSlices(wire.TXN_RESPONSE, response)
  let pauses = 0
  let last = slices.next()
  for (; !last.done; last = slices.next()) pauses += 1
  const whole = Buffer.concat(encodeGrpcMessage(wire.TXN_RESPONSE, response))
  assert.ok(Buffer.concat(last.value).equals(whole))
  assert.is(pauses, 6)
  assert.is(
    decodeProtobuf(wire.TXN_RESPONSE, whole.subarray(5), wire.UNBOUNDED).responses.length,
    3,
  )
})

test('compressed requests expand only while there is room, and small calls pass them', async () => {
  const { promise: released, resolve: release } = Promise.withResolvers()
  const script = async call => {
    if (call.success[0].type === 'put') await released
    return plain(call)
  }
  const { url, etcd, reports } = await start(script, undefined, 64)
  const zipped = gzipSync(encodeProtobuf(wire.PUT_REQUEST, { key: 'a', value: MIB }))
  const message = Buffer.concat([Buffer.from([1, 0, 0, zipped.length >> 8, zipped.length]), zipped])
  const open = rawSession(url)
  const puts = Array.from({ length: 60 }, async () => {
    const put = open('KV/Put', { 'grpc-encoding': 'gzip' })
    const [headers] = await once(put.end(message).resume(), 'response')
    return headers['grpc-status'] ?? '0'
  })
  await until(
    'a small call passes',
    async () => (await etcd.call('Range', { key: 'a' })) && reports.length > 0,
  )
  release()
  assert.equal(await Promise.all(puts), Array(60).fill('0'))
})

test('half-sent messages of streams count, and end with their streams', async () => {
  const { url, connectAs, named } = await start(plain, two(), 16)
  const open = rawSession(url)
  const statuses = []
  for (let count = 0; count < 20; count++) {
    const watch = open('Watch/Watch').on('response', headers => statuses.push(headers))
    watch.write(Buffer.concat([Buffer.from('0000200000', 'hex'), MIB]))
  }
  await until('some are refused', () => statuses.length >= 5)
  assert.match(statuses[0]['grpc-message'], 'more than its share')
  assert.is(await errorOf(connectAs('other').put('a', MIB)), '')
  await named('space1', 'memory')
})

test('watchers that do not read are cut off once they hold up those that do', async () => {
  const { promise: written, resolve: write } = Promise.withResolvers()
  const script = async call => {
    if (call.type !== 'changes' || call.start.revision > 11) return plain(call)
    await written
    const changes = [{ entry: entryOf('a', 11), previous: null }]
    return { type: 'changes', revision: 11, changes, next: { revision: 12, sub: 0 } }
  }
  const { url, etcd, failures } = await start(script, undefined, 16)
  const open = rawSession(url)
  const create_request = { key: 'a' }
  for (let count = 0; count < 8; count++) {
    const watch = open('Watch/Watch')
    watch.write(Buffer.concat(encodeGrpcMessage(wire.WATCH_REQUEST, { create_request })))
    await once(watch, 'response')
  }
  const reading = etcd.stream('Watch')
  await reading.ask({ create_request })
  write()
  await until('the event', () => skip(UNREAD_MS) || reading.events().length === 1)
  await until('the report', () => failures['Watch unread'] >= 5)
})

test('a stream ends if 10,000 of its requests await their responses', async () => {
  const { url } = await start(() => new Promise(() => {}))
  const body = '{}'.repeat(PENDING_REQUESTS_MAX + 1)
  const headers = { authorization: 'app' }
  const response = await fetch(`${url}/v3/lease/keepalive`, { method: 'POST', headers, body })
  const { error } = await response.json()
  assert.equal([response.status, error.message], [429, 'etcdserver: too many requests'])
})

test('a keyspace gets half of the budget in watchers, and still makes calls', async () => {
  const { etcd, connectAs, named } = await start(plain, two(), 16)
  const stream = etcd.stream('Watch')
  const create = on => on.ask({ create_request: { key: 'a' } })
  const created = () => stream.responses.filter(({ canceled }) => !canceled).length
  while (stream.responses.length === created()) {
    const { length } = stream.responses
    for (let count = 0; count < 200; count++) stream.call.write({ create_request: { key: 'a' } })
    await until('the responses', () => stream.responses.length === length + 200)
  }
  assert.ok(created() > 2_000 && created() < 3_000, `${created()} watchers`)
  assert.match(stream.responses.at(-1).cancel_reason, 'too many requests')
  assert.not((await create(connectAs('other').stream('Watch'))).canceled)
  assert.is(await errorOf(etcd.put('a', '')), '')
  await named('space1', 'watchers')
  stream.call.cancel()
  await until('there is room', async () => !(await create(etcd.stream('Watch'))).canceled)
})

for (const [kind, name] of Object.entries({ token: 'app', keyspace: 'space1' })) {
  const limited = async (limits: object, script = plain) => {
    const tokens = two()
    const rig = await start(script, tokens)
    const limit = amounts => tokens.meters.replace({ entries: [{ kind, name, ...amounts }] })
    limit(limits)
    // The buckets then drain only when the test says so.
    const { nowMs } = REAL_ENVIRONMENT
    const now = nowMs()
    closing.unshift(() => Object.assign(REAL_ENVIRONMENT, { nowMs }))
    REAL_ENVIRONMENT.nowMs = () => now
    return { ...rig, limit }
  }
  const refusal = limit => `the ${kind} ${name} has reached its limit of ${limit}`

  test(`a ${kind}'s limit on calls names itself, and spares renewals and other tenants`, async () => {
    const { etcd, connectAs, post, failures } = await limited({ callsPerSecond: 3 })
    const put = () => errorOf(etcd.put('a', ''))
    assert.equal([await put(), await put(), await put()], ['', '', ''])
    assert.match(await put(), refusal('3 calls per second'))
    assert.is((await post('kv/range', RANGE)).statusCode, 429)
    assert.is((await etcd.stream('LeaseKeepAlive').ask({ ID: 1n })).TTL, 5)
    assert.is(await errorOf(connectAs('other').put('a', '')), '')
    skip(400)
    assert.equal([await put(), (await put()) === ''], ['', false])
    await until('the report', () => Object.keys(failures).some(one => one.endsWith('over-limit')))
  })

  test(`a ${kind}'s limit on bytes refuses calls, and holds events back`, async () => {
    const script = call => {
      const { revision = 0 } = call.start ?? {}
      if (call.type !== 'changes' || revision > 12) return plain(call)
      const changes = [{ entry: entryOf('a', revision), previous: null }]
      return { type: 'changes', revision, changes, next: { revision: revision + 1, sub: 0 } }
    }
    const { etcd, limit } = await limited({ bytesPerSecond: 2 ** 19 }, script)
    const watch = etcd.stream('Watch')
    await watch.ask({ create_request: { key: 'a' } })
    await until('an event', () => watch.events().length > 0)
    assert.match(await errorOf(etcd.put('a', '')), refusal('512 KiB per second'))
    assert.is(watch.events().length, 1)
    limit({})
    await until('the next event', () => watch.events().length === 2)
  })

  test(`a ${kind}'s limit on watchers counts those that it has, and lock waiters`, async () => {
    const { etcd, limit } = await limited({})
    const stream = etcd.stream('Watch')
    const create = () => stream.ask({ create_request: { key: 'a' } })
    await create()
    limit({ watchers: 2 })
    assert.not((await create()).canceled)
    assert.match((await create()).cancel_reason, refusal('2 watchers'))
    assert.match(await errorOf(etcd.call('Lock', { name: 'a', lease: 1n })), refusal('2 watchers'))
    await stream.ask({ cancel_request: { watch_id: 0n } })
    assert.not((await create()).canceled)
  })

  test(`a ${kind}'s limit on connections refuses further ones, until one closes`, async () => {
    const { etcd, connectAs } = await limited({ connections: 1 })
    const put = client => errorOf(client.put('a', ''))
    assert.is(await put(etcd), '')
    assert.match(await put(connectAs('app')), refusal('1 connections'))
    assert.equal([await put(etcd), await put(connectAs('other'))], ['', ''])
    etcd.close()
    await until('another is admitted', async () => (await put(connectAs('app'))) === '')
  })
}

test("a token that uses up its keyspace's calls leaves a few to the others, and repays them", () => {
  const meters = new Meters()
  meters.replace({ entries: [{ kind: 'keyspace', name: 'shop', callsPerSecond: 80 }] })
  const admitted = (token: string, nowMs: number) => {
    const own = [meters.of('token', token), meters.of('keyspace', 'shop')]
    for (let count = 0; ; count++)
      try {
        checkRates(own, nowMs)
      } catch {
        return count
      }
  }
  assert.equal(
    [admitted('flood', 0), admitted('holder', 0), admitted('flood', 1_000)],
    [80, 10, 70],
  )
  const crowd = Array.from({ length: 20 }, (_, at) => admitted(`token${at}`, 1_000))
  assert.is(
    crowd.reduce((sum, one) => sum + one),
    80,
    'one more second at most',
  )
})

test.run()
