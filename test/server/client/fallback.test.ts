// A Clerk with `shardmasters` and `endpoints`, while the shardmasters are down.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { lock } from '../../../ops/shardctl/keys/lock.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { prepare } from '../../support/prepare.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { configOf, refusal, scriptedNode } from './scripted-node.ts'

const test = suite('fallback on endpoints')
const open = []
let cluster: DevCluster
let prefixToken = ''

function opened(one) {
  open.push(one)
  return one
}

const node = async answer => opened(await scriptedNode(answer))
const clerkOf = options =>
  opened(new Clerk({ endpoints: [cluster.access.url], token: cluster.access.token, ...options }))

async function first(iterable) {
  for await (const item of iterable) if (item.key !== undefined) return item
}

/** Each gets a key that holds '1', and resolves to something truthy. */
const CALLS = {
  get: (clerk, key) => clerk.get(key),
  put: (clerk, key) => clerk.put(key, '2'),
  delete: (clerk, key) => clerk.delete(key),
  deletePrefix: (clerk, key) => clerk.deletePrefix(key),
  touch: (clerk, key) => clerk.touch(key, 60_000),
  add: (clerk, key) => clerk.add(key),
  putHash: (clerk, key) => clerk.putHash(key, '2'),
  cas: async (clerk, key) => (await clerk.cas(`${key}new`, '2', null)).isWritten,
  batch: async (clerk, key) => (await clerk.batch([{ op: 'get', key }]))[0].value,
  atomic: async (clerk, key) => (await clerk.atomic([], [{ op: 'delete', key }])).isDone,
  transact: (clerk, key) => clerk.transact(async t => t.put(`${key}copy`, '1') ?? t.get(key)),
  list: (clerk, key) => first(clerk.list({ prefix: key })),
  count: (clerk, key) => clerk.count({ prefix: key }),
  sizes: async (clerk, key) => (await clerk.sizes({ prefix: key })).total.keys,
  watch: (clerk, key) => first(clerk.watch({ key, signal: AbortSignal.timeout(20_000) })),
  waitForChange: (clerk, key) => clerk.waitForChange(key, null),
  lock: async (clerk, key) =>
    !(await (await clerk.lock(`${key}lock`, { timeoutMs: 10_000 })).release()),
  lockInfo: async (clerk, key) => (await clerk.lockInfo(key)).holder,
}

prepare(test, async () => {
  cluster = await DevCluster.start()
  const { shardmasters, token, groups } = cluster.access
  const masters = opened(new ShardmasterClient({ shardmasters, token }))
  const create = () => masters.tokens.create({ name: 'app', role: 'writer', prefix: 'app/' })
  await until('a token', async () => (prefixToken = (await create().catch(() => null))?.token))
  for (const endpoints of Object.values(groups)) {
    const clerk = clerkOf({ endpoints, token: prefixToken })
    await until('the token is known', () => clerk.put('app/k', 'v').catch(() => false))
  }
  const admin = clerkOf({})
  await until('the groups have the version for sizes', () => admin.sizes().catch(() => false))
  await cluster.stopNode(shardmasters[0])
})

test.after.each(() => Promise.all(open.splice(0).map(one => one.close())))
test.after(() => cluster?.stop())
runInVirtualTime(test)

/** A Clerk that got its configuration before the outage. */
async function outdated(groups, options) {
  const master = await node(() => configOf(1, [1, 1], groups))
  const clerk = clerkOf({ shardmasters: [master.url], ...options })
  await clerk.config()
  master.answer = () => 'reset'
  return clerk
}

const CLERKS = {
  'a new Clerk whose shardmasters are stopped': () =>
    clerkOf({ shardmasters: cluster.access.shardmasters }),
  'a new Clerk whose shardmasters are frozen': async () =>
    clerkOf({ shardmasters: [(await node(() => 'silence')).url] }),
  'a new Clerk whose shardmasters have no leader': async () =>
    clerkOf({ shardmasters: [(await node(() => refusal(503, 'no-leader'))).url] }),
  'a Clerk whose known group is gone': async () =>
    outdated({ 1: [(await node(() => 'reset')).url] }),
}

for (const [index, [name, newClerk]] of Object.entries(CLERKS).entries()) {
  test(`every call succeeds for ${name}`, async () => {
    const writer = clerkOf({})
    const failures = await Promise.all(
      Object.entries(CALLS).map(async ([call, run]) => {
        const key = `${index}/${call}/`
        await writer.put(key, '1')
        const result = await run(await newClerk(), key).catch(error => error)
        return result && !(result instanceof Error) ? [] : [`${call}: ${result}`]
      }),
    )
    assert.equal(failures.flat(), [])
  })
}

test('the table has every call but the one that reads the configuration', () => {
  const others = ['constructor', 'config', 'close', 'run', 'sources']
  const methods = Object.getOwnPropertyNames(Clerk.prototype).filter(name => !others.includes(name))
  assert.equal(Object.keys(CALLS).sort(), methods.sort())
})

test('a node forwards keys that have moved to a group which the Clerk cannot look up', async () => {
  const clerk = await outdated({ 1: cluster.access.groups[1] }, { endpoints: [] })
  await Promise.all(Array.from({ length: 20 }, (_, index) => clerk.put(`moved/${index}`, 'v')))
  assert.is(await clerk.count({ prefix: 'moved/' }), 20)
})

test('a token for one prefix falls back too', async () => {
  const clerk = clerkOf({ shardmasters: cluster.access.shardmasters, token: prefixToken })
  assert.is(String((await clerk.get('app/k')).value), 'v')
})

test('shardctl lock runs its command', async () => {
  const clerk = clerkOf({ shardmasters: cluster.access.shardmasters })
  assert.is(await lock({ clerk }, 'job', ['true'], { ttl: '60' }), 0)
})

test('an endpoint that serves no keys gets no call', async () => {
  const other = await node(() => refusal(404, 'not-found'))
  const clerk = clerkOf({ shardmasters: cluster.access.shardmasters, endpoints: [other.url] })
  assert.is((await clerk.put('k', 'v', { timeoutMs: 1_000 }).catch(error => error)).code, 'timeout')
  assert.equal(new Set(other.got.map(({ method }) => method)), new Set(['GET']))
})

test('requests go to the group again once a shardmaster responds', async () => {
  const member = await node(() => ({ status: 200, headers: { etag: '"1"' }, body: 'direct' }))
  const master = await node(() => 'reset')
  const clerk = clerkOf({ shardmasters: [master.url] })
  assert.is(await clerk.get('absent'), null)
  master.answer = () => configOf(1, [1, 1], { 1: [member.url] })
  await until('a direct read', async () => (await clerk.get('absent')) !== null)
  assert.is(member.got[0].headers['shardglass-direct'], '1')
})

test.run()
