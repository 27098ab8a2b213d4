// A feed on a history in memory: what its watchers get, and how much it reads for them.

import { setImmediate } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Budget } from '../../../server/etcd/shares/budget.ts'
import { TURN_COST } from '../../../server/etcd/shares/lanes.ts'
import { Feed } from '../../../server/etcd/watch/feed.ts'
import { SharedChange, Watcher } from '../../../server/etcd/watch/watcher.ts'
import { WatcherGroup } from '../../../server/etcd/watch/watcher-group.ts'
import { WATCH_CREATE } from '../../../server/etcd/wire/messages.ts'
import { isInSpan } from '../../../server/shardkv/keyspaces/calls.ts'
import { Random } from '../../support/random.ts'

const test = suite('a feed')
const VALUE = new Uint8Array(0)

const changeOf = (key: string, modRevision: number) => ({
  entry: { key, value: VALUE, createRevision: 1, modRevision, version: 1, lease: 0n },
  previous: null,
})

/** Revision N changes `keys[N - 1]`. A page is read at once, and arrives after `delay`. */
function feedOn(keys: string[], pageSize: number, delay = () => setImmediate()) {
  const counts = { pages: 0, changes: 0 }
  const call = async query => {
    const from = query.start.revision
    const page = keys.slice(from - 1, from - 1 + pageSize)
    const changes = page.map((key, index) => changeOf(key, from + index))
    const result = {
      type: 'changes',
      revision: keys.length,
      changes: changes.filter(({ entry }) => isInSpan(entry.key, query)),
      next: { revision: from + page.length, sub: 0 },
    }
    counts.pages += Number(page.length > 0)
    counts.changes += result.changes.length
    await delay()
    return result
  }
  // A turn stands for a millisecond.
  const idle = async (ms: number) => {
    for (let left = ms; left > 0; left--) await setImmediate()
  }
  const share = new Budget(2 ** 34, { sleep: () => setImmediate() }).shareOf(null)
  return { feed: new Feed({ call, environment: { nowMs: () => 0, idle } }, share), counts, share }
}

function watcherOf(request: object, next = 1) {
  const owner = {
    revisions: [],
    isCongested: false,
    async drained() {
      while (owner.isCongested) await setImmediate()
    },
    send: ({ events }) => owner.revisions.push(...events.map(({ kv }) => kv.mod_revision)),
    onAdvanced() {},
    end: () => assert.unreachable('a watcher has ended'),
    fail: error => assert.unreachable(error.stack),
  }
  const start = { id: 0n, next, compacted: 0 }
  return new Watcher(owner, { ...WATCH_CREATE.create(), ...request }, start)
}

/** Counts turns and not time, so that a watcher that is never served fails the test at once. */
async function untilSynced(feed: Feed, watchers: readonly Watcher[], revision: number) {
  const isDone = () => feed.revision >= revision && watchers.every(one => one.state === 'synced')
  for (let turns = 0; turns < 20_000 && !isDone(); turns++) await setImmediate()
  const wasDone = isDone()
  for (const watcher of watchers) feed.remove(watcher)
  assert.ok(wasDone, 'all watchers become synced')
}

function randomRequest(random: Random, keyOf: () => string) {
  const [key, end] = [keyOf(), keyOf()].sort()
  return { key, range_end: random.pick(['', '\0', key < end ? end : '']) }
}

