// The requests and responses of `POST /v1/atomic`.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode, TOKENS } from '../../../support/http/kv-node.ts'

const test = suite('transactions over HTTP')

type Said = { readonly status: number; readonly [member: string]: unknown }

async function send(
  node: KvNode,
  body: unknown,
  headers: Record<string, string> = {},
): Promise<Said> {
  const init = {
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  }
  const answer = await node.request('POST', '/v1/atomic', init)
  return { status: answer.status, ...((await answer.json()) as Record<string, unknown>) }
}

const textAt = async (node: KvNode, key: string) =>
  (await node.request('GET', `/v1/kv?key=${key}`)).text()

test('a transaction applies all its writes, or names the check that failed', async () => {
  const node = new KvNode()
  const ops = [
    { op: 'put', key: 'a', value: 'x', ttl: 60 },
    { op: 'add', key: 'n', amount: 5 },
  ]
  const first = await send(node, { checks: [{ key: 'free', version: 0 }], ops })
  assert.equal([first.status, first.outcome], [200, 'applied'])
  assert.equal([await textAt(node, 'a'), await textAt(node, 'n')], ['x', '5'])
  const wrong = await send(node, { checks: [{ key: 'a', version: 99 }], ops })
  assert.equal(
    [wrong.status, wrong.type, wrong.outcome, wrong.key, wrong.version],
    [412, 'urn:shardglass:condition-failed', 'not_applied', 'a', 1],
  )
  assert.is(await textAt(node, 'n'), '5')
  const own = await send(node, { ops: [{ op: 'delete', key: 'a', version: 1 }] })
  assert.is(own.status, 200)
})

test('a check and a change of one key are one condition', async () => {
  const node = new KvNode()
  const create = { checks: [{ key: 'a', version: 0 }], ops: [{ op: 'put', key: 'a', value: '1' }] }
  assert.is((await send(node, create)).status, 200)
  assert.is((await send(node, create)).status, 412)
})

test('an invalid transaction is refused with the reason', async () => {
  const node = new KvNode()
  const put = { op: 'put', key: 'a', value: '1' }
  const rows: readonly [object, RegExp][] = [
    [{ ops: [{ op: 'GET', key: 'a' }] }, /ops.0.op .* expected "get" or "put" or/],
    [{ ops: [{ ...put, value: 5 }] }, /ops.0.value .* expected string or object/],
    [{ ops: [{ ...put, value: {} }] }, /string in "base64"/],
    [{ ops: [{ ...put, value: { base64: '?' } }] }, /expected base64/],
    [{ ops: [{ ...put, ttl: 0 }] }, /expected more than 0/],
    [{ ops: [{ ...put, ifPresent: false }] }, /expected true/],
    [{ ops: [{ ...put, ttlMs: 5 }] }, /ops.0 has an unknown field "ttlMs"/],
    [{ check: [] }, /unknown field "check"/],
    [{ [`sg_${'x'.repeat(43)}`]: 1 }, /unknown field$/],
    [{ checks: Array(1_001).fill({ key: 'a', version: 0 }) }, /at most 1000 items/],
    [{}, /nothing to check/],
    [{ ops: [put, put] }, /a key appears twice in ops/],
    [{ ops: [{ ...put, version: 1 }], checks: [{ key: 'a', version: 2 }] }, /twice with a version/],
    [{ checks: [1, 2].map(version => ({ key: 'a', version })) }, /twice with a version/],
    [{ ops: [{ op: 'puthash', key: 'a', value: '' }] }, /op/],
    [{ ops: [{ ...put, key: '' }] }, /empty/],
    [{ checks: [{ key: 'a' }] }, /version/],
  ]
  for (const [body, reason] of rows) {
    const { status, detail } = await send(node, body)
    assert.is(status, 400, JSON.stringify(body))
    assert.match(String(detail), reason)
  }
  const many = Array.from({ length: 1_001 }, (_, index) => ({ key: `k${index}`, version: 0 }))
  assert.is((await send(node, { checks: many })).status, 400)
  assert.is(node.backend.seen.length, 0)
})

test('a token of a prefix changes and checks nothing beyond it', async () => {
  const node = new KvNode()
  const headers = { authorization: `Bearer ${TOKENS.prefixed}` }
  const body = (key: string) => ({ checks: [{ key, version: 0 }], ops: [] })
  assert.is((await send(node, body('other/x'), headers)).status, 403)
})

test('a transaction that timed out is retried if the node assigned its number', async () => {
  const node = new KvNode()
  const numbers = new Set<string>()
  const { submit } = node.backend
  node.backend.submit = (request, done) => {
    if (request.type !== 'atomic') return submit.call(node.backend, request, done)
    numbers.add(`${request.session.client}/${request.session.number}`)
    if (numbers.size < 3) return done({ type: 'givenUp', slot: 1 })
    submit.call(node.backend, request, done)
  }
  const body = { ops: [{ op: 'put', key: 'a', value: 'x' }] }
  assert.is((await send(node, body)).status, 200)
  assert.is(numbers.size, 3)
  numbers.clear()
  const own = await send(node, body, { 'idempotency-key': 'me/1' })
  assert.equal([own.status, own.type], [503, 'urn:shardglass:given-up'])
})

test('a reader may check keys, under no number of its choice, and change none', async () => {
  const node = new KvNode()
  const named = { 'idempotency-key': 'worker/1' }
  const reader = { ...named, authorization: `Bearer ${TOKENS.reader}` }
  const checks = [{ key: 'a', version: 0 }]
  const ops = [{ op: 'put', key: 'a', value: '1' }]
  const { submit } = node.backend
  const clients: string[] = []
  node.backend.submit = (request, done) => {
    if (request.type === 'atomic') clients.push(request.session.client)
    submit.call(node.backend, request, done)
  }
  assert.is((await send(node, { checks }, reader)).status, 200)
  assert.is((await send(node, { checks, ops }, reader)).status, 403)
  assert.is((await send(node, { checks, ops }, named)).status, 200)
  assert.equal(
    clients.map(client => client === 'worker'),
    [false, true],
  )
})

test('an add on text names its key, if it is the only add', async () => {
  const node = new KvNode()
  node.backend.submit = (_, done) => done({ type: 'notNumber', slot: 1 })
  const add = (keys: string) => send(node, { ops: [...keys].map(key => ({ op: 'add', key })) })
  const [one, two] = [await add('é'), await add('ab')]
  assert.equal([one.status, one.key, two.status, two.key], [409, 'é', 409, undefined])
  assert.match(String(two.detail), 'one of the adds')
})

test.run()
