import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ShardglassError, ShardmasterClient } from '../../../server/client/clerk.ts'
import { ShardmasterDiscovery } from '../../../server/client/shardmaster/discovery.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { configOf, refusal, type ScriptedNode, scriptedNode } from './scripted-node.ts'

const test = suite('shardmaster client')
runInVirtualTime(test)
let open: { close(): Promise<void> }[] = []

test.after.each(async () => {
  await Promise.all(open.map(one => one.close()))
  open = []
})

async function node(answer: ScriptedNode['answer']): Promise<ScriptedNode> {
  const made = await scriptedNode(answer)
  open.push(made)
  return made
}

function clientOf(...nodes: readonly ScriptedNode[]): ShardmasterClient {
  const shardmasters = nodes.map(({ url }) => url)
  const client = new ShardmasterClient({ shardmasters, token: 't', attemptTimeoutMs: 200 })
  open.push(client)
  return client
}

test('a change goes to the next shardmaster under the same number', async () => {
  const first = await node(() => 'reset')
  const second = await node(() => configOf(2, [1, 2], {}))
  const client = clientOf(first, second)
  const config = await client.join(2, ['http://h:1'], { reason: 'growth', ifConfig: 1 })
  assert.is(config.num, 2)
  const [a, b] = [first.got[0]!, second.got[0]!]
  assert.is(a.headers['idempotency-key'], b.headers['idempotency-key'])
  assert.is(b.headers['if-match'], '"config-1"')
  assert.is(b.target, '/v1/config/join')
  assert.equal(JSON.parse(b.body), { gid: 2, servers: ['http://h:1'], reason: 'growth' })
  await client.leave(2)
  assert.is(first.got.length, 1, 'the one that answered is asked first')
})

test('a listed address that leads to another kind of node is passed over', async () => {
  const problem = detail => {
    return { status: 404, body: JSON.stringify({ type: 'urn:shardglass:not-found', detail }) }
  }
  const stranger = await node(() => problem('there is no such resource: this node serves keys'))
  const config = configOf(2, [1], {})
  const master = await node((_, count) => (count === 1 ? refusal(503, 'no-leader') : config))
  const client = clientOf(master)
  client.alsoTry([stranger.url])
  assert.is((await client.move(3, 1)).num, 2)
  assert.is(stranger.got.length, 1)
  master.answer = () => refusal(503, 'no-leader')
  stranger.answer = () => problem('there is no configuration 9')
  assert.is((await client.query(9).catch(error => error)).code, 'not-found')
})

test('a change whose answer was lost and that fails in the end is unknown', async () => {
  const master = await node((_, count) => (count === 1 ? 'reset' : refusal(503, 'no-leader')))
  try {
    await clientOf(master).move(3, 1, { timeoutMs: 300 })
    assert.unreachable()
  } catch (error) {
    assert.instance(error, ShardglassError)
    assert.is((error as ShardglassError).outcome, 'unknown')
  }
})

test('a refusal is final and keeps its reason', async () => {
  const master = await node(() => refusal(409, 'conflict', { outcome: 'not_applied' }))
  try {
    await clientOf(master).leave(1)
    assert.unreachable()
  } catch (error) {
    const { code, outcome, status } = error as ShardglassError
    assert.equal([code, outcome, status], ['conflict', 'not_applied', 409])
  }
  assert.is(master.got.length, 1)
})

test('the state of an upgrade is read without unknown fields, and finished', async () => {
  const state = { rules: 0, newest: 1, groups: [], isHeld: false, startsInMs: null }
  const body = JSON.stringify({ ...state, waitsFor: ['1/2'], without: [], later: true })
  const master = await node(() => ({ status: 200, body }))
  const client = clientOf(master)
  assert.equal(await client.upgrade(), { ...state, waitsFor: ['1/2'], without: [] })
  await client.finishUpgrade(['1/2'])
  const { target, body: sent } = master.got[1]!
  assert.equal([target, sent], ['/v1/upgrade/finish', '{"without":["1/2"]}'])
})

test('shardmasters that have moved are asked where they are now', async () => {
  const moved = await node(() => configOf(5, [0], {}))
  const told = { status: 200, body: '' }
  const old = await node(() => told)
  const config = JSON.parse(String((configOf(4, [0], {}) as { body?: string }).body))
  told.body = JSON.stringify({ ...config, addresses: { 0: [moved.url] } })
  const client = clientOf(old)
  assert.is((await client.query()).num, 4)
  await old.close()
  assert.is((await client.query()).num, 5)
})

test('an old configuration does not lead back to where they were', async () => {
  const plain = JSON.parse(String((configOf(5, [0], {}) as { body?: string }).body))
  const old = await node(() => 'reset')
  const now = await node(({ target }) => {
    const [num, url] = target === '/v1/config/2' ? [2, old.url] : [5, now.url]
    return { status: 200, body: JSON.stringify({ ...plain, num, addresses: { 0: [url] } }) }
  })
  const given = await node(() => now.answer({ target: '/v1/config' } as never, 0))
  const client = clientOf(given)
  await client.query()
  await given.close()
  await client.query(2)
  assert.is((await client.query()).num, 5)
  assert.is(old.got.length, 0)
})

