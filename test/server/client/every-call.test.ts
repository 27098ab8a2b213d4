// Every public call of the Clerk and the ShardmasterClient, against an abort, a deadline, an unreachable cluster and a
// wrong CA. A method that is in no table fails the first test.

import '../../support/steady-clock.ts'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk, ShardglassError, ShardmasterClient } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { selfSigned } from '../../support/network/tls-files.ts'
import { sized } from '../../support/size.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { configOf, refusal, scriptedNode } from './scripted-node.ts'

const test = suite('every call of the client library')
runInVirtualTime(test)
const PUT = { op: 'put', key: 'k', value: 'v' }
const LEAVE = { op: 'leave', gid: 1 }
const SERVERS = ['http://127.0.0.1:1']
const PATIENT = { token: 't', timeoutMs: 3_600_000, attemptTimeoutMs: 3_600_000 }

/** A watch has no deadline: it reports a stall in its place, and ends without an error when it is aborted. */
async function watching(start, { signal = new AbortController().signal }) {
  const onStalled = detail => {
    throw new ShardglassError({ code: 'timeout', detail, outcome: 'not_applied' })
  }
  const { done } = await start(signal, onStalled).next()
  if (done && signal.aborted) throw new ShardglassError({ code: 'aborted', outcome: 'not_applied' })
}

const CLERK_CALLS = {
  get: (clerk, options) => clerk.get('k', options),
  put: (clerk, options) => clerk.put('k', 'v', options),
  delete: (clerk, options) => clerk.delete('k', options),
  deletePrefix: (clerk, options) => clerk.deletePrefix('k', options),
  touch: (clerk, options) => clerk.touch('k', 1_000, options),
  add: (clerk, options) => clerk.add('k', 1, options),
  putHash: (clerk, options) => clerk.putHash('k', 'v', options),
  cas: (clerk, options) => clerk.cas('k', 'v', 1, options),
  batch: (clerk, options) => clerk.batch([PUT], options).then(([one]) => Promise.reject(one.error)),
  atomic: (clerk, options) => clerk.atomic([], [PUT], options),
  transact: (clerk, options) => clerk.transact(t => t.get('k'), options),
  'transact, writing': (clerk, options) => clerk.transact(async t => t.put('k', 'v'), options),
  list: (clerk, options) => clerk.list(options).next(),
  count: (clerk, options) => clerk.count(options),
  sizes: (clerk, options) => clerk.sizes(options),
  lock: (clerk, options) => clerk.lock('k', options),
  lockInfo: (clerk, options) => clerk.lockInfo('k', options),
  waitForChange: (clerk, options) => clerk.waitForChange('k', 1, options),
  watch: (clerk, options) =>
    watching((signal, onStalled) => clerk.watch({ signal, onStalled }), options),
  config: (clerk, options) => clerk.config(options),
}

const MASTER_CALLS = {
  join: (client, options) => client.join(1, SERVERS, options),
  leave: (client, options) => client.leave(1, options),
  move: (client, options) => client.move(0, 1, options),
  moves: (client, options) => client.moves([{ shard: 0, gid: 1 }], options),
  address: (client, options) => client.address(1, SERVERS, options),
  change: (client, options) => client.change(LEAVE, options),
  plan: (client, options) => client.plan(LEAVE, options),
  planBalance: (client, options) => client.planBalance('load', options),
  query: (client, options) => client.query(-1, options),
  history: (client, options) => client.history(1, options),
  handoffs: (client, options) => client.handoffs(options),
  upgrade: (client, options) => client.upgrade(options),
  finishUpgrade: (client, options) => client.finishUpgrade([], options),
  machines: (client, options) => client.machines(1, options),
  changeMachines: (client, options) => client.changeMachines({ op: 'pause' }, options),
  members: (client, options) => client.members(options),
  watch: (client, options) =>
    watching((signal, onStalled) => client.watch(0, signal, { onStalled }), options),
  'tokens.list': ({ tokens }, options) => tokens.list(options),
  'tokens.create': ({ tokens }, options) => tokens.create({ name: 'n', role: 'reader' }, options),
  'tokens.createForKeyspaces': ({ tokens }, options) =>
    tokens.createForKeyspaces({ name: 'n', hash: '0'.repeat(64), keyspaces: [] }, options),
  'tokens.limits': ({ tokens }, options) => tokens.limits(options),
  'tokens.limit': ({ tokens }, options) => tokens.limit({ kind: 'token', name: 'n' }, options),
  'tokens.revoke': ({ tokens }, options) => tokens.revoke('n', options),
  'recovery.planRebuild': ({ recovery }, options) => recovery.planRebuild(options),
  'recovery.rebuild': ({ recovery }, options) => recovery.rebuild([], '', options),
  'recovery.acceptData': ({ recovery }, options) => recovery.acceptData(1, 'f', '', options),
}

