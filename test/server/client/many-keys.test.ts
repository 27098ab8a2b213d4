// Lists, watches and transactions of the Clerk, against scripted nodes.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { transact } from '../../../server/client/atomic/atomic.ts'
import { Transaction } from '../../../server/client/atomic/transaction.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { configOf, refusal, type ScriptedNode, scriptedNode } from './scripted-node.ts'

const test = suite('many keys by the Clerk')
runInVirtualTime(test)
const COUNTED = { status: 200, body: '{"count":7,"next":null}' }
const open: { close(): Promise<void> }[] = []
test.after.each(async () => void (await Promise.all(open.splice(0).map(one => one.close()))))

async function urlOf(answer: ScriptedNode['answer']): Promise<string> {
  const node = await scriptedNode(answer)
  open.push(node)
  return node.url
}

function clerkOf(where: { endpoints: string[] } | { shardmasters: string[] }): Clerk {
  const clerk = new Clerk({ ...where, token: 't' })
  open.push(clerk)
  return clerk
}

const streamOf = (name: string) => ({ status: 200, body: `id: 1\nevent: ${name}\ndata: {}\n\n` })

async function isEverCurrent(clerk: Clerk, prefix = ''): Promise<boolean> {
  for await (const { type } of clerk.watch({ prefix, signal: AbortSignal.timeout(5_000) })) {
    if (type === 'current') return true
  }
  return false
}

test('a space in the prefix of a watch is written as nodes take it', async () => {
  const url = await urlOf(({ target }) =>
    target.endsWith('=my%20lock%2B') ? streamOf('current') : { status: 400 },
  )
  assert.ok(await isEverCurrent(clerkOf({ endpoints: [url] }), 'my lock+'))
})

test('a watch does not stay with a node that begins each stream and breaks it', async () => {
  const endpoints = await Promise.all(
    ['reset', 'reset', 'current'].map(name => urlOf(() => streamOf(name))),
  )
  assert.ok(await isEverCurrent(clerkOf({ endpoints })))
})

test('a node that is silent leaves a list the time to ask another', async () => {
  let asked = 0
  const answer = () => (asked++ === 0 ? 'silence' : COUNTED)
  assert.is(await clerkOf({ endpoints: [await urlOf(answer), await urlOf(answer)] }).count(), 7)
})

test('a list finds the next group when all nodes that it knows are gone', async () => {
  const [gone, next] = [await urlOf(() => 'reset'), await urlOf(() => COUNTED)]
  const master = await urlOf((_, count) =>
    count === 1 ? configOf(1, [1, 1], { 1: [gone] }) : configOf(2, [2, 2], { 2: [next] }),
  )
  assert.is(await clerkOf({ shardmasters: [master] }).count(), 7)
})

test('two reads of one key at once in a transaction give the version that is checked', async () => {
  let version = 0
  const get = async () => ({ version: ++version, value: Buffer.from(`v${version}`), ttlMs: null })
  const transaction = new Transaction({ get })
  const values = await Promise.all([transaction.get('k'), transaction.get('k')])
  assert.equal(values.map(String), ['v1', 'v1'])
  assert.equal(transaction.checks, [{ key: 'k', version: 1 }])
})

test('a watch finds the next group when all nodes that it knows are gone', async () => {
  const [gone, next] = [await urlOf(() => 'reset'), await urlOf(() => streamOf('current'))]
  const master = await urlOf((_, num) =>
    configOf(num, [num, num], { [num]: [num === 1 ? gone : next] }),
  )
  assert.ok(await isEverCurrent(clerkOf({ shardmasters: [master] })))
})

test('a watch whose token the shardmasters refuse says so', async () => {
  const clerk = clerkOf({ shardmasters: [await urlOf(() => refusal(401, 'unauthorized'))] })
  assert.is(await isEverCurrent(clerk).catch(error => error.code), 'unauthorized')
})

test('a transaction that only reads is checked from two keys on', async () => {
  const checked: number[] = []
  const get = async () => null
  const atomic = async (checks: readonly unknown[]) => {
    checked.push(checks.length)
    return { isDone: true } as const
  }
  for (const keys of [['a'], ['a', 'b']]) {
    await transact({ get, atomic }, all => Promise.all(keys.map(key => all.get(key))), {}, 1_000)
  }
  assert.equal(checked, [2])
})

const WRITTEN = { status: 204, headers: { etag: '"1"' } }

test('watches do not take the connections of other watches or of puts', async () => {
  const node = await scriptedNode(({ method }) => (method === 'PUT' ? WRITTEN : 'silence'))
  open.push(node)
  const clerk = clerkOf({ endpoints: [node.url] })
  const watching = Array.from({ length: 100 }, () => clerk.watch().next())
  await until('all watches have begun', () => node.got.length === watching.length, 10_000)
  assert.equal(await clerk.put('key', 'value', { timeoutMs: 5_000 }), { version: 1 })
})

test('a put does not wait behind transactions that wait for their keys', async () => {
  const node = await scriptedNode(({ method }) => (method === 'PUT' ? WRITTEN : 'silence'))
  open.push(node)
  const clerk = clerkOf({ endpoints: [node.url] })
  for (let count = 0; count < 300; count++) {
    clerk.atomic([], [{ op: 'add', key: 'held' }]).catch(() => undefined)
  }
  await until('they are under way', () => node.got.length >= 8)
  assert.equal(await clerk.put('key', 'value', { timeoutMs: 2_500 }), { version: 1 })
})

test('lists and transactions belong to the trace of their Clerk', async () => {
  const node = await scriptedNode(() => COUNTED)
  const traceParent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
  const clerk = new Clerk({ endpoints: [node.url], token: 't', traceParent })
  open.push(node, clerk)
  await clerk.count()
  await clerk.atomic([], [{ op: 'add', key: 'a' }])
  assert.equal(
    node.got.map(({ headers }) => headers.traceparent),
    [traceParent, traceParent],
  )
})

test('an empty transaction succeeds, and a list without any group says so', async () => {
  const clerk = clerkOf({ shardmasters: [await urlOf(() => configOf(0, [0, 0], {}))] })
  assert.equal(await clerk.atomic([], []), { isDone: true })
  const said = await clerk.count({ timeoutMs: 1_000 }).then(String, String)
  assert.match(said, 'no group has joined')
})

test.run()