test('if all shardmasters have moved unseen, the groups know them', async () => {
  const moved = await node(() => configOf(5, [0], {}))
  const other = await node(() => refusal(404, 'not-found'))
  const replica = await node(({ target }) => {
    assert.is(target, '/v1/members')
    return { status: 200, body: JSON.stringify({ groups: { 0: [moved.url], 1: [] } }) }
  })
  const gone = await node(() => 'reset')
  const client = clientOf(gone)
  assert.not(await client.findBy([other.url]))
  assert.ok(await client.findBy([other.url, replica.url]))
  assert.is((await client.query()).num, 5)
})

for (const call of ['query', 'members'] as const) {
  test(`when all shardmasters are gone, a client asks the nodes that it knows by ${call}`, async () => {
    const moved = await node(() => configOf(6, [0], {}))
    const body = JSON.stringify({ groups: { 0: [moved.url] } })
    const replica = await node(() => ({ status: 200, body }))
    const gone = await node(() => configOf(5, [1], { 1: [replica.url] }))
    const client = clientOf(gone)
    await client[call]()
    assert.is(replica.got.length, 0)
    gone.answer = () => 'reset'
    assert.is((await client.query(-1, { timeoutMs: 8_000 })).num, 6)
  })
}

test('nodes are asked for shardmasters after a round of misses or a silence, then ever more rarely', () => {
  const places = new ShardmasterDiscovery(['http://m'])
  const misses = Array.from({ length: 30 }, (_, index) => index + 1)
  assert.equal(
    misses.filter(() => places.onMissed(places.current, false)),
    [3, 6, 12, 20, 28],
  )
  places.onAnswered()
  assert.ok(places.onMissed(places.current, true))
})

test('a miss long after an earlier, resolved miss asks no nodes', async () => {
  const master = await node((_, count) =>
    count % 2 === 1 ? refusal(503, 'overloaded') : configOf(5, [0], {}),
  )
  const client = clientOf(master)
  let searches = 0
  client.findBy = async () => {
    searches += 1
    return false
  }
  await client.query()
  const { now } = performance
  performance.now = () => now.call(performance) + 5_000
  await client.query().finally(() => Object.assign(performance, { now }))
  assert.equal([master.got.length, searches], [4, 0])
})

test('queries name their configuration, plans change nothing', async () => {
  const master = await node(request =>
    request.method === 'POST'
      ? { status: 200, body: JSON.stringify({ base: 4, moves: [], warnings: ['w'] }) }
      : configOf(4, [0], {}),
  )
  const client = clientOf(master)
  await client.query()
  await client.query(3)
  const plan = await client.plan({ op: 'leave', gid: 2 })
  assert.equal(plan.warnings, ['w'])
  const targets = ['/v1/config', '/v1/config/3', '/v1/config/leave?dryRun=true']
  assert.equal(
    master.got.map(({ target }) => target),
    targets,
  )
  assert.is(master.got[2]!.headers['idempotency-key'], undefined)
})

test('history is read as a list', async () => {
  const configs = [2, 1].map(num => JSON.parse(bodyOf(num)))
  const master = await node(() => ({ status: 200, body: JSON.stringify({ configs }) }))
  const found = await clientOf(master).history(2)
  assert.equal(
    found.map(({ num }) => num),
    [2, 1],
  )
})

test('an answer that is not a configuration is not mistaken for one', async () => {
  const master = await node(() => ({ status: 200, body: '{"num":"1"}' }))
  try {
    await clientOf(master).query()
    assert.unreachable()
  } catch (error) {
    assert.is((error as ShardglassError).code, 'bad-answer')
  }
})

test('a watch goes on without gap or repeat when its stream breaks', async () => {
  const event = (num: number) => `id: ${num}\ndata: ${bodyOf(num)}\n\n`
  const headers = { 'content-type': 'text/event-stream' }
  const streams = new Map([
    ['/v1/config/watch?after=0', `: hello\n\n${event(1)}${event(2)}`],
    ['/v1/config/watch?after=2', `${event(2)}${event(3)}${event(5)}`],
    ['/v1/config/watch?after=3', `${event(4)}${event(5)}`],
  ])
  const master = await node(({ target }) => ({
    status: 200,
    headers,
    body: streams.get(target) ?? '',
  }))
  const dead = await node(() => 'reset')
  const controller = new AbortController()
  const seen: number[] = []
  for await (const { num } of clientOf(dead, master).watch(0, controller.signal)) {
    seen.push(num)
    if (num === 5) controller.abort()
  }
  assert.equal(seen, [1, 2, 3, 4, 5])
})

test('a watch ends with its client', async () => {
  const client = clientOf(await node(() => 'silence'))
  const seen = client.watch(0, new AbortController().signal).next()
  await client.close()
  const late = new Promise(resolve => setTimeout(resolve, 5_000, 'it goes on').unref())
  assert.equal(await Promise.race([seen, late]), { value: undefined, done: true })
})

function bodyOf(num: number): string {
  const said = configOf(num, [0], {})
  return typeof said === 'object' ? (said.body ?? '') : ''
}

test.run()
