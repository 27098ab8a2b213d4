// An invalid argument to the client library fails only its own call, and at once.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  ArgumentError,
  Clerk,
  ShardglassError,
  ShardmasterClient,
} from '../../../server/client/clerk.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import * as fc from '../../support/property.ts'
import { configOf, scriptedNode } from './scripted-node.ts'

const test = suite('arguments')

/** What JavaScript and parsed JSON can hold; never right by chance where it is used below. */
const anything = fc.oneof(
  fc.anything({ withBigInt: true, withDate: true, withMap: true, withSet: true }),
  fc.constantFrom(Symbol('s'), () => 'x', Promise.resolve('x'), new URL('http://127.0.0.1:1')),
)
const isRecord = (value: unknown) => Object.prototype.toString.call(value) === '[object Object]'
const noText = anything.filter(value => typeof value !== 'string')
const noCount = anything.filter(value => !Number.isSafeInteger(value) || Number(value) < 0)
const noWhole = anything.filter(value => !Number.isSafeInteger(value))
const noOptions = anything.filter(value => value !== undefined && !isRecord(value))
const noMs = anything.filter(value => value !== undefined && typeof value !== 'number')
const noSignal = anything.filter(value => value !== undefined)

const wrongKey = fc.oneof(noText, fc.constantFrom('', 'x'.repeat(1025), 'caf\udc00'))
const wrongValue = fc.oneof(noText, fc.constantFrom('\ud800', Buffer.alloc(1024 * 1024 + 1)))
const wrongCall = fc.oneof(
  noOptions,
  fc.record({ timeoutMs: noMs }),
  fc.record({ timeoutMs: fc.constantFrom(Number.NaN, '100', 100n) }),
  fc.record({ signal: noSignal }),
  fc.constantFrom({ timeout: 5 }, { signal: new AbortController() }, { timeoutMS: 5 }),
)
const wrongCondition = fc.oneof(
  anything.filter(value => value !== undefined),
  fc.record({ ifVersion: noCount }),
  fc.constantFrom({ ifAbsent: false }, { ifAbsent: true, ifVersion: 2 }, { ifVersion: '9' }, {}),
)
const wrongWrite = fc.oneof(
  wrongCall,
  fc.record({ condition: wrongCondition }),
  fc.constantFrom({ ifVersion: 9 }, { ifAbsent: true }, { consistency: 'stale' }),
)
const wrongRead = fc.oneof(
  wrongCall,
  fc.constantFrom({ consistency: 'eventual' }, { consistency: 1 }, { condition: undefined, a: 1 }),
)

type Wrong = { readonly method: string; readonly given: readonly unknown[] }

function calls(
  method: string,
  ...given: readonly (unknown | fc.Arbitrary<unknown>)[]
): fc.Arbitrary<Wrong> {
  const drawn = given.map(one => (one instanceof fc.Arbitrary ? one : fc.constant(one)))
  return fc.tuple(...drawn).map(values => ({ method, given: values }))
}

const WRONG_CLERK_CALLS = fc.oneof(
  calls('get', wrongKey),
  calls('get', 'k', wrongRead),
  calls('put', wrongKey, 'v'),
  calls('put', 'k', wrongValue),
  calls('put', 'k', 'v', wrongWrite),
  calls('putHash', 'k', wrongValue),
  calls('putHash', 'k', 'v', wrongWrite),
  calls('delete', wrongKey),
  calls('delete', 'k', wrongWrite),
  calls('cas', 'k', wrongValue, 1),
  calls(
    'cas',
    'k',
    'v',
    noCount.filter(value => value !== null),
  ),
  calls('cas', 'k', 'v', 1, wrongCall),
  calls('config', wrongCall),
  calls(
    'batch',
    anything.filter(value => !Array.isArray(value)),
  ),
  calls('batch', [], wrongCall),
)