/** Private methods, and those that cannot fail. */
const NO_CALLS = {
  clerk: ['close', 'run', 'sources'],
  masters: [
    'close',
    'call',
    'exchange',
    'followed',
    'addresses',
    'alsoTry',
    'findBy',
    'findFirst',
    'tokens.post',
    'recovery.post',
  ],
}

function methodsOf(object, prefix = '') {
  const names = Object.getOwnPropertyNames(Object.getPrototypeOf(object))
  return names.filter(name => name !== 'constructor').map(name => prefix + name)
}

test('the tables list every method', () => {
  const listed = (calls, others) =>
    [...Object.keys(calls).filter(name => !name.includes(',')), ...others].sort()
  const options = { shardmasters: SERVERS, token: 't' }
  assert.equal(methodsOf(new Clerk(options)).sort(), listed(CLERK_CALLS, NO_CALLS.clerk))
  const client = new ShardmasterClient(options)
  const nested = Object.entries(client)
    .filter(([, member]) => member?.constructor.name.endsWith('Calls'))
    .flatMap(([name, member]) => methodsOf(member, `${name}.`))
  assert.equal([...methodsOf(client), ...nested].sort(), listed(MASTER_CALLS, NO_CALLS.masters))
})

/**
 * Starts all calls, each on its own client and `width` at a time, with the broken node `url` in each place where a
 * client meets one. With a `stride` of n, only every nth call starts.
 */
async function startAll(
  url,
  run,
  { width = Number.POSITIVE_INFINITY, stride = 1, ...clientOptions } = {},
) {
  const master = await scriptedNode(({ target }) =>
    target === '/v1/config' ? configOf(1, [1, 1], { 1: [url] }) : refusal(404, 'not-found'),
  )
  const { config: _, ...onKeys } = CLERK_CALLS
  const places = [
    ['shardmasters', ShardmasterClient, { shardmasters: [url] }, MASTER_CALLS],
    ['first configuration', Clerk, { shardmasters: [url] }, CLERK_CALLS],
    ['with endpoints too', Clerk, { shardmasters: [url], endpoints: [url] }, CLERK_CALLS],
    ['group', Clerk, { shardmasters: [master.url] }, onKeys],
    ['endpoint', Clerk, { endpoints: [url] }, onKeys],
  ]
  const rows = []
  for (const [place, Client, where, calls] of places) {
    for (const [name, call] of Object.entries(calls)) {
      const client = new Client({ ...PATIENT, ...where, ...clientOptions })
      if (place === 'group') await client.config()
      rows.push({ name: `${place}: ${name}`, client, call })
    }
  }
  const ending = []
  const start = async ({ name, client, call }) => {
    const error = await run(options => call(client, options).then(String, thrown => thrown))
    await client.close()
    return { name, error }
  }
  for (const row of rows.filter((_, index) => index % stride === 0)) {
    const turn = ending.at(-width) ?? Promise.resolve()
    ending.push(turn.then(() => start(row)))
  }
  return { ended: Promise.all(ending).finally(master.close), count: rows.length }
}

function expectAll(ended, isRight) {
  const wrong = ended.filter(({ error }) => !(error instanceof ShardglassError && isRight(error)))
  assert.equal(
    wrong.map(({ name, error }) => `${name} → ${error} (${error?.outcome})`),
    [],
  )
}

async function withSilentNode(work) {
  const node = await scriptedNode(() => 'silence')
  await work(node).finally(node.close)
}

test('with an aborted signal a call sends nothing', () =>
  withSilentNode(async node => {
    const { ended } = await startAll(node.url, call => call({ signal: AbortSignal.abort() }))
    expectAll(await ended, ({ code, outcome }) => code === 'aborted' && outcome === 'not_applied')
    assert.equal(node.got, [])
  }))

