import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import { ClusterReader } from '../../dashboard/model/cluster-reader.ts'
import { HostBatches } from '../../dashboard/model/host-batches.ts'
import { readClients } from '../../ops/cluster-state/clients.ts'
import { HOST_HEADER, HOST_READS_PATH } from '../../server/client/monitoring.ts'
import { Entries } from '../../server/http/entries.ts'
import { createAuth, hashToken } from '../../server/http/gate/auth.ts'
import { hostReadsRoute } from '../../server/http/host-reads.ts'
import { NodeRun } from '../../server/runtime/node-run.ts'
import { clientRoutes } from '../../server/telemetry/clients/client-routes.ts'
import { statusJson } from '../support/dashboard/node-views.ts'
import { AUTH_OPTIONS, KvNode, TOKENS } from '../support/http/kv-node.ts'

const test = suite('batched reads from a host')
const MONITOR = 'monitor-token-0123456789'
const tokens = [...AUTH_OPTIONS.tokens, { name: 'm', role: 'monitor', hash: hashToken(MONITOR) }]

/** Replicas a1 to a3 share a host, b1 and b2 another, and c1 is a lone node. */
async function fixture() {
  const hosts = { a: new Entries(), b: new Entries() }
  const [nodes, runs, failures] = [new Map(), new Map(), new Map()]
  const clock = { now: 0 }
  const open = new Set<string>()
  const sent: string[] = []
  const start = (name: string, moreRoutes = []): void => {
    const run = new NodeRun({})
    const entries = hosts[name[0]]
    const serve = (exchange, { router }) => router.serve(exchange, router.find(exchange))
    const node = new KvNode({
      status: () => ({ ...nodes.get(name).backend.status(), name }),
      auth: createAuth({ ...AUTH_OPTIONS, tokens }),
      moreRoutes: [
        ...moreRoutes,
        ...clientRoutes(),
        ...(entries ? [hostReadsRoute(entries, serve)] : []),
      ],
      statusHeaders: entries && [HOST_HEADER, `${name[0]}/${run.startId}`],
    })
    const entry = { ...node.app.entry, gid: name, startId: run.startId, router: node.app.router }
    nodes.set(name, node)
    entries?.add(entry)
    run.onAbort(() => entries?.remove(entry))
    runs.set(name, run)
    failures.delete(name)
    run.onAbort(() => failures.set(name, 'unreachable'))
  }
  const exchange = async (url: string, { method, path, headers, body }) => {
    sent.push(path === HOST_READS_PATH ? `${url}*` : url)
    if (failures.has(url)) return { type: 'failed', reason: failures.get(url) }
    open.add(url)
    const response = await nodes.get(url).request(method, path, { headers, body })
    const head = { status: response.status, headers: Object.fromEntries(response.headers) }
    return { type: 'answer', ...head, body: Buffer.from(await response.text()) }
  }
  const pool = { exchange, closeIdle: (url: string) => open.delete(url) }
  const batches = new HostBatches(pool, new Map(), () => clock.now)
  const read = (path: string, token: string = TOKENS.reader) => {
    const request = { method: 'GET', path, headers: { authorization: `Bearer ${token}` } }
    sent.length = 0
    return Promise.all([...nodes.keys()].map(url => batches.exchange(url, request, {})))
  }
  /** What each replica said, and where requests went. A star marks a batch. */
  const poll = async (): Promise<string[]> => {
    const said = (await read('/v1/status')).map(one => one.reason ?? JSON.parse(one.body).name)
    return [said.join(' '), sent.sort().join(' ')]
  }
  for (const name of ALL.split(' ')) start(name)
  assert.deepEqual(await poll(), [ALL, ALL])
  return { nodes, runs, failures, clock, open, sent, start, read, poll, batches }
}

const ALL = 'a1 a2 a3 b1 b2 c1'

test('a poll takes one request and one connection per host', async () => {
  const { poll, open, clock } = await fixture()
  assert.deepEqual(await poll(), [ALL, 'a1* b1* c1'])
  assert.deepEqual([...open].sort(), ['a1', 'b1', 'c1'])
  clock.now += 60_000
  assert.deepEqual(await poll(), [ALL, 'a2* b2* c1'])
  assert.deepEqual([...open].sort(), ['a2', 'b2', 'c1'])
})

for (const [name, entry] of [
  ['a2', 'a1'],
  ['a1', 'a2'],
]) {
  test(`replica ${name} is asked directly while it is down, and rejoins afterwards`, async () => {
    const { poll, runs, start } = await fixture()
    await runs.get(name).abort()
    assert.equal((await poll())[0], ALL.replace(name, 'unreachable'))
    start(name)
    assert.deepEqual(await poll(), [ALL, 'a1 a2 b1* c1'.replace(entry, `${entry}*`)])
    assert.deepEqual(await poll(), [ALL, 'a1* b1* c1'])
  })
}

