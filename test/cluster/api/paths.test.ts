// The same operation has the same result, or is refused, on every path into a real cluster. Each path runs each case
// on a key of its own; what it reports and what is stored afterwards are compared with the model in cases.ts.
// SEED=N draws other combinations. The examples that need a cluster share this one.

import * as assert from 'node:assert/strict'
import { inspect } from 'node:util'
import { suite } from 'uvu'
import { admit } from '../../../docs/examples/rate-limit.ts'
import { openSession } from '../../../ops/shardctl/session.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { ApiContract } from '../../support/http/api-contract.ts'
import { prepare } from '../../support/prepare.ts'
import * as fc from '../../support/property.ts'
import { sized } from '../../support/size.ts'
import { type Case, COMBINATIONS, expectedOf, OPS, tableOf } from './cases.ts'
import { clerkPaths } from './clerk-paths.ts'
import { dashboardPath, httpPaths } from './http-paths.ts'
import type { Path } from './path.ts'
import { shardctlPaths } from './shardctl-paths.ts'

const test = suite('every path')
const open: { close(): Promise<void> }[] = []
const headers = { authorization: `Bearer ${TOKEN}` }
const used = new Set<string>()
let cluster: TestCluster
let clerk: Clerk
let url: string
let paths: Record<string, Path>
/** An add in the lowest shard of each group. */
let inEachGroup: readonly object[]
let keys = 0

function opened(client) {
  open.push(client)
  return client
}

const newClerk = (): Clerk =>
  opened(new Clerk({ endpoints: [url], token: TOKEN, timeoutMs: 60_000 }))

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1, 1], storage: 'memory' })
  url = cluster.node('kv1-0').url
  clerk = newClerk()
  const { shards } = await cluster.shardmasters().query()
  const names = Array.from({ length: 10_000 }, (_, index) => `other/${index}`)
  const keyIn = shard => names.find(name => shardOf(name, 'hash', shards.length) === shard)
  inEachGroup = [1, 2].map(gid => ({ op: 'add', key: keyIn(shards.indexOf(gid)) }))
  const shardmasters = cluster.shardmasterUrls.join()
  const session = opened(openSession({ shardmasters, token: TOKEN, timeout: '60', json: true }))
  paths = {
    ...clerkPaths(newClerk, inEachGroup),
    ...(await httpPaths(url)),
    ...shardctlPaths(session, cluster.folder),
    dashboard: dashboardPath(url, opened(new Connections({ perNode: 2 }))),
  }
})

test.after(async () => {
  await Promise.all(open.map(client => client.close()))
  await cluster?.stop()
})

async function checkEveryPath(given: Case): Promise<void> {
  const runs = Object.keys(paths).map(path =>
    check(path, given).then(
      () => [],
      error => [`${path}: ${error.message}`],
    ),
  )
  const failures = (await Promise.all(runs)).flat()
  assert.ok(failures.length === 0, [inspect(given), ...failures].join('\n'))
}

async function check(path: string, given: Case): Promise<void> {
  const { name, before, condition, ...rest } = given
  const key = typeof name === 'number' ? `${keys++}/`.padEnd(name, 'k') : `${keys++}/${name}`
  const callAt = (version: number) => ({
    ...rest,
    key,
    condition: conditionsAt(version)[condition],
  })
  if (paths[path].can?.(callAt(0)) === false) return
  used.add(path)
  if (key.length > 1_024) return assert.equal((await paths[path].run(callAt(0))).outcome, 'refused')
  const startedAt = performance.now()
  const first =
    before === null ? { version: 0 } : await clerk.put(key, before.value, { ttlMs: before.ttlMs })
  const seen = await paths[path].run(callAt(first.version))
  const { outcome, after: asPut, returned } = expectedOf(given)
  // An import never shortens a TTL, since the key may be a lock.
  const staysLonger = path === 'import' && before?.ttlMs > asPut?.ttlMs
  const after = staysLonger ? { ...asPut, ttlMs: before.ttlMs } : asPut
  assert.equal(seen.outcome, outcome)
  if (after?.ttlMs < 1) return until('it expires', async () => (await clerk.get(key)) === null)
  const stored = await clerk.get(key)
  const version = stored?.version ?? 0
  assert.deepEqual(stored?.value, after?.value)
  assertTtl(stored?.ttlMs, after?.ttlMs, startedAt)
  const isWritten = outcome === 'done' && given.op !== 'get' && given.op !== 'touch'
  assert.equal(version !== first.version, isWritten, 'only a write changes the version')
  if (outcome !== 'done') return
  if ('version' in seen) assert.equal(seen.version, version)
  if ('returned' in seen) assert.deepEqual(seen.returned, returned)
  if ('ttlMs' in seen && given.op === 'get') assertTtl(seen.ttlMs, after.ttlMs, startedAt)
}

function conditionsAt(version: number) {
  return {
    absent: { ifAbsent: true },
    present: { ifPresent: true },
    current: { ifVersion: version },
    other: { ifVersion: version + 1 },
    zero: { ifVersion: 0 },
    negative: { ifVersion: -1 },
  }
}

/** No more of the TTL is used up than the time that has passed, give or take rounding to milliseconds. */
function assertTtl(remaining: number | undefined, set: number | undefined, setAfter: number): void {
  if (set === undefined) return assert.equal(remaining, undefined)
  const spent = set - remaining
  assert.ok(spent >= -2 && spent <= performance.now() - setAfter + 2, `${remaining} ms of ${set}`)
}

