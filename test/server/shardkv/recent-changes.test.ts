// A replica's buffer of recent changes, from which watches are served.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RECENT_BYTES } from '../../../server/base/limits.ts'
import { Versioned } from '../../../server/shardkv/layout.ts'
import { RecentChanges } from '../../../server/shardkv/watch/recent.ts'

const test = suite('recent changes')
const value = (version: number, size = 1) => new Versioned(version, Buffer.alloc(size), 0, size)
const change = (shard: number, version: number, next: Versioned | null) => {
  return { shard, key: 'a', version, next, isExpired: false }
}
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

test.run()
