// What an operator sees of etcd's clients: traces, clients, top, du, metrics and health.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { refusalText } from '../../../ops/cluster-state/client-text.ts'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { openFront } from '../../../ops/machine/dev/front.ts'
import { clientRefused } from '../../../ops/monitoring/alerts/findings/client-findings.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { ATTR, SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { OtlpReceiver } from '../../support/traces/otlp-receiver.ts'
import { until } from '../../support/until.ts'

const test = suite('etcd clients, as operators see them')
/** The front's tokens, by hash. */
const accepted = new Map()
const closing = []
let receiver: OtlpReceiver
let cluster: DevCluster
let url: string
let reader: string
let revoked: Promise<unknown>
const clients: Record<string, GrpcClient & { password: string }> = {}

async function ctl(line: string, token = cluster.access.token) {
  const shardmasters = cluster.access.shardmasters.join()
  const env = { SHARDGLASS_SHARDMASTERS: shardmasters, SHARDGLASS_TOKEN: token }
  const { out, err } = await runShardctl(['--json', ...line.split(' ')], env)
  assert.ok(out.length > 0, err)
  return JSON.parse(String(out))
}

function connect(password: string): GrpcClient {
  const etcd = new GrpcClient(url)
  etcd.metadata.set('token', password)
  closing.unshift(() => etcd.close())
  return etcd
}

/** A keyspace, and a client whose token has the same name. */
async function open(name: string, flags = '') {
  const { id } = await ctl(`keyspace create ${name}${flags}`)
  const { password } = await ctl(`keyspace credentials ${name}`)
  accepted.set(hashToken(password), { name, keyspaces: [{ name, id }] })
  clients[name] = Object.assign(connect(password), { password })
}

async function get(path: string, token = cluster.access.token): Promise<Response> {
  return fetch(cluster.access.url + path, { headers: { authorization: `Bearer ${token}` } })
}

async function metric(series: string): Promise<number> {
  const lines = (await (await get('/metrics')).text()).split('\n')
  return Number(lines.find(line => line.startsWith(`shardglass_${series} `))?.split(' ')[1] ?? 0)
}

async function client(name: string, holds) {
  let row = null
  await until(`the client ${name} is reported`, async () => {
    const { clients: rows } = await (await get('/v1/clients')).json()
    assert.not.ok(rows.some(one => one.name === 'peer'))
    row = rows.find(one => one.name === name)
    return row !== undefined && holds(row)
  })
  return row
}

async function span(holds) {
  await until('the span arrives', () => receiver.spans.some(holds))
  return receiver.spans.find(holds)
}

const parentOf = (index: number) => ({
  traceId: String(index + 1).padStart(32, 'a'),
  spanId: 'b'.repeat(16),
})
const headerOf = ({ traceId, spanId }) => `00-${traceId}-${spanId}-01`
const below = (parent, name: string) =>
  span(
    one =>
      one.traceId === parent.traceId && one.parentSpanId === parent.spanId && one.name === name,
  )

test.before(async () => {
  receiver = await OtlpReceiver.start()
  const flags = { traces: 'on', archive: receiver.url, traceSample: 0 }
  cluster = await DevCluster.start({ groups: 1 }, undefined, flags)
  const access = { ...cluster.access, ...cluster.credentials }
  const tokens = { byHash: hash => accepted.get(hash), onChange: () => () => {} }
  const front = await openFront(access, { port: 0, tokens, log: assert.unreachable })
  url = front.url
  closing.push(
    front.stop,
    () => cluster.stop(),
    () => receiver.goAway(),
  )
  // Each change of the tokens waits for its confirmation, so they run together.
  const [viewer] = await Promise.all([
    ctl('token create viewer --role reader'),
    open('full', ' --quota 1MiB'),
    ...['traced', 'shop', 'former', 'sized', 'watched'].map(name => open(name)),
  ])
  reader = viewer.token
  revoked = ctl('token revoke former')
})

test.after(async () => {
  for (const close of closing) await close()
})

