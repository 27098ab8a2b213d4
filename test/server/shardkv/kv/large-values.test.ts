// What each request loads and copies of large values that it does not return, on a store on disk.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../../server/base/rules.ts'
import { prefixRange } from '../../../../server/base/store.ts'
import { dataKey } from '../../../../server/shardkv/layout.ts'
import { SelectedKeys } from '../../../../server/shardkv/snapshot/selected-keys.ts'
import { type LmdbStore, openLmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { config, LoneLeader } from '../../../support/core/lone-leader.ts'

const test = suite('large values')
const SIZE = 64 * 1024
const KEYS = [...'abcdefgh']
const TTL_MS = 1_000
const LIST = {
  type: 'list',
  gid: 1,
  first: 0,
  end: 2,
  from: '',
  to: '',
  limit: 100,
  hasValues: false,
}
const SIZES = { folders: { prefix: '', delimiter: '/' }, ranges: [{ from: '', to: '' }], cuts: 0 }
const RANGE = { type: 'range', from: '', to: '', prefix: '', shard: null, hasValues: false }
const SMALL = { op: 'put', value: Buffer.from('x') }
const NAMES = KEYS.map((key, at) => `${key} ${1 + (at >> 1)} ${TTL_MS}`)

const read = (leader, request) => leader.machine.read(request, leader.context())
const namesOf = ({ entries }) => entries.map(one => `${one.key} ${one.version} ${one.ttlMs}`).sort()
const sizeOf = leader =>
  [0, 1].map(shard => leader.machine.state.shard(shard).bytes).reduce((a, b) => a + b)

function snapshot(leader, selection) {
  return namesOf(new SelectedKeys(selection, leader.machine.state).scan([0, ''], leader.context()))
}

function writeAll(leader, write) {
  for (const key of KEYS) leader.write(`second ${key}`, key, write)
  return sizeOf(leader)
}

function transact(leader, write) {
  const items = KEYS.map(key => ({ key, condition: { type: 'ifPresent' }, write }))
  const session = { client: 'transaction', number: 1, acked: 0 }
  leader.machine.onRequest(1, { type: 'atomic', items, session }, leader.context())
  while (leader.turn());
  return sizeOf(leader)
}

function du(leader) {
  return [0, 1].flatMap(first => {
    const { sizes } = read(leader, {
      ...LIST,
      first,
      end: first + 1,
      from: '\0',
      to: '\0',
      sizes: SIZES,
    })
    return sizes.spans.flatMap(({ folders }) => folders.map(({ bytes }) => bytes))
  })
}

function expire(leader) {
  leader.pass(2 * TTL_MS)
  while (leader.turn());
  return sizeOf(leader)
}

/** A request, and its right result. Counts and the dashboard's pages are lists of names. */
const REQUESTS = {
  'a list of names': [leader => namesOf(read(leader, LIST)), NAMES],
  'a reverse list': [leader => namesOf(read(leader, { ...LIST, isReverse: true })), NAMES],
  'the list of a prefix delete': [
    leader => read(leader, { ...LIST, limit: 1, pacedAs: 'delete' }).entries.length,
    1,
  ],
  du: [du, [4 * (SIZE + 1), 4 * (SIZE + 1)]],
  'a snapshot of a range': [leader => snapshot(leader, RANGE), NAMES],
  'a snapshot of versions': [
    leader => snapshot(leader, { type: 'keys', keys: KEYS.map(key => [key, false]) }),
    NAMES,
  ],
  'a put': [leader => writeAll(leader, SMALL), 2 * KEYS.length],
  'a delete': [leader => writeAll(leader, { op: 'delete' }), 0],
  'a transaction that puts': [leader => transact(leader, SMALL), 2 * KEYS.length],
  'a transaction that checks': [leader => transact(leader, null), KEYS.length * (SIZE + 1)],
  expiry: [expire, 0],
  'the scan that sweeps a shard': [
    () => [...store.range({ ...prefixRange(dataKey(0, '')), isForKeys: true })].length,
    4,
  ],
}

/** Runs `work`, and counts the values that LMDB loads and those that are copied into new buffers. */
function metered(store, work) {
  const cost = { loaded: 0, copied: 0 }
  const loaded = value => {
    cost.loaded += Math.floor((value?.length ?? 0) / SIZE)
    return value
  }
  const { states, views } = store.parts.file
  const trees = [states[0], views[0]].map(tree => {
    const { getBinaryFast, getRange } = tree
    tree.getBinaryFast = (...args) => loaded(getBinaryFast.apply(tree, args))
    tree.getRange = options =>
      getRange.call(tree, options).map(entry => {
        loaded(entry.value)
        return entry
      })
    return { tree, methods: { getBinaryFast, getRange } }
  })
  const allocate = Buffer.allocUnsafe
  Buffer.allocUnsafe = length => {
    if (Math.floor(length / SIZE) === 1) cost.copied += 1
    return allocate(length)
  }
  try {
    return { result: work(), ...cost }
  } finally {
    for (const { tree, methods } of trees) Object.assign(tree, methods)
    Buffer.allocUnsafe = allocate
  }
}

const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'shardglass-large-'))
const open = () => openLmdbStore(dir, { mapBytes: 2 ** 30, onFailure: assert.unreachable })
let store: LmdbStore

