// The default compaction: an hour of history, and more while there is room.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { spanOfKey } from '../../../../server/shardkv/keyspaces/calls.ts'
import { DirectedKeyspace, put, remove } from '../../../support/core/directed-keyspace.ts'

const test = suite('the default compaction')
const CONFIGURE = { type: 'configure', creates: true, quota: null, retentionMs: null }
const VALUE = Buffer.alloc(1_000)

/** Passes the default retention with its margin, and the sweeps after it. */
function passRetention({ shards }: DirectedKeyspace, sweepsMs = 2_500): void {
  for (let minute = 0; minute < 67; minute++) {
    shards.skip(60_000)
    shards.settle()
  }
  shards.pass(sweepsMs)
}

function overwritten(times: number, settings = {}, version?: number): DirectedKeyspace {
  const space = new DirectedKeyspace(version)
  space.call({ ...CONFIGURE, quota: 1_000_000, ...settings })
  for (let left = times; left > 0; left--) space.write(put('a', VALUE))
  return space
}

test('a watch resumes after the retention, and the idle keyspace logs nothing', () => {
  const space = new DirectedKeyspace()
  for (const value of ['one', 'two', 'three']) space.write(put('a', value))
  passRetention(space)
  assert.is(space.call(space.changes(2)).changes.length, 3)
  const { version } = space.shards.life(1).machine.state.shard(1)
  passRetention(space)
  assert.is(space.shards.life(1).machine.state.shard(1).version, version)
})

test('a set retention, and cluster version 6, compact after the hour', () => {
  for (const space of [overwritten(3, { retentionMs: 3_600_000 }), overwritten(3, {}, 6)]) {
    passRetention(space)
    assert.equal([space.status.compacted, space.status.historyBytesMax], [4, undefined])
  }
})

test('history above a tenth of the quota stays for the hour, and then its oldest part goes', () => {
  const space = overwritten(300)
  space.shards.pass(2_500)
  assert.is(space.status.compacted, -1)
  passRetention(space, 10_000)
  const { bytes } = space.status
  assert.ok(bytes > 85_000 && bytes < 102_000, `${bytes}`)
})

test('the values of deleted keys count as history', () => {
  const space = overwritten(0)
  space.write(put('large', Buffer.alloc(200_000)))
  space.write(remove(spanOfKey('large')))
  space.write(put('a'))
  passRetention(space, 10_000)
  assert.ok(space.status.bytes < 1_000)
})

test('few deleted keys outlast the hour, however small they are, since each range passes them', () => {
  const space = overwritten(0)
  for (let count = 0; count < 200; count++) {
    space.write(put(`lock/${count}`))
    space.write(remove(spanOfKey(`lock/${count}`)))
  }
  passRetention(space, 10_000)
  const { revision, compacted } = space.status
  const kept = (revision - compacted) / 2
  assert.ok(kept > 15 && kept < 25, `${kept}`)
})

test('expired history gives way to keys, and newer history does not', () => {
  const space = overwritten(50)
  passRetention(space)
  const { revision } = space.status
  space.write(put('large', Buffer.alloc(900_000)))
  space.write(put('a'))
  space.shards.pass(5_000)
  assert.is(space.status.compacted, revision)
})

test('expired history gives way once a disk is tight', () => {
  const space = overwritten(3)
  passRetention(space)
  space.write(put('a'))
  space.shards.step(1, { type: 'disk', isFull: false, isTight: true })
  space.shards.pass(2_000)
  assert.is(space.status.compacted, 4)
})

test.run()