test("each call of a shared batch leads from its caller's trace to its instance", async () => {
  const etcd = clients.traced
  await etcd.put('connected', '')
  // These are more than one header can name.
  const parents = Array.from({ length: 150 }, (_, index) => parentOf(index))
  const shared = etcd.metadata
  const calls = parents.flatMap(parent => {
    etcd.metadata = shared.clone()
    const untraced = etcd.call('DeleteRange', { key: 'other' })
    etcd.metadata = shared.clone()
    etcd.metadata.set('traceparent', headerOf(parent))
    return [untraced, etcd.put('key', 'value')]
  })
  await Promise.all(calls)
  const slots = new Set()
  for (const parent of parents) {
    const request = await below(parent, SPAN.request)
    const names = [ATTR.op, ATTR.keyspace, ATTR.token, ATTR.outcome]
    assert.equal(
      names.map(name => request.attributes[name]),
      ['etcd Put', 'traced', 'traced', 'ok'],
    )
    const { attributes } = await below(request, SPAN.write)
    assert.is(attributes[ATTR.decidedSlot], request.attributes[ATTR.decidedSlot])
    slots.add(attributes[ATTR.decidedSlot])
  }
  assert.ok(slots.size < parents.length, 'the calls have shared slots')
  const parent = parentOf(999)
  const headers = { authorization: etcd.password, traceparent: headerOf(parent) }
  await fetch(`${url}/v3/kv/range`, { method: 'POST', headers, body: '{"key":"a2V5"}' })
  assert.is((await below(parent, SPAN.request)).attributes[ATTR.op], 'etcd Range')
})

test('calls count for their token with their outcomes, and in the request metrics', async () => {
  const etcd = clients.shop
  const counted = () => metric('batch_operations_total{op="etcd",code="ok"}')
  const before = await counted()
  const success = [{ request_put: { key: 'a', value: Buffer.from('2') } }]
  const unmet = mod_revision => ({ compare: [{ key: 'a', target: 2, mod_revision }], success })
  await etcd.put('a', '1')
  await Promise.all([
    ...['a', 'absent'].map(key => etcd.call('Range', { key })),
    ...[0n, 99n].map(revision => etcd.call('Txn', unmet(revision))),
    etcd.call('LeaseRevoke', { ID: 5n }).catch(() => null),
  ])
  await etcd.call('Hash').catch(() => null)
  const row = await client('shop', ({ lastFailure }) => lastFailure !== null)
  const { requests, reads, misses, writes, conflicts, errors, otherFailures } = row
  const counts = [reads, misses, writes, conflicts, errors, otherFailures]
  assert.equal(
    counts.map(rate => Math.round((7 * rate) / requests)),
    [2, 1, 3, 1, 0, 1],
  )
  assert.equal([row.lastFailure.cause, row.lastFailure.op], ['unsupported', 'Hash'])
  assert.ok(row.bytesIn > 0 && row.bytesOut > 0 && row.latency.some(Boolean))
  assert.is((await counted()) - before, 3)
})

test('a revoked password is refused under its name, and a wrong one as unknown', async () => {
  const etcd = clients.former
  await revoked
  accepted.delete(hashToken(etcd.password))
  await etcd.put('a', '').catch(() => null)
  const login = { name: 'former', password: 'wrong' }
  await connect('')
    .call('Authenticate', login)
    .catch(() => null)
  const refusalOf = async (name: string) => {
    const { reason, op, address } = (await client(name, row => row.refused > 0)).lastRefusal
    return [reason, op, address]
  }
  assert.equal(await refusalOf('former'), ['revoked', 'Put', '127.0.0.1'])
  assert.equal(await refusalOf('(unknown)'), ['unknown', 'Authenticate', '127.0.0.1'])
})

test('a right password with a wrong user name is refused as that', async () => {
  const login = { name: 'shpo', password: clients.shop.password }
  await connect('')
    .call('Authenticate', login)
    .catch(() => null)
  const { lastRefusal } = await client('shop', row => row.refused > 0)
  assert.is(refusalText(lastRefusal, 0), 'its user name or password is wrong')
  const gauge = 'client_refusals_per_second{token="shop",reason="wrong-login"}'
  await until('the metric has it', async () => (await metric(gauge)) > 0)
  const series = { labels: { token: 'shop', reason: 'wrong-login' }, value: 1 }
  const { text, action } = clientRefused({ series, observation: { details: () => [], at: 0 } })
  assert.match(`${text} ${action}`, /user name or password is wrong.*password of shop/)
})

