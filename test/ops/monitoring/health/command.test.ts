// `shardctl health` against HTTP servers that stand in for nodes.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { suite } from 'uvu'
import { locateArchive } from '../../../../ops/shardctl/observe/archive-location.ts'
import { healthOf } from '../../../../ops/shardctl/observe/health.ts'
import { openSession } from '../../../../ops/shardctl/session.ts'
import { targetsOf } from '../../../../server/runtime/discovery/targets-route.ts'

const test = suite('shardctl health')
let server = null
let base = ''
/** Path prefix → the gid that responds there. */
let running = {}
/** Path prefix of the archive that the nodes list. */
let listed = null

const metricsOf = gid =>
  ['paxos_is_voter', 'paxos_is_leader', `node_info{gid="${gid}"}`]
    .map(name => `shardglass_${name} 1\n`)
    .join('')

test.before(async () => {
  server = createServer(({ url, headers, socket }, response) => {
    const gid = running[url.split('/')[1]]
    if (gid === undefined) return socket.destroy()
    if (headers.authorization !== 'Bearer right') return response.writeHead(401).end()
    if (url === '/ui/changes') return response.end('{"findings":[]}')
    const config = () => ({ groups: { 1: [`${base}/kv`] }, addresses: {} })
    const services = () => (listed ? { archive: `${base}/${listed}`, dashboard: `${base}/ui` } : {})
    const sources = { shardmasters: () => [`${base}/sm`], config, services }
    const targets = targetsOf({ ...sources, leavers: () => ({}) })
    response.end(url.endsWith('/metrics') ? metricsOf(gid) : JSON.stringify(targets))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  base = `http://127.0.0.1:${server.address().port}`
})

test.before.each(() => {
  running = { sm: 0, kv: 1, archive: 0 }
  listed = null
})

test.after(() => server.close())

async function checked(flags = {}) {
  const defaults = { shardmasters: `${base}/sm`, archive: `${base}/archive`, token: 'right' }
  const session = openSession({ ...defaults, timeout: '10', ...flags })
  const { status, findings, notes } = await healthOf(session).finally(() => session.close())
  return [status, ...[...findings, ...notes].map(({ condition }) => condition)]
}

test('shardctl health finds the cluster from a shardmaster or any node, and says what it did not check', async () => {
  assert.deepEqual(await checked(), ['good'])
  assert.deepEqual(await checked({ shardmasters: '', endpoints: `${base}/kv` }), ['good'])
  assert.deepEqual(await checked({ archive: '' }), ['good', 'NoArchive'])
})

test('an archive that has moved is checked where the cluster lists it', async () => {
  running = { sm: 0, kv: 1, moved: 0 }
  listed = 'moved'
  assert.deepEqual(await checked(), ['good', 'NoDashboard'])
  running.ui = 0
  assert.deepEqual(await checked(), ['good'])
  assert.deepEqual(await checked({ archive: '' }), ['good'])
})

test('traces are read from the given archive, or else from the one that the cluster lists', async () => {
  const located = async (archive: string) => {
    const flags = { shardmasters: `${base}/sm`, archive, token: 'right', timeout: '10' }
    const session = openSession(flags)
    const isKnown = await locateArchive(session).finally(() => session.close())
    return isKnown && session.archiveUrl.slice(base.length)
  }
  assert.equal(await located(''), false)
  assert.equal(await located(`${base}/dead`), '/dead')
  listed = 'moved'
  assert.equal(await located(`${base}/archive`), '/archive')
  assert.equal(await located(`${base}/dead`), '/moved')
  assert.equal(await located(''), '/moved')
})

test('without shardmasters the groups are unknown, unless a node is given', async () => {
  running.sm = undefined
  assert.deepEqual(await checked(), ['critical', 'ShardglassQuorumLost', 'NoGroups'])
  assert.deepEqual(await checked({ endpoints: `${base}/kv` }), ['critical', 'ShardglassQuorumLost'])
})

test('a wrong token is no outage', async () => {
  assert.deepEqual(await checked({ token: 'wrong', archive: '' }), [
    'unknown',
    'MetricsDenied',
    'NoArchive',
  ])
  const viaNode = { token: 'wrong', archive: '', shardmasters: '', endpoints: `${base}/kv` }
  assert.equal((await checked(viaNode))[0], 'unknown')
})

test("another group's node at a replica's address does not count as that replica", async () => {
  running.kv = 2
  assert.deepEqual(await checked(), ['critical', 'ShardglassQuorumLost'])
})

test('it does not ask for endpoints that it has tried', async () => {
  running = {}
  const addresses = { shardmasters: `${base}/sm`, endpoints: `${base}/kv`, archive: '' }
  const session = openSession({ ...addresses, token: 'right', timeout: '10' })
  const { findings } = await healthOf(session).finally(() => session.close())
  assert.match(findings.at(-1).text, /the whole cluster may be down/)
})

test.run()
