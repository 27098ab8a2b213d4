// `Idempotency-Key` and outcomes through HTTP, over real state machines: tenants, changed batches, moves
// and upgrades. Keys that begin with `d` or `h` are in shard 0, `e` in 1, `f` in 2, `g` in 3.

import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createAuth, hashToken } from '../../../../server/http/gate/auth.ts'
import { unlabelled } from '../../../../server/shardkv/sessions/labelled-requests.ts'
import { DirectedShards } from '../../../support/core/directed-shards.ts'
import { KvNode } from '../../../support/http/kv-node.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'

const test = suite('idempotency keys')
runInVirtualTime(test)
const UUID = '6f1c2a9e-3b7d-4c58-9a10-2e4f8d7b6c01'
const tokens = [
  { name: 'all', role: 'writer', hash: hashToken('all') },
  { name: 'd', role: 'writer', hash: hashToken('d'), prefix: 'd/' },
  { name: 'h', role: 'writer', hash: hashToken('h'), prefix: 'h/' },
] as const

class Site {
  readonly node = new KvNode({ auth: createAuth({ tokens, peerTokens: () => [] }) })
  readonly world: DirectedShards
  /** The group that gets the requests. */
  gid = 1
  /** As leaders did below cluster version 3. */
  dropsLabels = false

  constructor() {
    const world = new DirectedShards(2)
    this.world = world
    this.move(1, 1, 1, 2)
    this.node.backend.submit = (request, done) => {
      const id = world.request(this.gid, this.dropsLabels ? unlabelled(request) : request)
      world.settle()
      done(world.replies.get(id)!)
    }
  }

  move(...owners: number[]) {
    this.world.configure(...owners)
    this.world.pass(500)
    this.gid = owners[0]!
  }

  /** The sum, or the status of an error. */
  async add(token: string, key: string, name: string) {
    const headers = { 'idempotency-key': name }
    const response = await this.node.request('POST', `/v1/add/${key}`, { token, headers })
    return response.ok ? response.text() : response.status
  }

  addAll(route: string, keys: string[], name: string, token = 'all') {
    return addAll(this.node, route, keys, { 'idempotency-key': name }, token)
  }

  async batch(keys: string[]) {
    const { results } = await this.addAll('batch', keys, UUID)
    return results.map(({ value, status }) => value ?? status)
  }
}

async function addAll(node: KvNode, route: string, keys: string[], more = {}, token?: string) {
  const headers = { 'content-type': 'application/json', 'shardglass-timeout-ms': '200', ...more }
  const body = JSON.stringify({ ops: keys.map(key => ({ op: 'add', key })) })
  return (await node.request('POST', `/v1/${route}`, { token, headers, body })).json()
}

test('tenants that choose the same client name do not disturb each other', async () => {
  const site = new Site()
  const round = async () => [
    await site.add('d', 'd/n', 'worker-1/500'),
    await site.add('h', 'h/n', 'worker-1/1'),
    await site.add('all', 'd/m', 'worker-1/1'),
    (await site.addAll('atomic', ['h/a', 'h/b'], 'worker-1/2', 'h')).outcome,
    (await site.addAll('batch', ['h/a', 'h/b'], 'worker-1/3', 'h')).results[1].value,
    await site.add('d', 'd/n', 'worker-1/1'),
  ]
  const expected = ['1', '1', '1', 'applied', '2', 410]
  assert.equal(await round(), expected)
  site.world.restart(1)
  assert.equal(await round(), expected)
  site.move(2, 1, 1, 2)
  assert.equal(await round(), expected)
  assert.is(site.world.read(2, 'h/a'), 'ok(2)')
})

test('retries across the upgrade run once, and version 2 keeps its shared names', async () => {
  const site = new Site()
  site.dropsLabels = true
  const round = async () => [
    await site.add('d', 'd/n', 'w/500'),
    await site.add('h', 'h/n', 'w/501'),
    await site.add('h', 'h/n', 'w/1'),
    await site.batch(['d', 'e']),
    (await site.addAll('atomic', ['f', 'g'], 'w/7')).outcome,
  ]
  const expected = ['1', '1', 410, ['1', '1'], 'applied']
  assert.equal(await round(), expected)
  site.dropsLabels = false
  assert.equal(await round(), expected)
  assert.equal([site.world.read(1, 'f'), site.world.read(2, 'g')], ['ok(1)', 'ok(1)'])
  assert.equal([await site.add('d', 'd/n', 'v/500'), await site.add('h', 'h/n', 'v/1')], ['2', '2'])
})

test('a changed batch under the same UUID is refused by every shard that saw the first', async () => {
  const site = new Site()
  assert.equal(await site.batch(['d', 'e']), ['1', '1'])
  assert.equal(await site.batch(['e']), [422])
  assert.equal(await site.batch(['e', 'd']), [422, 422])
  assert.equal(await site.batch(['d', 'e', 'e']), [422, 422, 422])
  assert.is(await site.add('all', 'e', UUID), 422)
  assert.is((await site.addAll('atomic', ['e', 'g'], UUID)).status, 422)
  assert.equal(await site.batch(['f', 'e']), ['1', 422], 'the shard of f cannot know')
  assert.equal(await site.batch(['d', 'e']), ['1', '1'])
})

test('not_applied says that it covers one attempt where there may have been others', async () => {
  const node = new KvNode()
  const headers = { 'idempotency-key': UUID, 'shardglass-direct': '1' }
  const said = ({ status, outcome, outcomeScope }) => [status, outcome, outcomeScope]
  const remove = async (headers: Record<string, string>) =>
    said(await (await node.request('DELETE', '/v1/kv/k', { headers })).json())
  assert.equal(await remove(headers), [404, 'not_applied', undefined])
  node.backend.script = () => ({ type: 'notLeader', leader: null })
  assert.equal(await remove(headers), [503, 'not_applied', 'attempt'])
  assert.equal(await remove({ 'shardglass-direct': '1' }), [503, 'not_applied', undefined])
  const { results } = await addAll(node, 'batch', ['a', 'b'], headers)
  assert.equal(said(results[1]), [503, 'not_applied', 'attempt'])
})

const COMING = { type: 'wrongGroup', config: 3, gid: 2, servers: ['http://b'], isComing: true }
for (const refusal of [COMING, { type: 'olderRules' }]) {
  test(`a lost attempt of a batch stays unknown after ${refusal.type}`, async () => {
    for (const keys of [['a'], ['a', 'b']]) {
      const node = new KvNode()
      const { backend } = node
      backend.script = ({ key }) => {
        if (backend.asked.length === 1) return { type: 'unknown' }
        return key === 'served' ? 'run' : refusal
      }
      const { results } = await addAll(node, 'batch', ['served', ...keys])
      assert.equal(
        results.map(({ outcome }) => outcome),
        ['applied', ...keys.map(() => 'unknown')],
      )
    }
  })
}

test.run()
