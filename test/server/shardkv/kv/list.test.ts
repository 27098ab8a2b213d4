// A group's part of a list page: the keys of its shards, merged in order.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ListRequest } from '../../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('keys of a group')

const ALL: ListRequest = {
  type: 'list',
  gid: 1,
  first: 0,
  end: 3,
  from: '',
  to: '',
  limit: 100,
  hasValues: false,
}

/** Group 1 has shards 0 and 1 of three, by the keys' first bytes. */
function leader(...keys: readonly string[]): LoneLeader {
  const made = new LoneLeader({})
  made.follow(config(0, [0, 0, 0]))
  made.follow(config(1, [1, 1, 2]))
  for (const [number, key] of keys.entries()) made.write(`client${number}`, key)
  return made
}

function listed(from: LoneLeader, more: Partial<ListRequest> = {}) {
  const reply = from.machine.read({ ...ALL, ...more }, from.context()) as ShardkvReply
  assert.is(reply.type, 'listed')
  return reply as Extract<ShardkvReply, { type: 'listed' }>
}

const keysOf = (...found: Parameters<typeof listed>): string => {
  return listed(...found)
    .entries.map(({ key }) => key)
    .join(' ')
}

test('the keys of all shards of a group are listed in byte order', () => {
  const made = leader('d1', 'a', 'c2', 'c', 'd', 'a\xc3\xa9', 'g')
  assert.is(keysOf(made), 'a a\xc3\xa9 c c2 d d1 g')
  assert.equal(listed(made).shards, [0, 1])
  assert.is(keysOf(made, { from: 'c', to: 'd1' }), 'c c2 d')
  assert.is(keysOf(made, { end: 1 }), 'c c2')
})

test('an awaited shard is listed by its source', () => {
  const made = leader('a')
  made.follow(config(2, [1, 1, 1]))
  assert.equal([listed(made).shards, listed(made).givers], [[0, 1], [2]])
})

test('a page ends at its limit, and says whether there is more', () => {
  const made = leader('a', 'c', 'd')
  const page = listed(made, { limit: 2 })
  assert.equal([page.entries.length, page.isWhole], [2, false])
  assert.ok(listed(made, { limit: 3 }).isWhole)
  const [first] = listed(made, { hasValues: true }).entries
  assert.equal([first?.version, Buffer.from(first?.value ?? []).toString()], [1, 'x'])
})

const LARGE = { op: 'put', value: Buffer.alloc(1024 * 1024) } as const

/** Counts the MiB that the store returns. Like LMDB, it leaves out values if only keys are asked for. */
function metered(made: LoneLeader) {
  const { store } = made.context()
  const [range, get] = [store.range.bind(store), store.get.bind(store)]
  const meter = { mebibytes: 0 }
  const counted = value => {
    meter.mebibytes += (value?.length ?? 0) >> 20
    return value
  }
  store.get = key => counted(get(key))
  store.find = store.get
  store.range = function* (keys) {
    for (const [key, value] of range(keys))
      yield [key, keys.isForKeys ? Buffer.of() : counted(value)]
  }
  return meter
}

test('the names of large values are listed a few at a time, and few values are read in vain', () => {
  const made = new LoneLeader({})
  made.follow(config(0, Array(16).fill(0)))
  made.follow(config(1, Array(16).fill(1)))
  const keys = Array.from({ length: 32 }, (_, index) => String.fromCharCode(65 + index))
  for (const key of keys) made.write(key, key, LARGE)
  const meter = metered(made)
  const found = []
  for (let isWhole = false; !isWhole; made.pass(1)) {
    meter.mebibytes = 0
    const page = listed(made, { end: 16, from: found.length === 0 ? '' : `${found.at(-1).key}\0` })
    assert.ok(meter.mebibytes <= 10, `${meter.mebibytes} MiB for one page`)
    found.push(...page.entries)
    isWhole = page.isWhole
  }
  assert.equal(
    found.map(({ key, version }) => version > 0 && key),
    keys,
  )
})

test('a step stops reading at its limit, and a batch of gets at that of its reply', () => {
  const made = leader()
  made.write('client', 'a', LARGE)
  const meter = metered(made)
  const read = request => made.machine.read(request, made.context()).type
  const gets = { type: 'gets', keys: Array(100).fill('a') }
  assert.equal([read(gets), read(gets), meter.mebibytes], ['each', 'each', 18])
  for (const request of [gets, ALL, { type: 'get', key: 'a', consistency: 'linearizable' }])
    assert.is(read(request), 'overloaded')
  made.pass(1)
  assert.is(made.read('a').type, 'ok')
})

test('a list meant for another group is redirected', () => {
  const made = leader()
  const replies: unknown[] = []
  const context = { ...made.context(), reply: (_: number, reply: unknown) => replies.push(reply) }
  for (const gid of [2, 7]) made.machine.onRequest(1, { ...ALL, gid }, context as never)
  const [other, none] = replies as { type: string; gid?: number }[]
  assert.equal([other?.type, other?.gid, none?.type], ['wrongGroup', 2, 'noGroup'])
})

const folders = { prefix: '', delimiter: '/' }

/** A page's keys, and how many entries of the store were read for it. */
function costOf(from: LoneLeader, more: Partial<ListRequest>): [string, number] {
  const context = from.context()
  let reads = 0
  function* range(bounds) {
    for (const entry of context.store.range(bounds)) {
      reads += 1
      yield entry
    }
  }
  const { entries } = from.machine.read({ ...ALL, ...more }, { ...context, store: { range } })
  return [entries.map(({ key }) => key).join(' '), reads]
}

test('a page does not read the keys beneath its folders, nor those before it', () => {
  const made = leader('a', 'a0', 'c', ...Array.from({ length: 100 }, (_, at) => `a/${at}`))
  assert.equal(costOf(made, { folders }), ['a a/ a0 c', 5])
  assert.equal(costOf(made, { folders, isReverse: true }), ['c a0 a/ a', 5])
  assert.equal(costOf(made, { isReverse: true, limit: 3 }), ['c a0 a/99', 5])
})

test('a page of many folders ends early, so that other requests get their turn', () => {
  const made = leader(...Array.from({ length: 180 }, (_, at) => `a${at >> 1}/${at}`))
  const { entries, isWhole } = listed(made, { folders })
  assert.equal([entries.length, isWhole], [64, false])
})

test.run()