test('each watcher gets its events once and in order, whenever it comes and its client reads', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Random(seed, 'feed')
    const keyOf = () => random.pick([...'abcdefgh', '\xff', 'a\0'])
    const keys = Array.from({ length: 60 }, keyOf)
    const { feed, share } = feedOn(keys, 7, async () => {
      for (let turns = random.between(1, 4); turns > 0; turns--) await setImmediate()
    })
    const starts = new Map<Watcher, number>()
    for (let step = 0; step < 150; step++) {
      if (random.chance(0.3)) keys.push(keyOf())
      if (step === 0 || random.chance(0.2)) {
        const watcher = watcherOf(randomRequest(random, keyOf), random.between(1, keys.length + 1))
        const { send } = watcher.owner
        // A delivery may use up the turn, so that watchers come and go in the middle of a page.
        watcher.owner.send = response => {
          if (random.chance(0.5)) share.lanes.events.spend(TURN_COST)
          send(response)
        }
        starts.set(watcher, watcher.next)
        feed.add(watcher, keys.length)
      }
      random.pick([...starts.keys()]).owner.isCongested = random.chance(0.3)
      await setImmediate()
    }
    for (const { owner } of starts.keys()) owner.isCongested = false
    await untilSynced(feed, [...starts.keys()], keys.length)
    for (const [{ owner, span }, start] of starts) {
      const revisions = keys.flatMap((key, index) => (isInSpan(key, span) ? index + 1 : []))
      const expected = revisions.filter(revision => revision >= start)
      assert.equal(owner.revisions, expected, `seed ${seed}`)
    }
  }
})

test('a feed gets only the changes between the keys of its watchers', async () => {
  const keys = ['a']
  const { feed, counts } = feedOn(keys, 500)
  const watchers = ['c', 'e'].map(key => watcherOf({ key }, 2))
  for (const watcher of watchers) feed.add(watcher, keys.length)
  await setImmediate()
  keys.push(...'abcdefg')
  await untilSynced(feed, watchers, keys.length)
  assert.equal([counts.changes, ...watchers.map(({ owner }) => owner.revisions)], [3, [4], [6]])
})

test('1,000 watchers that resume in any order read the history about twice, together', async () => {
  const keys = Array.from({ length: 20_000 }, (_, index) => `busy/${index}`)
  for (const startOf of [() => 1, index => 1 + 19 * index, index => 19_000 - 19 * index]) {
    const { feed, counts } = feedOn(keys, 500)
    const watchers = Array.from({ length: 1_000 }, (_, index) =>
      watcherOf({ key: `quiet/${index}` }, startOf(index)),
    )
    for (const watcher of watchers) feed.add(watcher, keys.length)
    await untilSynced(feed, watchers, keys.length)
    assert.ok(counts.pages <= 2.5 * (keys.length / 500), `${counts.pages} pages`)
  }
})

/** A feed on 7 pages of history, and watchers that each need all of them. */
function resuming(count: number) {
  const keys = Array.from({ length: 20_000 }, (_, index) => `busy/${index}`)
  const watchers = Array.from({ length: count }, (_, at) =>
    watcherOf({ key: `quiet/${10_000 + at}` }),
  )
  return { ...feedOn(keys, 3_000, () => setImmediate().then(() => setImmediate())), watchers }
}

test('1,000 watchers that resume one after another read the history about once', async () => {
  const { feed, counts, watchers } = resuming(1_000)
  for (const watcher of watchers) {
    feed.add(watcher, 20_000)
    await setImmediate()
  }
  await untilSynced(feed, watchers, 20_000)
  assert.ok(counts.pages <= 10, `${counts.pages} pages`)
})

test('watchers that keep coming delay no one who is barely behind, and the others for a while', async () => {
  const { feed, watchers } = resuming(6_000)
  const near = watcherOf({ key: 'near' }, 19_995)
  const states = []
  for (const [at, watcher] of watchers.entries()) {
    feed.add(watcher, 20_000)
    if (at === 500) feed.add(near, 20_000)
    if (at === 520) states.push(near.state)
    await setImmediate()
  }
  states.push(watchers[0].state)
  await untilSynced(feed, [near, ...watchers], 20_000)
  assert.equal(states, ['synced', 'synced'])
})

test('watchers that resume are served however long their pages take', async () => {
  const keys = Array.from({ length: 40 }, () => 'a')
  for (let seed = 1; seed <= 100; seed++) {
    const random = new Random(seed, 'slow pages')
    const pause = async (): Promise<void> => {
      for (let turns = random.pick([1, 1, 10, 300]); turns > 0; turns--) await setImmediate()
    }
    const { feed } = feedOn(keys, 10, pause)
    const watchers = Array.from({ length: 4 }, () =>
      watcherOf({ key: 'b' }, random.pick([1, 1, 15])),
    )
    for (const watcher of watchers) {
      feed.add(watcher, keys.length)
      await pause()
    }
    await untilSynced(feed, watchers, keys.length)
  }
})

