// A replica's buffer of recent changes, from which watches are served.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROW_MARK } from '../../../server/base/keyspace-rows.ts'
import { RECENT_BYTES } from '../../../server/base/limits.ts'
import { Versioned } from '../../../server/shardkv/layout.ts'
import { RecentChanges, VERSIONS_MAX } from '../../../server/shardkv/watch/recent.ts'

const test = suite('recent changes')
const value = (version: number, size = 1) => new Versioned(version, Buffer.alloc(size), 0, size)
const change = (shard: number, version: number, next: Versioned | null) => {
  return { shard, key: 'a', version, next, isExpired: false }
}
const row = (version: number) => ({ ...change(1, version, value(version)), key: `${ROW_MARK}row` })
const versions = (of: RecentChanges, shard: number, after: number) => {
  const known = of.after(shard, after)
  return known === null ? null : Array.from(known, ({ version }) => version)
}

test('all changes after a version are returned, or none if one is missing', () => {
  const recent = new RecentChanges()
  for (const version of [5, 6, 7]) recent.add(change(1, version, value(version)))
  recent.add(change(2, 1, null))
  assert.equal(versions(recent, 1, 4), [5, 6, 7])
  assert.equal(versions(recent, 1, 6), [7])
  assert.equal(versions(recent, 1, 7), [])
  assert.is(versions(recent, 1, 3), null)
  assert.is(versions(recent, 3, 0), null)
  assert.equal(versions(recent, 2, 0), [1])
})

test('each change is returned as recorded, and stays intact when its buffer is reused', () => {
  const recent = new RecentChanges()
  const bytes = Buffer.from('-caf\xe9-', 'latin1')
  const next = new Versioned(1, bytes, 1, 5)
  recent.add({ shard: 1, key: 'k\xff', version: 1, next, isExpired: false })
  recent.add({ shard: 1, key: 'gone', version: 2, next: null, isExpired: true })
  recent.add({ shard: 1, key: 'empty', version: 3, next: value(3, 0), isExpired: false })
  const known = [...(recent.after(1, 0) ?? [])]
  for (let version = 1; version <= 70; version++) recent.add(change(2, version, value(1, 250_000)))
  assert.is(versions(recent, 1, 0), null)
  const seen = known.map(({ key, version, value, isExpired = false }) => {
    return [key, version, value && Buffer.from(value).toString('latin1'), isExpired]
  })
  assert.equal(seen, [
    ['k\xff', 1, 'caf\xe9', false],
    ['gone', 2, null, true],
    ['empty', 3, '', false],
  ])
})

test('a shard that comes back keeps the changes of its earlier stay', () => {
  const recent = new RecentChanges()
  recent.add(change(1, 5, value(5)))
  recent.add(change(1, 9, value(9)))
  assert.equal(
    [4, 5, 7, 8, 9].map(after => versions(recent, 1, after)),
    [[5], null, null, [9], []],
  )
  recent.add(change(1, 7, value(7)))
  assert.equal(
    [4, 6, 8].map(after => versions(recent, 1, after)),
    [null, [7], []],
    'rolled back',
  )
})

test('the oldest changes of any shard are evicted, and memory is bounded', () => {
  const recent = new RecentChanges()
  const size = RECENT_BYTES / 64
  recent.add(change(2, 1, value(1, size)))
  for (let version = 1; version <= 20_000; version++) {
    recent.add(change(1, version, value(version, size)))
    if (version > 1 && version < 200) assert.is(versions(recent, 1, version - 2)?.length, 2)
  }
  assert.is(versions(recent, 2, 0), null)
  const kept = versions(recent, 1, 19_950)
  assert.is(kept?.length, 50)
  assert.is(versions(recent, 1, 19_900), null)
})

test('no change is returned from an evicted buffer, though most of its shard is still known', () => {
  const recent = new RecentChanges()
  for (let version = 1; version <= 66; version++)
    recent.add(change(1, version, value(version, RECENT_BYTES / 64)))
  assert.is(versions(recent, 1, 1), null)
  assert.is(versions(recent, 1, 6)?.length, 60)
})

test("a keyspace's rows come back as empty changes, in their places among the others", () => {
  const recent = new RecentChanges()
  const keys = [ROW_MARK, 'a', ROW_MARK, ROW_MARK, 'a', 'a', ROW_MARK]
  for (const [index, key] of keys.entries())
    recent.add(key === ROW_MARK ? row(index + 1) : change(1, index + 1, value(index + 1)))
  const all = keys.map((key, index) => [index + 1, key, key === ROW_MARK])
  for (let after = 0; after <= keys.length; after++) {
    const known = Array.from(recent.after(1, after), one => [one.version, one.key, !one.value])
    assert.equal(known, all.slice(after))
  }
})

test('rows take no memory, and so evict nothing', () => {
  const recent = new RecentChanges()
  for (let version = 1; version <= 60; version++)
    recent.add(change(2, version, value(version, RECENT_BYTES / 64 - 64)))
  for (let version = 1; version <= VERSIONS_MAX + 1; version++) recent.add(row(version))
  assert.is(versions(recent, 2, 0)?.length, 60)
  assert.is(recent.after(1, 0), null, 'a watcher would have to read too many')
  assert.is.not(recent.after(1, 1), null)
})

test('rows do not hide an evicted change, and outlast it', () => {
  const recent = new RecentChanges()
  for (const one of [row(1), change(1, 2, value(2)), row(3), row(4)]) recent.add(one)
  for (let version = 1; version <= 70; version++) recent.add(change(2, version, value(1, 250_000)))
  assert.equal(
    [0, 1, 2].map(after => versions(recent, 1, after)),
    [null, null, [3, 4]],
  )
})

test.run()