const WRONG_SHARDMASTER_CALLS = fc.oneof(
  calls('join', noWhole, ['http://127.0.0.1:1']),
  calls('join', 2, fc.oneof(noText, fc.constant([1]), fc.constant(['\ud800']))),
  calls('leave', noWhole),
  calls(
    'leave',
    2,
    fc.oneof(wrongCall, fc.record({ reason: noText.filter(v => v !== undefined) })),
  ),
  calls('move', 2, noWhole),
  calls('change', fc.oneof(anything, fc.constant({ op: 'leave', gid: 2, servers: [] }))),
  calls('plan', { op: 'leave' }),
  calls(
    'query',
    noWhole.filter(value => value !== undefined),
  ),
  calls('history', fc.constantFrom('5', 1.5, null)),
)

/** What became of a call before anything could be sent and answered. */
async function failureAtOnce(client: object, { method, given }: Wrong): Promise<unknown> {
  const run: unknown = Reflect.get(client, method)
  assert.type(run, 'function')
  const call: unknown = Reflect.apply(run as () => unknown, client, given)
  assert.instance(call, Promise, 'it is thrown by the promise, never before')
  const late = new Promise(resolve => setImmediate(() => resolve('not at once')))
  return Promise.race([
    (call as Promise<unknown>).then(
      () => 'no failure',
      error => error,
    ),
    late,
  ])
}

function assertRefused(failure: unknown): void {
  const isOurs = failure instanceof TypeError || failure instanceof ShardglassError
  assert.ok(isOurs, `not refused: ${String(failure)}`)
  assert.is(Reflect.get(Object(failure), 'outcome'), 'not_applied')
}

test('200 wrong calls fail one by one, at once, and 1,000 right ones work on the same Clerk', async () => {
  const kv = new KvNode()
  await withServer(kv.app, async server => {
    const url = `http://127.0.0.1:${server.port}`
    const master = await scriptedNode(() => configOf(1, [1, 1], { 1: [url] }))
    const clerk = new Clerk({ shardmasters: [master.url], token: TOKENS.admin })
    await clerk.put('first', 'v')
    const before = kv.backend.seen.length
    const property = fc.asyncProperty(WRONG_CLERK_CALLS, async wrong => {
      assertRefused(await failureAtOnce(clerk, wrong))
    })
    await fc.assert(property, { numRuns: 200 })
    assert.is(kv.backend.seen.length, before, 'nothing of them was sent')
    const keys = Array.from({ length: 500 }, (_, index) => `key-${index}`)
    await Promise.all(keys.map(key => clerk.put(key, key)))
    const found = await Promise.all(keys.map(key => clerk.get(key)))
    assert.equal(
      found.map(entry => entry?.value.toString()),
      keys,
    )
    await Promise.all([clerk.close(), master.close()])
  })
})

test('200 wrong calls of the shardmaster client are refused alike', async () => {
  const master = await scriptedNode(() => configOf(1, [1, 1], {}))
  const client = new ShardmasterClient({ shardmasters: [master.url], token: 't' })
  const property = fc.asyncProperty(WRONG_SHARDMASTER_CALLS, async wrong => {
    assertRefused(await failureAtOnce(client, wrong))
  })
  await fc.assert(property, { numRuns: 200 })
  assert.is(master.got.length, 0)
  assert.is((await client.query()).num, 1)
  await Promise.all([client.close(), master.close()])
})

test('a client with invalid options is not created', async () => {
  const right = { shardmasters: ['http://127.0.0.1:1'], token: 't' }
  const wrong = fc.oneof(
    noOptions,
    fc.record({ shardmasters: fc.oneof(noText, fc.constant('http://127.0.0.1:1')) }),
    fc.constantFrom({ shardmasters: [] }, { shardmasters: ['127.0.0.1:4101'] }),
    fc.constantFrom({ shardmasters: ['ftp://127.0.0.1'] }, { shardmasters: [null] }),
    fc.record({ token: noText.filter(value => typeof value !== 'function') }),
    fc.constantFrom({ token: () => '' }, { token: async () => 't' }, { ca: () => 'ca.crt' }),
    fc.constantFrom({ token: '' }, { token: 'a\nb' }, { token: 'a\r\nx: 1' }, { token: '\u20ac' }),
    fc.record({ timeoutMs: noMs }),
    fc.constantFrom({ attemptTimeoutMs: 0 }, { attemptTimeoutMs: Number.NaN }, { timeout: 1 }),
    fc.constantFrom({ traceParent: 1 }, { traceParent: '00\n' }),
  )
  const property = fc.property(wrong, given => {
    const options = isRecord(given) ? { ...right, ...Object(given) } : given
    for (const make of [Clerk, ShardmasterClient]) {
      assert.throws(
        () => Reflect.construct(make, [options]),
        (error: unknown) => error instanceof ArgumentError && error.outcome === 'not_applied',
      )
    }
  })
  await fc.assert(property, { numRuns: 200 })
})

