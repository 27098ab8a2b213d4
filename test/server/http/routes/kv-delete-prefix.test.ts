// `DELETE /v1/keys`: what it refuses, its limit, and what it reports when it breaks off.

import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DELETE_KEYS_MAX } from '../../../../server/base/limits.ts'
import { KvNode, TOKENS } from '../../../support/http/kv-node.ts'

const test = suite('delete by prefix')

function nodeWith(keys: readonly string[]): KvNode {
  const node = new KvNode()
  for (const key of keys) node.backend.data.set(key, { version: 1, value: Buffer.alloc(0) })
  return node
}

async function remove(node: KvNode, query: string, init = {}) {
  const headers = { 'shardglass-timeout-ms': '60000' }
  return (await node.request('DELETE', `/v1/keys${query}`, { headers, ...init })).json()
}

test('a request with a missing prefix, a bound or a condition deletes nothing', async () => {
  const node = nodeWith(['tenant/a'])
  for (const token of [TOKENS.admin, TOKENS.prefixed]) {
    for (const query of [
      '',
      '?prefix',
      '?prefix=',
      '?after=a',
      '?prefx=t',
      '?prefix=tenant/&after=null',
      '?prefix=tenant/&after=undefined',
      '?prefix=tenant/&limit=1',
      '?prefix=tenant/&delimiter=/',
    ]) {
      assert.is((await remove(node, query, { token })).status, 400, query)
    }
  }
  assert.is((await remove(node, '?prefix=t', { headers: { 'if-match': '"2"' } })).status, 400)
  assert.is(node.backend.data.size, 1)
})

test('a token deletes only as a writer, and within its prefix', async () => {
  const node = nodeWith(['other', 'tenant/a', 'tenant0'])
  const token = TOKENS.prefixed
  assert.is((await remove(node, '?prefix=t', { token: TOKENS.reader })).status, 403)
  assert.is((await remove(node, '?prefix=tenant', { token })).status, 403)
  assert.equal(await remove(node, '?prefix=tenant/&after=', { token }), { deleted: 1, next: null })
  assert.equal([...node.backend.data.keys()], ['other', 'tenant0'])
})

test('a request stops at its limit, and the next one goes on from there', async () => {
  const keys = Array.from({ length: DELETE_KEYS_MAX + 1 }, (_, at) => `k${100_000 + at}`)
  const node = nodeWith(keys)
  const next = keys.at(-2)
  assert.equal(await remove(node, '?prefix=k'), { deleted: DELETE_KEYS_MAX, next })
  assert.equal(await remove(node, `?prefix=k&after=${next}`), { deleted: 1, next: null })
})

test('an error says how many keys are gone, and a key that vanished meanwhile is no error', async () => {
  const node = nodeWith(['k1', 'k2', 'k3'])
  const attempt = async (reply: object) => {
    node.backend.script = ({ key }) => (key === 'k2' ? reply : 'run')
    const { status, outcome, deleted } = await remove(node, '?prefix=k')
    return [status, outcome, deleted]
  }
  assert.equal(await attempt({ type: 'shardLost', shard: 1 }), [409, 'unknown', 2])
  assert.equal(await attempt({ type: 'shardLost', shard: 1 }), [409, 'not_applied', 0])
  assert.equal(await attempt({ type: 'noSuchKey', slot: 1 }), [undefined, undefined, 0])
})

test.run()