test('a timeout is not waited for twice, and the next batch takes another port', async () => {
  const { poll, failures } = await fixture()
  failures.set('a1', 'timeout')
  assert.deepEqual(await poll(), ['timeout timeout timeout b1 b2 c1', 'a1* b1* c1'])
  assert.deepEqual(await poll(), ['timeout a2 a3 b1 b2 c1', 'a1 a2* b1* c1'])
})

test('a replica that fails during its read does not hold up the batch', async () => {
  const { poll, read, runs, start } = await fixture()
  const handle = (): null => {
    void runs.get('a2').abort()
    return null
  }
  await runs.get('a2').abort()
  start('a2', [{ method: 'GET', path: '/v1/links', role: 'monitor', doc: {}, handle }])
  await poll()
  const outcomes = (await read('/v1/links')).map(one => one.status ?? one.reason)
  assert.deepEqual(outcomes, [404, 'unreachable', 404, 404, 404, 404])
})

test('a probe in a batch needs the role reader, and returns no value', async () => {
  const { read, nodes, sent } = await fixture()
  await nodes.get('a2').request('PUT', '/v1/kv/k', { body: 'secret' })
  const [absent, present] = await read('/v1/kv?key=k')
  assert.match(`${absent.body}`, /no-such-key/)
  assert.deepEqual([present.status, `${present.body}`], [200, ''])
  for (const { status } of await read('/v1/kv?key=k', MONITOR)) assert.equal(status, 403)
  assert.equal(sent.length, 3)
  for (const { status } of await read('/v1/status', 'unknown')) assert.equal(status, 401)
})

test('a slow probe is left out of its batch, and repeated directly', async () => {
  const { read, nodes, sent } = await fixture()
  const { router } = nodes.get('a2').app
  const { serve } = router
  router.serve = () => Object.assign(router, { serve })
  const answers = await read('/v1/kv?key=k')
  for (const { status } of answers) assert.equal(status, 404)
  assert.deepEqual(sent.sort(), ['a1*', 'a2', 'b1*', 'c1'])
  assert.ok(answers[0].heldMs > 400)
})

test("the replicas' clients are read in a batch, or directly if the host refuses that", async () => {
  const { nodes, sent, batches } = await fixture()
  const read = async (): Promise<string> => {
    const call = { token: MONITOR, connections: batches, timeoutMs: 1_000 }
    sent.length = 0
    const list = await readClients(ALL.split(' '), { sort: 'requests', limit: 200 }, call)
    assert.deepEqual([list.nodes, list.missing], [6, []])
    return sent.sort().join(' ')
  }
  assert.equal(await read(), 'a1* b1* c1')
  // A host of an earlier release takes no such read in a batch.
  const node = nodes.get('b1')
  const request = node.request.bind(node)
  node.request = (method, ...rest) =>
    method === 'POST' ? new Response('{}', { status: 400 }) : request(method, ...rest)
  assert.equal(await read(), 'a1* b1 b1* b2 c1')
})

test('the dashboard asks the host for the clients of its replicas', async () => {
  const asked: string[] = []
  const servers = ['r1', 'r2'].map(run =>
    createServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray())
      if (`${request.url}${body}`.includes('/v1/clients')) asked.push(request.url)
      if (request.url !== '/v1/status') response.writeHead(404).end()
      else response.setHeader(HOST_HEADER, `host/${run}`).end(statusJson({}))
    }),
  )
  await Promise.all(servers.map(server => once(server.listen(0, '127.0.0.1'), 'listening')))
  const reader = new ClusterReader({
    shardmasters: servers.map(server => `http://127.0.0.1:${server.address().port}`),
    nodes: [],
    token: () => 'token',
    nowMs: () => Date.now(),
    onFault: assert.ifError,
  })
  await reader.refresh()
  await reader.clients('token')
  await reader.close()
  for (const server of servers) server.close().closeAllConnections()
  assert.equal(asked[0], HOST_READS_PATH)
})

test('a host refuses reads that could stream or wait', async () => {
  const { nodes, runs } = await fixture()
  const headers = { 'content-type': 'application/json' }
  for (const target of [HOST_READS_PATH, '/v1/watch', '/v1/kv?key=k&wait=10', 7]) {
    const body = JSON.stringify({ reads: { [runs.get('a2').startId]: target } })
    const response = await nodes.get('a1').request('POST', HOST_READS_PATH, { headers, body })
    assert.equal(response.status, 400, `${target}`)
  }
})

test.run()
