// `GET /v1/keys` over one group, and over groups between which shards move.

import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LIST_STREAMS_MAX } from '../../../../server/http/gate/bounds.ts'
import type { ShardkvRequest } from '../../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { KvNode, TOKENS, withServer } from '../../../support/http/kv-node.ts'

const test = suite('lists of keys')

type Page = { readonly keys: { key: string; value?: unknown }[]; readonly next: string | null }

async function nodeWith(...keys: readonly string[]): Promise<KvNode> {
  const node = new KvNode()
  for (const key of keys) {
    const path = `/v1/kv/${encodeURIComponent(key)}`
    assert.is((await node.request('PUT', path, { body: `${key}'s` })).status, 204)
  }
  return node
}

async function page(node: KvNode, query = '', token: string = TOKENS.reader): Promise<Page> {
  const answer = await node.request('GET', `/v1/keys${query}`, { token })
  assert.is(answer.status, 200)
  return (await answer.json()) as Page
}

const named = ({ keys, next }: Page): string => `${keys.map(({ key }) => key).join(' ')} | ${next}`

test('pages follow one another, in the order of bytes', async () => {
  const node = await nodeWith('b', 'ä', 'a/1', 'a/2', 'a', 'a b')
  assert.is(named(await page(node)), 'a a b a/1 a/2 b ä | null')
  assert.is(named(await page(node, '?limit=2')), 'a a b | a b')
  assert.is(named(await page(node, '?limit=9&after=a%20b')), 'a/1 a/2 b ä | null')
  assert.is(named(await page(node, '?prefix=a/')), 'a/1 a/2 | null')
  assert.is(named(await page(node, '?prefix=%C3%A4')), 'ä | null')
  assert.is(named(await page(node, '?prefix=x')), ' | null')
})

test('a range begins with its first key and ends before its last, within prefix and token', async () => {
  const node = await nodeWith('a', 'b', 'b/1', 'b/2', 'c', 'tenant/a', 'u')
  assert.is(named(await page(node, '?from=b&to=c')), 'b b/1 b/2 | null')
  assert.is(named(await page(node, '?to=b/2&prefix=b/')), 'b/1 | null')
  assert.is(named(await page(node, '?from=a&to=z&prefix=b/')), 'b/1 b/2 | null')
  assert.is(named(await page(node, '?from=b&to=c&after=b/1')), 'b/2 | null')
  assert.is(named(await page(node, '?from=c&to=b')), ' | null')
  assert.is(named(await page(node, '?from=a&to=z', TOKENS.prefixed)), 'tenant/a | null')
})

test('values come as text, or as base64 if they are not text', async () => {
  const node = await nodeWith('a')
  await node.request('PUT', '/v1/kv/b', { body: new Uint8Array([255]) })
  const { keys } = await page(node, '?values=true')
  assert.equal(
    keys.map(({ value }) => value),
    ["a's", { base64: '/w==' }],
  )
  assert.not('value' in (await page(node)).keys[0]!)
})

test('keys are counted without being sent', async () => {
  const node = await nodeWith('a', 'b/1', 'b/2', 'c')
  const count = async (query: string) => (await node.request('GET', `/v1/keys?${query}`)).json()
  assert.equal(await count('count=true'), { count: 4, next: null })
  assert.equal(await count('count=true&prefix=b/&limit=1'), { count: 2, next: null })
  assert.equal(await count('count=true&after=b/1'), { count: 2, next: null })
})

test('a token of a prefix sees nothing beyond it', async () => {
  const node = await nodeWith('other', 'tenant/a', 'tenant/b', 'tenantz')
  assert.is(named(await page(node, '', TOKENS.prefixed)), 'tenant/a tenant/b | null')
  for (const query of ['?prefix=', '?prefix=t', '?prefix=other']) {
    const answer = await node.request('GET', `/v1/keys${query}`, { token: TOKENS.prefixed })
    assert.is(answer.status, 403, query)
  }
  assert.is(named(await page(node, '?after=other', TOKENS.prefixed)), 'tenant/a tenant/b | null')
})