test('an abort ends a call that waits for a response', () =>
  withSilentNode(async node => {
    const abort = new AbortController()
    const { ended, count } = await startAll(node.url, call => call({ signal: abort.signal }))
    await until('the calls wait', () => node.got.length >= count)
    abort.abort()
    expectAll(await ended, ({ code }) => code === 'aborted')
  }))

test('at its deadline a call says that no response came', () =>
  withSilentNode(async node => {
    const { ended } = await startAll(node.url, call => call({ timeoutMs: 200 }))
    expectAll(await ended, ({ code, detail }) => code === 'timeout' && !/no.group/.test(detail))
  }))

const briefly = call => call({ timeoutMs: 100 })

test('a call that reaches nobody names the refused connection, and had no effect', async () => {
  const gone = await scriptedNode(() => 'silence')
  await gone.close()
  const { ended } = await startAll(gone.url, briefly)
  expectAll(
    await ended,
    ({ code, detail, outcome }) =>
      code === 'timeout' && detail.includes('ECONNREFUSED') && outcome === 'not_applied',
  )
})

async function withUntrustedNode(work) {
  const server = createServer(selfSigned()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `https://127.0.0.1:${server.address().port}`
  await work(url, { ca: selfSigned().cert }).finally(() => server.close().closeAllConnections())
}

test('a call with a wrong CA names the certificate, and had no effect', () =>
  withUntrustedNode(async (url, trust) => {
    const { ended } = await startAll(url, briefly, { ...trust, width: 6, stride: sized(5, 1) })
    expectAll(
      await ended,
      ({ code, detail, outcome }) =>
        ['tls', 'timeout'].includes(code) && /trusted CA/.test(detail) && outcome === 'not_applied',
    )
  }))

test('a watch or a lock, which have no deadline, fail when TLS fails at every node', () =>
  withUntrustedNode(async (url, trust) => {
    const masters = new ShardmasterClient({ shardmasters: [url], token: 't', ...trust })
    const clerks = ['shardmasters', 'endpoints'].map(
      option => new Clerk({ [option]: [url], token: 't', ...trust }),
    )
    const calls = [
      masters.watch(0, new AbortController().signal).next(),
      ...clerks.flatMap(clerk => [clerk.watch().next(), clerk.lock('k')]),
    ]
    const ended = await Promise.allSettled(calls)
    assert.equal(new Set(ended.map(({ reason }) => reason?.code)), new Set(['tls']))
  }))

test('a lock passes an endpoint with a bad certificate', () =>
  withUntrustedNode(async (url, trust) => {
    const good = await scriptedNode(() => refusal(403, 'forbidden'))
    const clerk = new Clerk({ endpoints: [url, good.url], token: 't', ...trust })
    const error = await clerk.lock('k').catch(thrown => thrown)
    await Promise.all([clerk.close(), good.close()])
    assert.is(error.code, 'forbidden')
  }))

test('a watch that is aborted or closed yields no more events of its batch', async () => {
  const keys = Array.from({ length: 100 }, (_, index) => ({
    key: `k${index}`,
    version: 1,
    value: '',
  }))
  const body = `event: keys\nid: c\ndata: ${JSON.stringify({ keys })}\n\n`
  const node = await scriptedNode(() => ({ status: 200, body }))
  const counts = []
  for (const way of ['abort', 'close']) {
    const clerk = new Clerk({ endpoints: [node.url], token: 't' })
    const abort = new AbortController()
    let count = 0
    for await (const _ of clerk.watch({ signal: abort.signal })) {
      count += 1
      await (way === 'abort' ? abort.abort() : clerk.close())
    }
    counts.push(count)
    await clerk.close()
  }
  await node.close()
  assert.equal(counts, [1, 1])
})

test('an exchange past its deadline sets no negative timer, of which Node would warn', () =>
  withSilentNode(async node => {
    const connections = new Connections({ perNode: 1 })
    const { setTimeout } = globalThis
    const delays = []
    globalThis.setTimeout = (work, ms) => setTimeout(work, delays[delays.push(ms) - 1])
    const request = { method: 'GET', path: '/', headers: {} }
    const answer = connections.exchange(node.url, request, { timeoutMs: 0 })
    globalThis.setTimeout = setTimeout
    assert.is((await answer).reason, 'timeout')
    await connections.close()
    assert.equal(delays, [1])
  }))

test.run()