test('a full quota is a failed span, a cause of its client, a metric and a finding', async () => {
  const etcd = clients.full
  await etcd.put('large', Buffer.alloc(2 ** 20))
  assert.is((await etcd.put('more', Buffer.alloc(2 ** 20)).catch(error => error)).code, 8)
  const { attributes, status } = await span(one => one.attributes[ATTR.outcome] === 'noSpace')
  assert.equal([attributes[ATTR.op], attributes[ATTR.keyspace], status], ['etcd Put', 'full', 2])
  assert.is(await metric('keyspace_revision{keyspace="full"}'), 2)
  assert.ok((await metric('keyspace_bytes{keyspace="full"}')) > 2 ** 19)
  assert.is(await metric('keyspace_quota_bytes{keyspace="full"}'), 2 ** 20)
  const { findings } = await ctl('health')
  const { bytesIn, requests } = await client('full', row => row.requests > 0)
  assert.ok(bytesIn / requests > 0.9 * 2 ** 20, 'the bytes of a failed call count')
  await client('full', ({ lastFailure }) => lastFailure?.cause === 'quota-full')
  const { text, impact } = findings.find(one => one.condition === 'ShardglassKeyspaceFilling')
  assert.equal([text, impact], ['The keyspace full is full, and refuses puts.', 'failing'])
})

test('top and du show keyspaces, but only to an admin', async () => {
  const etcd = clients.sized
  await Promise.all(['pods/a', 'pods/b', 'nodes/a', 'lone'].map(key => etcd.put(key, '1234')))
  const hot = async (token?: string) =>
    (await ctl('top --limit 100', token)).hottest.filter(row => row.keyspace !== undefined)
  await until('the keys are sampled', async () => {
    for (const key of ['\xff\0', '\xc3\xa9', '\\xff'])
      await Promise.all(Array.from({ length: 20 }, () => etcd.call('Range', { key })))
    const keys = (await hot()).map(({ key }) => key)
    return ['\\xff\\x00', 'é', '\\x5cxff'].every(key => keys.includes(`sized:${key}`))
  })
  assert.equal(await hot(reader), [])
  assert.is((await ctl('du')).keyspaces.find(({ name }) => name === 'sized').keys, 4)
  assert.is((await ctl('du', reader)).keyspaces, undefined)
  const { folders, direct, total } = await ctl('du --keyspace sized')
  const rows = folders.map(({ prefix, keys, bytes }) => `${prefix} ${keys} ${bytes}`)
  assert.equal([rows, direct.keys, total.bytes], [['pods/ 2 20', 'nodes/ 1 11'], 1, 39])
  assert.is((await ctl('du --keyspace sized pods/')).direct.keys, 2)
  await Promise.all(['odd/\xfe/a', 'odd/\xff/ab'].map(key => etcd.put(key, '')))
  const odd = (await ctl('du --keyspace sized odd/')).folders.map(({ prefix }) => prefix)
  assert.equal(odd, ['odd/\\xff/', 'odd/\\xfe/'])
})

test("watchers and their lag are reported, and the front's poll is no load", async () => {
  const etcd = clients.watched
  const stream = etcd.stream('Watch')
  await stream.ask({ create_request: { key: 'a' } })
  await client('watched', ({ watches }) => watches === 1)
  assert.is(await metric('keyspace_watchers{keyspace="watched"}'), 1)
  assert.is(await metric('requests_waiting'), 1)
  stream.call.pause()
  const writer = connect(etcd.password)
  for (let count = 0; count < 64; count++) await writer.put('a', Buffer.alloc(2 ** 18))
  await client('watched', ({ watchLagSeconds }) => watchLagSeconds > 0)
  assert.ok((await metric('keyspace_watch_lag_seconds{keyspace="watched"}')) > 0)
  stream.call.cancel()
  await client('watched', ({ watches, watchLagSeconds }) => watches + watchLagSeconds === 0)
  assert.not.ok(receiver.spans.some(({ attributes }) => attributes[ATTR.op] === 'etcd Watch'))
})

test.run()
