// Reverse lists, folders, deletes by prefix, touches in transactions and a counter's TTL: by HTTP, the Clerk and
// shardctl, and while shards move and a leader is killed.

import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { suite } from 'uvu'
import type { Clerk, ListOptions } from '../../../server/client/clerk.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'

const test = suite('calls on many keys')
const SHARDS = 8
const HOUR = 3_600_000
const numbered = (length: number, name: (at: number) => string) =>
  Array.from({ length }, (_, at) => name(at))
const random = new Random(1, 'keys')
const word = (length: number) => numbered(length, () => random.pick([...'ab/:0é😀￮'])).join('')
const byBytes = (one: string, other: string) => Buffer.compare(Buffer.from(one), Buffer.from(other))
const KEYS = [
  ...numbered(300, () => `t/${word(random.between(0, 5))}`),
  ...numbered(1_200, at => `t/wide${at % 50}/${at}`),
].sort(byBytes)
let cluster: TestCluster
let clerk: Clerk

async function putAll(keys: readonly string[]): Promise<void> {
  const results = await clerk.batch(keys.map(key => ({ op: 'put', key, value: 'v' })))
  for (const { error } of results) assert.ifError(error)
}

prepare(test, async () => {
  const shardmasterFlags = ['--shards', String(SHARDS)]
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 3], shardmasterFlags })
  clerk = cluster.clerk(60_000)
  await putAll([...new Set(KEYS)])
})
test.after(() => cluster?.stop())

async function send(method: string, path: string, more = {}): Promise<Response> {
  const headers = { authorization: `Bearer ${TOKEN}`, 'shardglass-timeout-ms': '60000', ...more }
  const response = await fetch(cluster.group(1)[0].url + path, { method, headers })
  if (!response.ok) assert.fail(await response.text())
  return response
}

async function pagesOf(method: string, query: object) {
  const pages = []
  for (let after = ''; after !== null; after = pages.at(-1).next) {
    const response = await send(method, `/v1/keys?${new URLSearchParams({ ...query, after })}`)
    pages.push(await response.json())
  }
  return pages
}

const nameOf = ({ key, isFolder }) => (isFolder ? `${key}…` : key)
const listed = (options: ListOptions) => Readable.from(clerk.list(options)).map(nameOf).toArray()
const printed = async (...args: string[]) =>
  String((await runShardctl(['--timeout', '60', ...args], cluster.shardctlEnv)).out)

function expected({ prefix, delimiter, reverse, from = '', to = 'u' }: ListOptions): string[] {
  const keys = KEYS.filter(
    key => key.startsWith(prefix) && byBytes(key, from) >= 0 && byBytes(key, to) < 0,
  )
  const names = keys.map(key => {
    const [first, ...rest] = key.slice(prefix.length).split(delimiter || undefined)
    return rest.length === 0 ? key : `${prefix}${first}${delimiter}…`
  })
  return [...new Set(reverse ? names.reverse() : names)]
}

async function checkList(options: ListOptions): Promise<void> {
  const names = expected(options)
  const pages = await pagesOf('GET', { ...options, limit: Math.ceil(names.length / 4) || 1 })
  const found = [
    pages.flatMap(({ keys }) => keys.map(nameOf)),
    await listed(options),
    await clerk.count(options),
  ]
  assert.deepEqual({ options, found }, { options, found: [names, names, names.length] })
}

test('each key or folder is listed once and in order, for any direction, delimiter and bounds', async () => {
  for (const range of [
    { prefix: 't/' },
    { prefix: 't/a' },
    { prefix: 't/', from: 't//a', to: 't/wide2/5' },
  ]) {
    for (const delimiter of ['', '/', '::', 'é']) {
      for (const reverse of [false, true]) await checkList({ ...range, delimiter, reverse })
    }
  }
})

test('a page of large folders is full, and a stream keeps its direction across pages', async () => {
  const pages = await pagesOf('GET', { prefix: 't/wide', delimiter: '/', limit: 40 })
  assert.deepEqual(
    pages.map(({ keys }) => keys.length),
    [40, 10],
  )
  const stream = await send('GET', '/v1/keys?prefix=t/&reverse=true', {
    accept: 'application/x-ndjson',
  })
  const lines = (await stream.text()).trim().split('\n').slice(0, -1)
  assert.deepEqual(
    lines.map(line => JSON.parse(line).key),
    expected({ prefix: 't/', reverse: true }),
  )
})

test('a cursor outside the prefix does not widen a list', async () => {
  const options = { prefix: 't/b', delimiter: '/' }
  assert.deepEqual(await listed({ ...options, after: 'a/' }), expected(options))
  assert.deepEqual(
    await listed({ ...options, after: 'z', reverse: true }),
    expected(options).reverse(),
  )
  assert.deepEqual(await listed({ ...options, after: 'a', reverse: true }), [])
})

test('the waiters of a lock make no folder', async () => {
  const lock = await clerk.lock('locks/a', { ttlMs: HOUR })
  const waiting = clerk.lock('locks/a')
  while ((await clerk.count({ prefix: 'locks/a/.waiters/' })) === 0);
  const names = await listed({ prefix: 'locks/', delimiter: '/' })
  await lock.release()
  await (await waiting).release()
  assert.deepEqual(names, ['locks/a'])
})