test.before(async () => {
  store = await open()
})
test.after(async () => {
  await store.close()
  fs.rmSync(dir, { recursive: true })
})

async function leaderWithValues(place: 'in memory' | 'on disk' | 'after a restart') {
  store.transact(transaction => {
    for (const [key] of [...transaction.range({ from: '\0', to: '\xff' })]) transaction.delete(key)
  })
  await store.flush()
  const leader = new LoneLeader({}, RULES.at(-1), store)
  leader.follow(config(0, [0, 0]))
  leader.follow(config(1, [1, 1]))
  for (const key of KEYS)
    leader.write(key, key, { op: 'put', value: Buffer.alloc(SIZE, key), ttlMs: TTL_MS })
  if (place === 'in memory') return leader
  await store.flush()
  if (place === 'on disk') return leader
  await store.close()
  store = await open()
  return new LoneLeader({}, RULES.at(-1), store)
}

for (const [name, [request, result]] of Object.entries(REQUESTS)) {
  test(`${name} loads and copies no large value`, async () => {
    for (const place of ['in memory', 'on disk']) {
      const leader = await leaderWithValues(place)
      const cost = metered(store, () => request(leader))
      assert.equal(cost, { result, loaded: 0, copied: 0 }, place)
    }
  })
}

test('after a restart, each value is loaded once for any number of lists, and never copied', async () => {
  const leader = await leaderWithValues('after a restart')
  const list = () => metered(store, () => namesOf(read(leader, LIST)))
  assert.equal(list(), { result: NAMES, loaded: KEYS.length, copied: 0 })
  assert.equal(list(), { result: NAMES, loaded: 0, copied: 0 })
})

test('a list of values and a touch still get every byte', async () => {
  const leader = await leaderWithValues('on disk')
  leader.write('second', 'a', { op: 'touch', ttlMs: TTL_MS })
  const list = () => read(leader, { ...LIST, hasValues: true }).entries
  const { result, loaded, copied } = metered(store, list)
  assert.equal([result.length, loaded, copied], [KEYS.length, KEYS.length - 1, KEYS.length - 1])
  for (const { key, value } of result) assert.ok(Buffer.alloc(SIZE, key).equals(value), key)
})

test('among many small values, a list copies only the first large one', async () => {
  const leader = await leaderWithValues('on disk')
  for (let at = 0; at < 40; at++) leader.write(`small ${at}`, `${'yz'[at % 2]}${at}`, SMALL)
  const cost = metered(store, () => read(leader, LIST).entries.length)
  assert.equal(cost, { result: KEYS.length + 40, loaded: 1, copied: 1 })
})

test.run()
