// Requests that come many at once: each has the outcome that it would have alone.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GETS_BYTES_MAX } from '../../../server/base/limits.ts'
import type { NumberedWrite } from '../../../server/shardkv/kv/operation.ts'
import { DirectedShards, KEYS } from '../../support/core/directed-shards.ts'

const test = suite('many requests at once')

function writes(...given: readonly (readonly [number, string, string])[]) {
  const all = given.map(([number, key, value]): NumberedWrite => {
    const write = { op: 'puthash', value: Buffer.from(value) } as const
    return { number, key, write, condition: { type: 'none' } }
  })
  return { type: 'writes', client: 'c', acked: 0, writes: all } as const
}

/** Types of the replies to each; the reply's own where there is one for all. */
function said(shards: DirectedShards, id: string): readonly string[] {
  const reply = shards.replies.get(id)
  return reply?.type === 'each' ? reply.replies.map(({ type }) => type) : [reply?.type ?? 'nothing']
}

/** Group 1 has the first two shards, group 2 the others. */
function twoGroups(): DirectedShards {
  const shards = new DirectedShards(2)
  shards.configure(1, 1, 2, 2)
  shards.settle()
  return shards
}

test('writes run where their shards are, and those of other groups are refused singly', () => {
  const shards = twoGroups()
  const [d, , f, g] = KEYS
  const mixed = shards.request(1, writes([1, d, 'one'], [2, f, 'two'], [3, 'dd', 'three']))
  shards.settle()
  assert.equal(said(shards, mixed), ['ok', 'wrongGroup', 'ok'])
  const foreign = shards.request(1, writes([4, f, ''], [5, g, '']))
  assert.equal(said(shards, foreign), ['wrongGroup', 'wrongGroup'], 'nothing is proposed for it')
  assert.is(shards.read(2, f), 'noSuchKey')
  const gets = shards.request(1, { type: 'gets', keys: [d, 'e', f] })
  shards.settle()
  assert.equal(said(shards, gets), ['ok', 'noSuchKey', 'wrongGroup'])
})

test('a request number runs once, whether it comes alone or in a batch', () => {
  const shards = twoGroups()
  const [d, e] = KEYS
  shards.request(1, writes([1, d, 'one'], [2, e, 'two']))
  shards.settle()
  const value = shards.read(1, d)
  const alone = shards.puthash(1, d, 'one', { client: 'c', number: 1 })
  const other = shards.puthash(1, d, 'other', { client: 'c', number: 1 })
  const again = shards.request(1, writes([1, d, 'one'], [2, e, 'other'], [3, 'dd', 'three']))
  shards.settle()
  assert.equal([shards.said(alone), shards.said(other)], ['ok()', 'requestMismatch'])
  assert.equal(said(shards, again), ['ok', 'requestMismatch', 'ok'])
  assert.is(shards.read(1, d), value)
})

test('reads are counted by their keys', () => {
  const shards = twoGroups()
  shards.events.length = 0
  shards.request(1, { type: 'gets', keys: [KEYS[0], KEYS[1], 'dd'] })
  shards.settle()
  const counts = shards.events.flatMap(({ event }) => {
    return event.type === 'readsConfirmed' ? [event.count] : []
  })
  assert.equal(counts, [3])
})

test('values that do not fit in one reply are left for separate requests', () => {
  const shards = twoGroups()
  const large = Buffer.alloc(GETS_BYTES_MAX / 2, 'v').toString()
  const keys = ['d1', 'd2', 'd3']
  for (const key of keys) shards.put(1, key, large)
  shards.settle()
  const gets = shards.request(1, { type: 'gets', keys })
  shards.settle()
  assert.equal(said(shards, gets), ['ok', 'ok', 'overloaded'])
})

test.run()