test('shardctl lists the last folders', async () => {
  const flags = ['--reverse', '--delimiter', '/', '--limit', '2']
  assert.equal(await printed('list', 't/wide', ...flags), 't/wide9/\nt/wide8/\n')
})

test('an add returns the remaining TTL on every path, also to a retry', async () => {
  assert.deepEqual(Object.keys(await clerk.add('plain')), ['value', 'version'])
  const add = { op: 'add', key: 'window', amount: 1 }
  const overHttp = async () => {
    const { headers } = await send('POST', '/v1/add/window', { 'idempotency-key': 'same' })
    return 1000 * headers.get('shardglass-ttl')
  }
  const change = JSON.stringify({ ops: [add], results: true })
  const ttls = [
    (await clerk.add('window', 1, { ttlMs: HOUR })).ttlMs,
    (await clerk.batch([add, { op: 'get', key: 'plain' }]))[0].ttlMs,
    (await clerk.atomic([], [add], { results: true })).results[0].ttlMs,
    await overHttp(),
    await overHttp(),
    1000 * JSON.parse(await printed('--json', 'add', 'window', '--ttl', '9h')).ttl,
    1000 * JSON.parse(await printed('--json', 'atomic', change)).results[0].ttl,
  ]
  assert.ok(ttls.every(ms => ms > HOUR / 2 && ms <= HOUR) && ttls.at(-1) < ttls[0], String(ttls))
})

async function hoursOf(prefix: string): Promise<number[]> {
  const keys = await Readable.from(clerk.list({ prefix })).toArray()
  return keys.map(({ ttlMs }) => Math.round(ttlMs / HOUR))
}

test('a touch in transact combines with the other writes of its key, and needs the key', async () => {
  await putAll(['own/a', 'own/c'])
  const read = await clerk.transact(async t => {
    t.touch('own/a', HOUR)
    t.put('own/b', 'b', { keepTtl: true })
    t.touch('own/b', 2 * HOUR)
    t.touch('own/c', 3 * HOUR)
    t.put('own/c', 'c', { keepTtl: true })
    return `${await t.get('own/a')} ${await t.get('own/b')} ${await t.get('own/c')}`
  })
  assert.deepEqual([read, await hoursOf('own/')], ['v b c', [1, 2, 3]])
  await assert.rejects(
    clerk.transact(async t => t.touch('own/d', HOUR)),
    { code: 'condition-failed' },
  )
  const ops = ['own/a', 'own/d'].map(key => ({ op: 'touch', key, ttl: 9 }))
  assert.equal(
    await printed('atomic', JSON.stringify({ ops })),
    'nothing was changed: own/d is absent\n',
  )
})

test('the Clerk deletes nothing without a prefix', async () => {
  for (const prefix of ['', undefined, null, {}, { prefix: 't/' }]) {
    await assert.rejects(clerk.deletePrefix(prefix), { code: 'bad-request' })
  }
})

test('all these calls hold while shards move and a leader is killed', async () => {
  const leases = numbered(SHARDS, at => `lease/${at}`)
  await putAll([...leases, 'http', 'http0', 'clerk', 'clerk0', 'paced', 'paced0'])
  const deleting = (name: string, run: (prefix: string) => Promise<number>) => async () => {
    await putAll(numbered(300, at => `${name}/${at}`))
    assert.deepEqual(
      [await run(`${name}/`), await listed({ prefix: name })],
      [300, [name, `${name}0`]],
    )
  }
  const calls = [
    () => checkList({ prefix: 't/', delimiter: '/' }),
    () => checkList({ prefix: 't/', reverse: true }),
    deleting('clerk', prefix => clerk.deletePrefix(prefix, { fast: true })),
    deleting('paced', prefix => clerk.deletePrefix(prefix)),
    deleting('http', async prefix =>
      (await pagesOf('DELETE', { prefix })).reduce((sum, { deleted }) => sum + deleted, 0),
    ),
    async (round: number) => {
      await clerk.atomic(
        [],
        leases.map(key => ({ op: 'touch', key, ttlMs: round * HOUR })),
      )
      assert.deepEqual(await hoursOf('lease/'), Array(SHARDS).fill(round))
      const { value, ttlMs } = await clerk.add('rounds', 1, { ttlMs: round * HOUR })
      assert.deepEqual([value, Math.round(ttlMs / HOUR)], [round, 1])
    },
  ]
  let isOver = false
  const repeat = async (call: (round: number) => Promise<void>) => {
    for (let round = 1; !isOver; round++) await call(round)
  }
  await Promise.all([
    disturb().finally(() => {
      isOver = true
    }),
    ...calls.map(repeat),
  ])
})

async function disturb(): Promise<void> {
  const masters = cluster.shardmasters(60_000)
  for (let shard = 0; shard < SHARDS; shard += sized(2, 1)) {
    const { shards } = await masters.query()
    await masters.move(shard, shards[shard] === 1 ? 2 : 1)
    if (shard === SHARDS / 2) await cluster.kill((await cluster.leader(2)).name)
    await clerk.count()
  }
}

test.run()