test('a wrong operation of a batch fails alone', async () => {
  const kv = new KvNode()
  await withServer(kv.app, async server => {
    const clerk = new Clerk({ endpoints: [`http://127.0.0.1:${server.port}`], token: TOKENS.admin })
    const given: unknown[] = [
      { op: 'put', key: 'a', value: 'v' },
      { op: 'put', key: 'b', value: 5 },
      { op: 'put', key: 'c', value: 'v', ifVersion: 9 },
      { op: 'drop', key: 'd' },
      null,
      { op: 'get', key: 'a' },
    ]
    const results = await clerk.batch(JSON.parse(JSON.stringify(given)))
    assert.equal(
      results.map(result => (result.type === 'failed' ? result.error.outcome : result.type)),
      ['written', 'not_applied', 'not_applied', 'not_applied', 'not_applied', results[5]?.type],
    )
    assert.equal([...kv.backend.data.keys()], ['a'])
    await clerk.close()
  })
})

test('a token read with its line end is the token', async () => {
  const kv = new KvNode()
  await withServer(kv.app, async server => {
    const clerk = new Clerk({
      endpoints: [`http://127.0.0.1:${server.port}`],
      token: `${TOKENS.admin}\r\n`,
    })
    assert.equal(await clerk.put('a', 'v'), { version: 1 })
    await clerk.close()
  })
})

test('a buffer may be used again as soon as a call was made', async () => {
  const kv = new KvNode()
  await withServer(kv.app, async server => {
    const clerk = new Clerk({ endpoints: [`http://127.0.0.1:${server.port}`], token: TOKENS.admin })
    const line = Buffer.alloc(4)
    const calls = Array.from({ length: 50 }, (_, index) => {
      line.writeUInt32LE(index)
      return clerk.put(`k${index}`, line)
    })
    await Promise.all(calls)
    for (let index = 0; index < 50; index++) {
      assert.is((await clerk.get(`k${index}`))?.value.readUInt32LE(), index)
    }
    await clerk.close()
  })
})

test('version 0 is that of an absent key, for every write', async () => {
  const kv = new KvNode()
  await withServer(kv.app, async server => {
    const clerk = new Clerk({ endpoints: [`http://127.0.0.1:${server.port}`], token: TOKENS.admin })
    const { version } = await clerk.put('a', 'v')
    assert.is(await clerk.delete('a', { condition: { ifVersion: version } }), true)
    const refused = await clerk.cas('a', 'w', version)
    assert.equal(refused, { isWritten: false, version: 0 })
    // The usual loop: what it was told is what it expects next.
    assert.is((await clerk.cas('a', 'w', refused.version)).isWritten, true)
    assert.is((await clerk.cas('a', 'x', 0)).isWritten, false)
    const condition = { ifVersion: 0 }
    for (const write of [
      () => clerk.put('a', 'x', { condition }),
      () => clerk.putHash('a', 'x', { condition }),
      () => clerk.delete('a', { condition }),
    ]) {
      const failure = await write().then(
        () => null,
        error => error,
      )
      assert.is(failure?.code, 'condition-failed')
    }
    assert.is((await clerk.putHash('b', 'x', { condition })).previous.length, 0)
    assert.is(await clerk.delete('none', { condition }), false)
    await clerk.close()
  })
})

test('a refusal names what was given', async () => {
  const endpoints = [undefined]
  assert.throws(() => new Clerk({ endpoints, token: 't' }), /not an array with undefined/)
  const clerk = new Clerk({ endpoints: ['http://127.0.0.1:1'], token: 't' })
  const given = [[], [{ op: 'add', key: 'a', value: 1 }]]
  const failure = await failureAtOnce(clerk, { method: 'atomic', given })
  assert.match(String(failure), 'an add has an amount, not a value')
  await clerk.close()
})

test.run()
