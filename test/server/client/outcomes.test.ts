// A write that the Clerk calls `not_applied` never reaches a node, and a failure stays with its keys.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RetryReport, retriesIn } from '../../../server/client/calls/retry-report.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { until } from '../../support/until.ts'
import { refusal, type ScriptedNode, scriptedNode } from './scripted-node.ts'

const test = suite('outcomes of the Clerk')
const token = TOKENS.admin

/** With a Clerk that has no open connection. */
function withNode(work: (clerk: Clerk, node: KvNode) => Promise<void>) {
  const node = new KvNode()
  return withServer(node.app, async ({ port }) => {
    const clerk = new Clerk({ endpoints: [`http://127.0.0.1:${port}`], token, timeoutMs: 30_000 })
    await work(clerk, node).finally(() => clerk.close())
  })
}

async function withScript(answer: ScriptedNode['answer'], work: (clerk: Clerk) => Promise<void>) {
  const node = await scriptedNode(answer)
  const clerk = new Clerk({ endpoints: [node.url], token })
  await work(clerk).finally(() => Promise.all([clerk.close(), node.close()]))
}

const endOf = (call: Promise<unknown>) =>
  call.then(
    () => 'done',
    error => `${error.code} ${error.outcome}`,
  )

for (const others of [0, 1]) {
  test(`a write that times out while connecting is never sent, beside ${others} other calls`, () =>
    withNode(async (clerk, { backend }) => {
      const write = endOf(clerk.add('k', 1, { timeoutMs: 50 }))
      const reads = Array.from({ length: others }, () => clerk.get('other'))
      await nextTurn()
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60) // the program is busy
      assert.is(await write, 'timeout not_applied')
      await Promise.all(reads)
      assert.is(await clerk.get('k'), null)
      assert.is(backend.runs, 0)
    }))
}

test('a write that is aborted while connecting is never sent, and the rest of its batch runs once', () =>
  withNode(async (clerk, { backend }) => {
    const abort = new AbortController()
    const { signal } = abort
    const calls = [clerk.add('a'), clerk.add('k', 1, { signal }), clerk.add('b'), clerk.get('c')]
    await nextTurn()
    abort.abort()
    const ends = await Promise.all(calls.map(endOf))
    assert.equal(ends, ['done', 'aborted not_applied', 'done', 'done'])
    assert.equal([[...backend.data.keys()].sort(), backend.runs], [['a', 'b'], 2])
  }))

test('a stream of aborted writes does not starve a read, and each outcome is true', () =>
  withNode(async (clerk, { backend }) => {
    let isRead = false
    const read = clerk.get('k').finally(() => (isRead = true))
    const notApplied: string[] = []
    for (let turn = 0; !isRead; turn++) {
      const abort = new AbortController()
      const write = endOf(clerk.add(`k${turn}`, 1, { signal: abort.signal }))
      await nextTurn()
      abort.abort()
      if ((await write).endsWith('not_applied')) notApplied.push(`k${turn}`)
    }
    assert.is(await read, null)
    assert.ok(notApplied.length > 0)
    assert.not.ok(notApplied.some(key => backend.data.has(key)))
  }))

test('an applied write whose omitted value cannot be fetched is not called not_applied', () => {
  const results = [{ status: 200, version: 1, isValueOmitted: true }, { status: 204 }]
  const revoked = refusal(401, 'unauthorized', { outcome: 'not_applied' })
  return withScript(
    ({ target }) =>
      target === '/v1/batch' ? { status: 200, body: JSON.stringify({ results }) } : revoked,
    async clerk => {
      const ends = await Promise.all([clerk.putHash('a', 'x'), clerk.put('b', 'x')].map(endOf))
      assert.equal(ends, ['unauthorized unknown', 'done'])
    },
  )
})

for (const status of [202, 408, 499]) {
  test(`after a proxy's ${status} the outcome of a write is unknown`, () =>
    withScript(
      (_, count) => ({ status: count === 1 ? status : 403 }),
      async clerk => assert.match(await endOf(clerk.put('k', 'v')), / unknown$/),
    ))
}

for (const trouble of ['silence', { type: 'shardMoving', config: 3 }] as const) {
  test(`only unavailable keys fail among calls made together: ${JSON.stringify(trouble)}`, () =>
    withNode(async (clerk, { backend, peers }) => {
      // As at a group that waits for shards of a group that is down.
      const source = new KvNode().backend
      source.script = () => trouble
      peers.nodes.set('http://source', source)
      const coming = { config: 3, gid: 2, servers: ['http://source'], isComing: true }
      backend.script = ({ key }) => (key[0] === 'd' ? { type: 'wrongGroup', ...coming } : 'run')
      const keys = Array.from({ length: 200 }, (_, at) => `${at % 9 === 0 ? 'down' : 'up'}${at}`)
      const ends = new Map<string, string>()
      const calls = keys.map(async (key, at) => {
        ends.set(key, await endOf(at % 2 === 0 ? clerk.get(key) : clerk.add(key)))
      })
      const up = keys.filter(key => key.startsWith('up'))
      await until('available keys end', () => up.every(key => ends.has(key)))
      assert.equal(Object.fromEntries(ends), Object.fromEntries(up.map(key => [key, 'done'])))
      backend.script = () => 'run'
      await Promise.all(calls)
      assert.equal([[...new Set(ends.values())], backend.runs], [['done'], 100])
    }))
}

test('retries for an unavailable key share no request with new calls', async () => {
  const node = await scriptedNode(({ target }) =>
    target === '/v1/kv/down' ? refusal(503, 'shard-moving') : refusal(404, 'no-such-key'),
  )
  const clerk = new Clerk({ endpoints: [node.url], token, timeoutMs: 60_000 })
  const down = endOf(clerk.get('down'))
  await until('it is retried', () => node.got.length > 1)
  while (node.got.filter(({ target }) => target !== '/v1/kv/up').length < 8) await clerk.get('up')
  await Promise.all([clerk.close(), node.close(), down])
  assert.not.ok(node.got.some(({ target }) => target === '/v1/batch'))
})

test('a node learns how many operations repeat one that has been counted as failed', () => {
  const after = (...errors) => {
    const report = new RetryReport(0)
    for (const [code, status] of errors) report.add({ code, status })
    return report
  }
  const refused = after(['unreachable', null], ['no-leader', 503], ['wrong-group', 421])
  const uncounted = after(['unreachable', null], ['wrong-group', 421])
  const counted = headers => retriesIn({ header: name => headers[name] }, 4)
  assert.is(counted(uncounted.headers([uncounted, refused, null, refused])), 2)
  assert.is(counted(uncounted.headers()), 0)
  const marks = ['5; no-leader', '5; unreachable', 'nonsense', undefined]
  assert.equal(
    marks.map(mark => counted({ 'shardglass-retried': mark })),
    [4, 0, 0, 0],
  )
  assert.is(counted({ 'shardglass-retried': marks[0], 'shardglass-retried-count': '99' }), 4)
})

test.run()