test('a + is a space in every parameter that names a key', async () => {
  const node = await nodeWith('a b', 'a!', 'a+b')
  for (const [query, keys] of [
    ['?prefix=a+', 'a b'],
    ['?prefix=a%2B', 'a+b'],
    ['?after=a+b', 'a! a+b'],
    ['?from=a+b', 'a b a! a+b'],
    ['?to=a+c', 'a b'],
  ]) {
    assert.is(named(await page(node, query)), `${keys} | null`, query)
  }
})

test('invalid list parameters are named', async () => {
  const node = await nodeWith()
  for (const query of [
    '?limit=0',
    '?limit=1001',
    '?shard=-1',
    '?shard=',
    '?shard=100000',
    '?values=yes',
    '?count=1',
    '?reverse=1',
    '?delimiter=%FF',
    '?to=%FF',
    '?prefix=%FF',
  ]) {
    assert.is((await node.request('GET', `/v1/keys${query}`)).status, 400, query)
  }
})

/** Two groups with a shard each; what they say, one time after the other. */
function twoGroups(...rounds: readonly (readonly [string, string])[]): KvNode {
  const node = new KvNode({ cluster: () => ({ shards: 2, gids: [1, 2] }) } as never)
  let asked = 0
  node.backend.submit = (request: ShardkvRequest, done: (reply: ShardkvReply) => void) => {
    assert.is(request.type, 'list')
    const round = rounds[Math.floor(asked / 2)] ?? ['', '']
    const [shards = '', keys = '', more] = (round[asked % 2] ?? '').split(':')
    asked += 1
    done({
      type: 'listed',
      shards: [...shards].map(Number),
      givers: [],
      entries: [...keys].map(key => ({ key, version: 1, value: new Uint8Array(0) })),
      isWhole: more === undefined,
    })
  }
  return node
}

test('a shard that nobody covers at the moment is waited for', async () => {
  assert.is(named(await page(twoGroups(['0:a', ':'], ['0:a', '1:b']))), 'a b | null')
})

test('one shard is listed alone, by whichever group has it', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 4, gids: [1, 2] }) } as never)
  node.backend.submit = (request, done) => {
    const { gid = 0, first = 0, end = 0 } = request.type === 'list' ? request : {}
    const shards = (gid === 1 ? [0, 1] : [2, 3]).filter(shard => shard >= first && shard < end)
    const entries = shards.map(shard => ({ key: `in${shard}`, version: 1, value: Buffer.alloc(0) }))
    done({ type: 'listed', shards, givers: [], entries, isWhole: true })
  }
  assert.is(named(await page(node, '?shard=0')), 'in0 | null')
  assert.is(named(await page(node, '?shard=2')), 'in2 | null')
  assert.is((await node.request('GET', '/v1/keys?shard=4')).status, 400)
})

test('a shard is listed while another group is silent, also where that was its owner', async () => {
  for (const owner of [1, 2]) {
    const cluster = () => ({ shards: 2, gids: [1, 2], owners: [owner, 2] })
    const node = new KvNode({ cluster } as never)
    const asked: number[] = []
    const silent: (() => void)[] = []
    node.backend.submit = (request, done) => {
      const gid = request.type === 'list' ? request.gid : 0
      asked.push(gid)
      const entries = [{ key: `of${gid}`, version: 1, value: Buffer.alloc(0) }]
      const respond = () =>
        done({ type: 'listed', shards: [0], givers: [], entries, isWhole: true })
      if (gid === 1) respond()
      else silent.push(respond)
    }
    assert.is(named(await page(node, '?shard=0')), 'of1 | null')
    assert.equal(asked, owner === 1 ? [1] : [2, 1])
    const count = await node.request('GET', '/v1/keys?shard=0&count=true')
    assert.equal(await count.json(), { count: 1, next: null })
    for (const respond of silent) respond()
  }
})