test('a watcher that is barely behind does not wait for one that is far behind', async () => {
  const keys = Array.from({ length: 2_000 }, () => 'a')
  const { feed } = feedOn(keys, 10)
  const watchers = [1, 500, 1_000, 1_995].map(next => watcherOf({ key: 'a' }, next))
  for (const watcher of watchers) feed.add(watcher, keys.length)
  while (watchers[3].state !== 'synced') await setImmediate()
  const { length } = watchers[0].owner.revisions
  await untilSynced(feed, watchers, keys.length)
  assert.ok(length < 100, `${length}`)
})

test('a page is offered to a range that lies between its first key and its last', () => {
  const group = new WatcherGroup()
  group.add(watcherOf({ key: 'b', range_end: 'bb' }))
  for (const keys of ['abc', 'cba', 'acb', 'cab', 'b', 'ac', '']) {
    const changes = [...keys].map(key => new SharedChange(changeOf(key, 1)))
    assert.is([...group.offer(changes)].length, Number(keys.includes('b')), keys)
  }
})

test('a change is offered to the watchers of its key, and to no others', () => {
  const random = new Random(1, 'group')
  const keyOf = () => `key/${random.between(100, 999)}`
  const group = new WatcherGroup()
  for (let step = 0; step < 3_000; step++) {
    if (group.size > 0 && random.chance(0.45)) group.delete(random.pick([...group]))
    else group.add(watcherOf(randomRequest(random, keyOf)))
    const change = new SharedChange(changeOf(keyOf(), 1))
    const expected = new Set([...group].filter(watcher => watcher.wants(change)))
    const offered = new Map(group.offer([change]))
    assert.ok(expected.isSubsetOf(offered), `step ${step}`)
    const { key } = change.change.entry
    for (const [{ span }] of offered) assert.ok(isInSpan(key, span) || key === span.to)
  }
})

test('ranges that overlap in a large revision share one list of its changes', () => {
  const group = new WatcherGroup()
  for (let at = 0; at < 100; at++) group.add(watcherOf({ key: 'k', range_end: `l${at}` }))
  group.add(watcherOf({ key: 'x', range_end: 'y' }))
  const changes = Array.from({ length: 2_000 }, (_, at) => new SharedChange(changeOf(`k${at}`, 1)))
  const lists = [...group.offer(changes)].map(([, offered]) => offered)
  assert.equal([lists.length, new Set(lists).size, lists[0].length], [100, 1, 2_000])
})

test('a change with many watchers is delivered over many turns', async () => {
  const keys = []
  const { feed } = feedOn(keys, 1)
  const watchers = Array.from({ length: 10 * TURN_COST }, () => watcherOf({ key: 'a' }))
  for (const watcher of watchers) feed.add(watcher, 0)
  keys.push('a')
  const served = () => watchers.filter(({ owner }) => owner.revisions.length > 0).length
  for (let before = 0; before < watchers.length; before = served()) {
    assert.is(feed.revision, 0, 'no progress is reported meanwhile')
    await setImmediate()
    assert.ok(served() - before <= 2 * TURN_COST)
  }
  await untilSynced(feed, watchers, 1)
})

test('a watcher that comes during a delivery gets that change too', async () => {
  const keys = []
  const { feed } = feedOn(keys, 1)
  const watchers = Array.from({ length: 10 * TURN_COST }, () => watcherOf({ key: 'a' }))
  for (const watcher of watchers) feed.add(watcher, 0)
  keys.push('a')
  while (watchers[0].owner.revisions.length === 0) await setImmediate()
  const late = watcherOf({ key: 'a', range_end: 'a\0' })
  feed.add(late, 1)
  await untilSynced(feed, [...watchers, late], 1)
  assert.equal(late.owner.revisions, [1])
})

test.run()
