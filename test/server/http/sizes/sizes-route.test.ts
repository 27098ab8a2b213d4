// `GET /v1/sizes` over scripted groups, and the Clerk's call of it.

import '../../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { SURVEYS_MAX } from '../../../../server/http/sizes/sizes-route.ts'
import { KvNode, TOKENS } from '../../../support/http/kv-node.ts'
import { until } from '../../../support/until.ts'
import { GeneratedShards } from './generated-shards.ts'

const test = suite('route of sizes')
const SHARDS = new GeneratedShards(
  [
    ['secret/#', 50, 1],
    ['tenant/a/#', 10, 3],
    ['tenant0/#', 50, 1],
  ],
  2,
)

async function served({ first, sizes }) {
  const page = { type: 'listed', shards: [first], givers: [], entries: [], isWhole: true }
  return { ...page, sizes: await SHARDS.read(first, sizes) }
}

/** Groups 1 and 2 own one shard each. Returns a function that requests sizes. */
function nodeWith(replyTo = served) {
  const gateway = { call: async request => ({ reply: await replyTo(request) }) }
  const node = new KvNode({ gateway, cluster: () => ({ shards: 2, gids: [1, 2], owners: [1, 2] }) })
  return async (query = '', options = {}) => {
    const response = await node.request('GET', `/v1/sizes?${query}`, options)
    return { status: response.status, ...(await response.json()) }
  }
}

test('a token of a prefix learns no size outside it', async () => {
  const sizes = (query: string) => nodeWith()(query, { token: TOKENS.prefixed })
  const own = { keys: 10, bytes: 200, isEstimate: false }
  for (const query of ['', 'prefix=tenant/', 'from=a&to=z']) {
    const { total, folders } = await sizes(query)
    assert.deepEqual([total, folders], [own, [{ prefix: 'tenant/a/', ...own }]], query)
  }
  assert.equal((await sizes('to=t')).total.keys, 0)
  for (const prefix of ['', 'tenant', 'secret/'])
    assert.equal((await sizes(`prefix=${prefix}`)).status, 403, prefix)
})

test('a bad parameter is refused', async () => {
  const long = `prefix=${'k'.repeat(1_025)}`
  for (const query of [
    'limit=0',
    'limit=1001',
    'limit=x',
    'prefix=%ff',
    'delimiter=%c3',
    'shard=1',
    long,
  ])
    assert.equal((await nodeWith()(query)).status, 400, query)
})

test('a group that does not respond is named, and its shards are estimated', async () => {
  const options = { headers: { 'shardglass-timeout-ms': '1000' } }
  const half = await nodeWith(request => (request.first === 0 ? null : served(request)))(
    '',
    options,
  )
  assert.deepEqual([half.unavailableGroups, half.isEstimate, half.total.keys], [[1], true, 110])
  const none = await nodeWith(() => null)('', options)
  assert.match(none.detail, /did not respond/)
})

test('a lost shard is named', async () => {
  const { lostShards, total } = await nodeWith(async request => {
    return {
      ...(await served(request)),
      ...(request.first === 1 && { lost: [1], sizes: undefined }),
    }
  })()
  assert.deepEqual([lostShards, total.keys], [[1], 55])
})

test('a node runs a bounded number of surveys', async () => {
  const waiting = []
  const sizes = nodeWith(async request => {
    if (waiting.length < SURVEYS_MAX) await new Promise(resume => waiting.push(resume))
    return served(request)
  })
  const running = Array.from({ length: SURVEYS_MAX }, () => sizes())
  await until('all have begun', () => waiting.length === SURVEYS_MAX)
  assert.equal((await sizes()).status, 503)
  for (const resume of waiting) resume()
  await Promise.all(running)
  assert.equal((await sizes()).status, 200)
})

test.run()