test('a lost shard fails every form of a list that covers it, unless it is to be skipped', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 40, gids: [1] }) } as never)
  node.backend.submit = ({ first, end }, done) => {
    const shards = Array.from({ length: end - first }, (_, index) => first + index)
    const lost = shards.filter(shard => shard === 3 || shard === 39)
    const entries = [{ key: `in${first}`, version: 1, value: Buffer.alloc(0) }]
    done({ type: 'listed', shards, givers: [], entries, isWhole: true, lost })
  }
  const forms = [['limit=9'], ['count=true'], ['values=true', { accept: 'application/x-ndjson' }]]
  for (const [query, headers = {}] of forms) {
    const ask = more => node.request('GET', `/v1/keys?${query}${more}`, { headers })
    const refused = await ask('')
    const { type, detail, shards } = await refused.json()
    assert.equal([refused.status, type, shards], [409, 'urn:shardglass:shard-lost', [3, 39]])
    assert.match(detail, 'shards 3, 39')
    assert.is((await ask('&shard=3')).status, 409)
    assert.match(await (await ask('&shard=4')).text(), /in4|"count":1/)
    assert.match(await (await ask('&skipLost=true')).text(), /in0.*in16.*in32|"count":3/s)
  }
})

test('a page that met a lock is retried as of the same slot, and names the lock at its deadline', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 1, gids: [1] }) } as never)
  const empty = { type: 'listed', shards: [], givers: [], entries: [], isWhole: true } as const
  node.backend.submit = (request, done) => {
    const isFree = request.type === 'list' && request.asOf === 7 && request.from === ''
    done(isFree ? { ...empty, shards: [0] } : { ...empty, lockedAsOf: 7 })
  }
  assert.is(named(await page(node)), ' | null')
  const headers = { 'shardglass-timeout-ms': '50' }
  const response = await node.request('GET', '/v1/keys?from=stuck', { headers })
  assert.equal([response.status, (await response.json()).type], [503, 'urn:shardglass:key-locked'])
})

test('a group is asked for a few of its shards at a time, and others have their turn between', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 40, gids: [1] }) } as never)
  const steps: string[] = []
  node.backend.submit = (request, done) => {
    const { first = 0, end = 0 } = request.type === 'list' ? request : {}
    const shards = Array.from({ length: end - first }, (_, index) => first + index)
    const entries = [{ key: `in${first}`, version: 1, value: Buffer.alloc(0) }]
    steps.push(`${first}-${end}`)
    setImmediate(() => {
      steps.push('answer')
      done({ type: 'listed', shards, givers: [], entries, isWhole: true })
    })
  }
  assert.is(named(await page(node)), 'in0 in16 in32 | null')
  assert.is(steps.join(' '), '0-16 answer 16-32 answer 32-40 answer')
})

test('a group that has left is asked for what it still gives away', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 2, gids: [1] }) } as never)
  const asked: number[] = []
  node.backend.submit = (request, done) => {
    const gid = request.type === 'list' ? request.gid : 0
    asked.push(gid)
    const entries = [{ key: `of${gid}`, version: 1, value: new Uint8Array(0) }]
    const givers = gid === 1 ? [7] : []
    done({ type: 'listed', shards: [gid === 1 ? 0 : 1], givers, entries, isWhole: true })
  }
  assert.is(named(await page(node)), 'of1 of7 | null')
  assert.equal(asked, [1, 1, 7])
})

test('a page ends where one of the groups has ended its own page', async () => {
  const node = twoGroups(['0:ace:more', '1:bdf'])
  assert.is(named(await page(node, '?values=true')), 'a b c d e | e')
})

test('a page of names is filled if a group has stopped early', async () => {
  const node = twoGroups(['0:ac:more', '1:bdf'], ['0:e', '1:df'])
  assert.is(named(await page(node)), 'a b c d e f | null')
})

