import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { groupsOf } from '../../dashboard/model/groups.ts'
import { Prober } from '../../dashboard/recorder/prober.ts'
import { probeKeyIn, shardOfKey } from '../../ops/cluster-state/key-shards.ts'
import { createAuth, dashboardToken } from '../../server/http/gate/auth.ts'
import { simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { KvNode, TOKENS } from '../support/http/kv-node.ts'

const test = suite("the prober and the dashboard's token")
const TOKEN = dashboardToken(TOKENS.peer)

function fixture() {
  const { config, statuses } = simulated(16, 2)
  const nodes = [...statuses].map(([url, status]) => ({ url, name: url, status, error: null }))
  const view = { config, configError: null, recent: [], nodes }
  const node = new KvNode()
  const dead = new Set()
  let now = 0
  const exchange = async (url, { method, path, headers }) => {
    if (dead.has(url)) return { type: 'failed', reason: 'unreachable' }
    const response = await node.request(method, path, { headers })
    return { type: 'answer', status: response.status, body: Buffer.from(await response.text()) }
  }
  const prober = new Prober({ exchange }, () => now)
  const round = async (token = TOKEN) => {
    now += 5_000
    await prober.probe(view, groupsOf(view), token)
    return Object.fromEntries([...prober.results].map(([gid, probe]) => [gid, probe.failingSince]))
  }
  return { node, view, dead, prober, round }
}

test('a dead group fails its probes, and a dead replica does not', async () => {
  const { dead, view, prober, round } = fixture()
  dead.add(urlsOf(1)[0])
  assert.equal(await round(), { 0: null, 1: null, 2: null })
  for (const url of urlsOf(1)) dead.add(url)
  await round()
  view.configError = 'none responds'
  assert.equal(await round(), { 0: 15_000, 1: 10_000, 2: null })
  dead.clear()
  assert.is((await round())[1], null)
  assert.equal(prober.results.get(1).counts, { ok: 2, failed: 2 })
})

test('probes are not client traffic, and a rejected token is no outage', async () => {
  const { node, round } = fixture()
  await round()
  const { traffic } = node.app.shared
  assert.equal([...traffic.responseCounts()], [{ op: 'other', code: 'no-such-key', count: 2 }])
  assert.equal([traffic.reads, traffic.writes, traffic.shardOps.size], [0, 0, 0])
  assert.equal(await round('unknown'), { 0: null })
})

test('a token that may not read is tried again after ten minutes, and another at once', async () => {
  const { node, round } = fixture()
  const requests = () =>
    [...node.app.shared.traffic.responseCounts()].reduce((sum, { count }) => sum + count, 0)
  assert.equal(await round(TOKENS.prefixed), { 0: null })
  const refused = requests()
  for (let seconds = 5; seconds < 600; seconds += 5) await round(TOKENS.prefixed)
  assert.is(requests(), refused)
  await round(TOKENS.prefixed)
  assert.ok(requests() > refused)
  assert.equal(await round(), { 0: null, 1: null, 2: null })
})

test('a probe key is found for one shard of 10,000, and by first byte', () => {
  const { config } = simulated(10_000, 1)
  assert.is(shardOfKey(probeKeyIn(new Set([9_999]), config), config), 9_999)
  const byByte = { ...config, partitioner: 'first-byte' }
  assert.is(shardOfKey(probeKeyIn(new Set([7]), byByte), byByte), 7)
  assert.is(probeKeyIn(new Set([300]), byByte), null)
})

test("the dashboard's token only reads, and ends with its peer token", async () => {
  const response = await new KvNode().request('PUT', '/v1/kv/a', { token: TOKEN, body: 'x' })
  assert.is(response.status, 403)
  let peers = ['new', TOKENS.peer]
  const auth = createAuth({ tokens: [], peerTokens: () => peers })
  const caller = { authorization: `Bearer ${TOKEN}`, remoteAddress: '', connection: {} }
  assert.is(auth.authenticate(caller).role, 'reader')
  assert.not.ok(auth.isPeer(caller))
  peers = ['new']
  assert.is(auth.authenticate(caller).code, 'unauthorized')
})

test.run()
