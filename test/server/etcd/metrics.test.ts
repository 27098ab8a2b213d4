// A keyspace's /metrics: who may read them, what they count, and what Prometheus makes of them.

import { spawnSync } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { startFront } from '../../../server/etcd/front.ts'
import { FrontState } from '../../../server/etcd/front-state.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { decodeCalls } from '../../../server/shardkv/keyspaces/calls.ts'
import { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { hasPromtool, promtoolFailures } from '../../support/observe/promtool.ts'
import { until } from '../../support/until.ts'

const test = suite("a keyspace's metrics")
const IDS = { app: 2, other: 3 }
const PUT = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"'
const WATCH = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"'
const handled = (code: string, labels: string) =>
  `grpc_server_handled_total{grpc_code="${code}",${labels}}`
const closing = []

test.after.each(async () => {
  for (const close of closing.splice(0)) await close()
})

/** Each token's password is its name. Puts of the key `stuck` wait for `rig.stuck`. */
async function start() {
  const rig = { hasLeader: true, bytes: 100, stuck: null }
  const noLeader = new ShardglassError({ code: 'no-leader', detail: '', outcome: 'not_applied' })
  const resultOf = async ({ type, success }, id: number) => {
    if (type === 'changes') await new Promise(() => {})
    if (success?.[0].key === 'stuck') await new Promise(resolve => (rig.stuck = { resolve }))
    if (!rig.hasLeader) throw noLeader
    const sizes = { bytes: rig.bytes * id, quota: 1_000 * id, keys: id }
    if (type === 'status') return { type, revision: 9, compacted: 5, loading: null, ...sizes }
    const outcomes = [{ type: 'op', revision: 9, page: null, deleted: 0 }]
    return { type: 'done', revision: 9, outcome: { type: 'txn', isMet: true, outcomes } }
  }
  const link = ({ calls, id }) => Promise.all(decodeCalls(calls).map(call => resultOf(call, id)))
  const byHash = hash => {
    const name = Object.keys(IDS).find(one => hashToken(one) === hash)
    return name && { name, keyspaces: [{ name, id: IDS[name] }] }
  }
  const tokens = { byHash, onChange: () => () => {} }
  const address = { host: '127.0.0.1', port: 0 }
  const log = assert.unreachable
  const front = await startFront({ address, tls: null, link, tokens, members: () => [], log })
  const url = `http://127.0.0.1:${front.port}`
  const etcd = new GrpcClient(url)
  etcd.metadata.set('token', 'app')
  closing.push(() => etcd.close(), front.stop)
  const get = (authorization = '') => fetch(`${url}/metrics`, { headers: { authorization } })
  const scrape = async (token = 'app') => {
    const lines = (await (await get(`Bearer ${token}`)).text()).matchAll(/^([^#\s]\S*) (\S+)$/gm)
    return Object.fromEntries(lines.map(([, series, value]) => [series, Number(value)]))
  }
  return Object.assign(rig, { url, etcd, get, scrape })
}

test("only a keyspace's credentials read them, and basic auth opens nothing else", async () => {
  const { get, url } = await start()
  const basic = (text: string) => `Basic ${btoa(text)}`
  for (const given of ['app', 'Bearer app', basic('app:app')])
    assert.is((await get(given)).status, 200, given)
  for (const given of ['', 'Bearer wrong', basic('app:wrong'), basic('other:app'), 'Basic !'])
    assert.is((await get(given)).status, 401, given)
  const headers = { authorization: basic('app:app') }
  const put = await fetch(`${url}/v3/kv/put`, { method: 'POST', headers, body: '{"key":"YQ=="}' })
  assert.is(put.status, 401)
})

test('they count the calls, streams and watchers of their own keyspace alone', async () => {
  const rig = await start()
  const { etcd, scrape } = rig
  const untouched = await scrape('other')
  await etcd.put('a', 'value')
  await etcd.put('', 'value').catch(() => null)
  const watch = etcd.stream('Watch')
  for (const key of ['a', 'b']) await watch.ask({ create_request: { key } })
  const expected = {
    [`grpc_server_started_total{${PUT}}`]: 2,
    [handled('OK', PUT)]: 1,
    [handled('InvalidArgument', PUT)]: 1,
    [`grpc_server_handling_seconds_count{${PUT}}`]: 2,
    [`grpc_server_started_total{${WATCH}}`]: 1,
    etcd_debugging_mvcc_watch_stream_total: 1,
    etcd_debugging_mvcc_watcher_total: 2,
    etcd_debugging_mvcc_current_revision: 9,
    etcd_mvcc_db_total_size_in_bytes: 200,
    etcd_server_quota_backend_bytes: 2_000,
    etcd_server_has_leader: 1,
    etcd_network_client_grpc_received_bytes_total: 10 + 7 + 2 * 5,
  }
  const seen = await scrape()
  assert.equal(Object.fromEntries(Object.keys(expected).map(name => [name, seen[name]])), expected)
  assert.equal(await scrape('other'), untouched)
  watch.call.cancel()
  await until('the stream is counted', async () => (await scrape())[handled('Canceled', WATCH)])
  const after = await scrape()
  assert.is(
    after.etcd_debugging_mvcc_watch_stream_total + after.etcd_debugging_mvcc_watcher_total,
    0,
  )
})

test('a call that its client has given up counts as cancelled, and not as a failure', async () => {
  const rig = await start()
  const giveUp = new AbortController()
  const headers = { authorization: 'app' }
  const body = JSON.stringify({ key: btoa('stuck') })
  const { signal } = giveUp
  const put = fetch(`${rig.url}/v3/kv/put`, { method: 'POST', headers, body, signal })
  await until('the call has arrived', () => rig.stuck !== null)
  giveUp.abort()
  await put.catch(() => null)
  // The front reads the end of that connection before it has served a new one.
  for (const _ of [1, 2]) await rig.scrape()
  rig.hasLeader = false
  rig.stuck.resolve()
  await until('it is counted', async () => (await rig.scrape())[handled('Canceled', PUT)] === 1)
})

test('they are freed with the last token of their keyspace', () => {
  let ids = [2]
  let onChange = null
  const tokens = { keyspaceIds: () => ids, onChange: listener => (onChange = listener) }
  const front = new FrontState({ environment: REAL_ENVIRONMENT, tokens })
  const metrics = () => front.metricsOf({ keyspace: { id: 2 } })
  const first = metrics()
  onChange()
  assert.is(metrics(), first)
  ids = []
  onChange()
  assert.is.not(metrics(), first)
})

test("promtool reads them, and the conditions of etcd's alerts hold only in trouble", async () => {
  if (!hasPromtool) return console.log('\nSKIPPED: promtool (prometheus) is not installed')
  const rig = await start()
  const step = async () => {
    await rig.etcd.put('a', 'value').catch(() => null)
    return rig.scrape()
  }
  const scrapes = [await step(), await step()]
  const input = await (await rig.get('app')).text()
  const check = spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })
  assert.equal([check.status, check.stderr], [0, ''])
  rig.bytes = 990
  scrapes.push(await step())
  rig.hasLeader = false
  scrapes.push(await step())
  const names = Object.keys(scrapes[0])
  const series = Object.fromEntries(
    names.map(name => [name, scrapes.map(one => one[name] ?? 'stale').join(' ')]),
  )
  const rate = (labels: string) => `sum(rate(grpc_server_handled_total{${labels}}[2m]))`
  const size = 'etcd_mvcc_db_total_size_in_bytes'
  const quota = 'etcd_server_quota_backend_bytes'
  /** Each condition, with the first minute in which it holds. */
  const conditions = {
    [`last_over_time(${size}[5m]) / last_over_time(${quota}[5m]) > 0.95`]: 2,
    'etcd_server_has_leader == 0': 3,
    [`${rate('grpc_code="Unavailable"')} / ${rate('')} > 0.05`]: 3,
    [`etcd_mvcc_db_total_size_in_use_in_bytes / ${size} < 0.5`]: Number.POSITIVE_INFINITY,
  }
  const checks = Object.entries(conditions).flatMap(([condition, from]) =>
    [1, 2, 3].map(minute => ({
      expr: `count(${condition})`,
      eval_time: `${minute}m`,
      exp_samples: minute >= from ? [{ labels: '{}', value: 1 }] : [],
    })),
  )
  assert.is(promtoolFailures({ series, stepSeconds: 60, checks }), '')
})

test.run()