test('a page of many shards ends at its size limit, and the next loses no key', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 320, gids: [1] }) } as never)
  const value = Buffer.alloc(1024 * 1024, 'x')
  // Each request for 16 shards finds one key, in an order other than that of the shards.
  const keyOf = first => String(100 + (((first / 16) * 7) % 20))
  node.backend.submit = ({ first, from }, done) => {
    const entries = keyOf(first) >= from ? [{ key: keyOf(first), version: 1, value }] : []
    const shards = Array.from({ length: 16 }, (_, index) => first + index)
    done({ type: 'listed', shards, givers: [], entries, isWhole: true })
  }
  const pages = []
  for (const after of ['', '107', '115']) {
    const { keys, next } = await page(node, `?values=true&after=${after}`)
    pages.push([keys[0].key, keys.length, next])
  }
  assert.equal(pages.join(' '), '100,8,107 108,8,115 116,4,')
})

test('keys that are not counted within half of the timeout are left to the next request', async () => {
  const node = twoGroups(['0:ac:more', '1:bd'], ['0:e', '1:f'])
  const { submit } = node.backend
  // The first round takes longer than that.
  node.backend.submit = (request, done) => setTimeout(() => submit(request, done), 600)
  const ask = async (query: string, timeoutMs: number) => {
    const headers = { 'shardglass-timeout-ms': String(timeoutMs) }
    return (await node.request('GET', `/v1/keys?count=true${query}`, { headers })).json()
  }
  assert.equal(await ask('', 1_100), { count: 3, next: 'c' })
  assert.equal(await ask('&after=c', 5_000), { count: 2, next: null })
})

const LINES = { accept: 'application/x-ndjson' }

test('a list as lines has all pages in one response, and a last line marks it complete', async () => {
  const node = twoGroups(['0:ac:more', '1:bd'], ['0:e', '1:df'])
  const answer = await node.request('GET', '/v1/keys', { headers: LINES })
  assert.is(answer.headers.get('content-type'), 'application/x-ndjson')
  const keys = [...'abcdef'].map(key => `{"key":"${key}","version":1}\n`)
  assert.is(await answer.text(), `${keys.join('')}{"next":null}\n`)
  assert.is((await node.request('GET', '/v1/keys?limit=5', { headers: LINES })).status, 400)
})

test('lines break off where a later page cannot be read', async () => {
  await withServer(twoGroups(['0:ac:more', '1:bd']).app, async ({ port }) => {
    const headers = {
      ...LINES,
      authorization: `Bearer ${TOKENS.reader}`,
      'shardglass-timeout-ms': '300',
    }
    const answer = await fetch(`http://127.0.0.1:${port}/v1/keys`, { headers })
    assert.is(answer.status, 200)
    assert.is(await answer.text().catch(() => 'broken'), 'broken')
  })
})

test('one list more than a node sends at once is refused', async () => {
  const node = new KvNode({ cluster: () => ({ shards: 1, gids: [1] }) } as never)
  const entries = [{ key: 'a', version: 1, value: new Uint8Array(0) }]
  // The second page never comes.
  node.backend.submit = (request, done) => {
    if (request.type !== 'list' || request.from !== '') return
    done({ type: 'listed', shards: [0], givers: [], entries, isWhole: false })
  }
  await withServer(node.app, async ({ port }) => {
    const headers = { ...LINES, authorization: `Bearer ${TOKENS.reader}` }
    const answers: Response[] = []
    while (answers.length <= LIST_STREAMS_MAX) {
      answers.push(await fetch(`http://127.0.0.1:${port}/v1/keys`, { headers }))
    }
    assert.equal(
      answers.map(({ status }) => status),
      [...Array(LIST_STREAMS_MAX).fill(200), 503],
    )
  })
})

test('a folder is kept from a reply that repeats a moving shard', async () => {
  assert.is(named(await page(foldersOf([0], [0, 1]), '?delimiter=/')), 'both/ of1/ of2/ | null')
})

function foldersOf(...shardsOfGroups: readonly number[][]): KvNode {
  const cluster = () => ({ shards: 2, gids: [1, 2] })
  const node = new KvNode({ cluster, describe: () => ({ shard: 0 }) } as never)
  node.backend.submit = ({ gid }, done) => {
    const entries = ['both/', `of${gid}/`].map(key => ({ key, version: 0, value: Buffer.alloc(0) }))
    done({ type: 'listed', shards: shardsOfGroups[gid - 1], givers: [], entries, isWhole: true })
  }
  return node
}

test.run()
