import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Connections } from '../../server/client/connection/connections.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { changeLeader } from '../support/cluster/make-leader.ts'
import { settled } from '../support/cluster/settled.ts'
import { Writers } from '../support/cluster/writers.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('a cluster of three groups')
const connections = new Connections({ perNode: 4 })
const headers = { authorization: `Bearer ${TOKEN}` }
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3, 3, 3], joining: [1, 2] })
})

test.after(async () => {
  await connections.close()
  await cluster.stop()
})

async function send(
  url: string,
  method: 'GET' | 'PUT' | 'POST' | 'DELETE',
  path: string,
  body = '',
) {
  const request = method === 'GET' ? { method, path, headers } : { method, path, headers, body }
  const answer = await connections.exchange(url, request, { timeoutMs: 15_000 })
  if (answer.type === 'failed') throw answer.cause
  return { status: answer.status, body: answer.body.toString(), headers: answer.headers }
}

test('any node answers for any key, and all agree', async () => {
  const nodes = [...cluster.group(1), ...cluster.group(2)]
  for (const [index, { url }] of nodes.entries()) {
    const put = await send(url, 'PUT', `/v1/kv/any-${index}`, `value ${index}`)
    assert.is(put.status, 204, put.body)
  }
  for (const { url } of nodes) {
    for (const index of nodes.keys()) {
      assert.is((await send(url, 'GET', `/v1/kv/any-${index}`)).body, `value ${index}`)
    }
  }
})

test("puthash builds the course's hash chain, through any node", async () => {
  const urls = [...cluster.group(1), ...cluster.group(2)].map(({ url }) => url)
  assert.is((await send(urls[0]!, 'POST', '/v1/puthash/chain', 'hello')).body, '')
  assert.is((await send(urls[4]!, 'POST', '/v1/puthash/chain', 'x')).body, '1335831723')
  assert.is((await send(urls[2]!, 'DELETE', '/v1/kv/chain')).status, 204)
  assert.is((await send(urls[5]!, 'GET', '/v1/kv/chain')).status, 404)
})

test('a repeated request runs once, also at another node', async () => {
  const numbered = { ...headers, 'idempotency-key': 'somebody/1' }
  const request = {
    method: 'POST',
    path: '/v1/puthash/once',
    headers: numbered,
    body: 'a',
  } as const
  for (const { url } of cluster.group(2)) {
    const answer = await connections.exchange(url, request, { timeoutMs: 10_000 })
    assert.is(answer.type === 'answer' ? answer.body.toString() : answer.cause.message, '')
  }
})

test('a leader that is told to steps down at once, and writes go on', async () => {
  const writers = new Writers(cluster.clerk(), 4)
  for (const gid of [0, 1]) {
    await changeLeader(
      () => cluster.leader(gid),
      async ({ url }) => (await send(url, 'POST', '/v1/leader/step-down')).status === 200,
    )
  }
  const acknowledged = writers.acknowledged
  await until('writes go on', () => writers.acknowledged > acknowledged + 50)
  await writers.stop()
})

test('join, move and leave go on under writes, and every value is there after each', async () => {
  const clerk = cluster.clerk()
  const all: Writers[] = []
  const masters = cluster.shardmasters()
  const urls = cluster.group(3).map(({ url }) => url)
  const changes = [() => masters.join(3, urls), () => masters.move(0, 3), () => masters.leave(1)]
  for (const change of changes) {
    const writers = new Writers(clerk, 6)
    all.push(writers)
    await until('some writes', () => writers.acknowledged > 30)
    const config = await change()
    await settled(cluster, { config, gids: [1, 2, 3], leadersOnly: true })
    const before = writers.acknowledged
    await until('writes go on', () => writers.acknowledged > before + 30)
    await writers.stop()
    for (const earlier of all) assert.equal(await earlier.check(), [])
  }
  const left = (await cluster.status((await cluster.leader(1)).name))?.machine
  assert.is((left as { isSafeToStop?: boolean }).isSafeToStop, true)
})

test.run()