for (const op of OPS) {
  test(`${op} treats each option and boundary value alike on every path`, async () => {
    for (const given of tableOf(op)) await checkEveryPath(given)
  })
}

test('combinations of options have the same result on every path', async () => {
  await fc.assert(fc.asyncProperty(COMBINATIONS, checkEveryPath), { numRuns: sized(30, 120) })
  assert.deepEqual([...used].sort(), Object.keys(paths).sort())
})

function post(node: string, route: string, body: object, more: object): Promise<Response> {
  const all = { ...headers, 'content-type': 'application/json', ...more }
  return fetch(node + route, { method: 'POST', headers: all, body: JSON.stringify(body) })
}

test('a batch or a transaction with a single-key header is refused and writes nothing', async () => {
  const ops = [{ op: 'put', key: 'guarded', value: 'x' }]
  for (const route of ['/v1/batch', '/v1/atomic']) {
    for (const [name, value] of [
      ['If-Match', '"7"'],
      ['If-None-Match', '*'],
      ['Shardglass-TTL', '5'],
    ]) {
      const { status, detail } = await (await post(url, route, { ops }, { [name]: value })).json()
      assert.deepEqual([status, detail.split(' ')[0]], [400, name])
    }
  }
  assert.equal(await clerk.get('guarded'), null)
})

test('a transaction retried at another node returns its first results', async () => {
  const send = async (name: string) => {
    const body = { ops: inEachGroup, results: true }
    return (
      await post(cluster.node(name).url, '/v1/atomic', body, { 'idempotency-key': 'c/1' })
    ).json()
  }
  const first = await send('kv1-0')
  for (const { key, sum } of first.results) assert.equal((await clerk.add(key)).value, sum + 1)
  assert.deepEqual(await send('kv2-0'), first)
})

test('the largest transaction returns the version of each key, in order', async () => {
  // One shard of each group: every further shard would take a round of its own.
  const { shards } = await cluster.shardmasters().query()
  const chosen = [shards.indexOf(1), shards.indexOf(2)]
  const names = []
  for (let index = 0; names.length < 1_000; index++) {
    const key = `many/${index}`
    if (chosen.includes(shardOf(key, 'hash', shards.length))) names.push(key)
  }
  const checks = names.map(key => ({ key, version: 0 }))
  const ops = names.map(key => ({ op: 'put', key, value: Buffer.of(0xff), ttlMs: 1e9 }))
  const { results } = await clerk.atomic(checks, ops, { results: true })
  const stored = names.map(async key => ({ key, version: (await clerk.get(key)).version }))
  assert.deepEqual(results, await Promise.all(stored))
})

test('shardctl prints the remaining TTL and the results of a transaction', async () => {
  const env = { SHARDGLASS_ENDPOINTS: url, SHARDGLASS_TOKEN: TOKEN, SHARDGLASS_TIMEOUT: '60' }
  const printed = async (...args: string[]) => String((await runShardctl(args, env)).out)
  await printed('add', 'hits', '--ttl', '12days')
  assert.match(await printed('get', 'hits', '--ttl'), /^1036\d{3}(\.\d+)?\n$/)
  const change = '{"ops":[{"op":"add","key":"hits"}],"results":true}'
  assert.match(await printed('atomic', change), /^done\nhits: version \d+, sum 2\n$/)
})

test('real nodes respond to each plain GET as their openapi.json says', async () => {
  for (const node of [url, ...cluster.shardmasterUrls]) {
    const document = await (await fetch(`${node}/openapi.json`)).json()
    const contract = new ApiContract(document)
    for (const [route, { get }] of Object.entries(document.paths)) {
      if (get === undefined || /[{]|watch/.test(route)) continue
      const response = await fetch(node + route, { headers })
      await contract.check('GET', route, response)
      await response.arrayBuffer()
    }
  }
})

test('the rate limiter admits exactly its limit among concurrent servers', async () => {
  const quota = { limit: 5, windowMs: 3_600_000 }
  const servers = [newClerk(), newClerk(), newClerk()]
  const verdicts = await Promise.all(
    Array.from({ length: 30 }, (_, index) => admit(servers[index % 3], 'ada', quota)),
  )
  const allowed = verdicts.filter(({ isAllowed }) => isAllowed)
  assert.deepEqual(allowed.map(({ remaining }) => remaining).sort(), [0, 1, 2, 3, 4])
  const { retryAfterMs } = await admit(clerk, 'ada', quota)
  assert.ok(retryAfterMs > 0 && retryAfterMs <= quota.windowMs)
})

test('the rate limiter opens a new window for a caller who never pauses', async () => {
  const isAllowed = async () => (await admit(clerk, 'ben', { limit: 1, windowMs: 500 })).isAllowed
  await until('it is rejected', async () => !(await isAllowed()))
  await until('it is admitted again', isAllowed)
})

test('the OpenAPI client stores values without JSON quotes', async () => {
  const example = new URL('../../../docs/examples/openapi-client.mjs', import.meta.url)
  const { connect, demo } = await import(example.href)
  assert.deepEqual(await demo(connect(url, TOKEN)), { greeting: 'hello', visits: 1, count: 2 })
  assert.equal(String((await clerk.get('demo/greeting')).value), 'hello')
})

test.run()
