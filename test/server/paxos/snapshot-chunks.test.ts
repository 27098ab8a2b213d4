// Snapshot chunks are packed between releases that support it, and sent as lists otherwise.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { STORE_KEY_BYTES_MAX } from '../../../server/base/limits.ts'
import { Pacer } from '../../../server/base/pacer.ts'
import type { StoreEntry } from '../../../server/base/store.ts'
import { decodeChunk, encodeChunk } from '../../../server/paxos/chunk.ts'
import {
  DirectedGroup,
  type OnWire,
  ofType,
  passLosing,
} from '../../support/core/directed-group.ts'
import * as fc from '../../support/property.ts'

const test = suite('chunks of a snapshot')

/** Replica 2 has missed more than the others' logs keep; each entry of their store is a chunk. */
function farBehind(settings = {}): DirectedGroup {
  const group = new DirectedGroup(3, { retainedBytes: 1000, snapshotChunkBytes: 1, ...settings })
  group.campaign(0)
  group.settle()
  group.pass(3_000)
  for (let count = 0; count < 50; count++) {
    group.request(0, 'x')
    group.settle([0, 1])
  }
  return group
}

/** All messages of the snapshot by which replica 2 catches up. */
function caughtUp(group: DirectedGroup): readonly OnWire['message'][] {
  const seen = new Set<OnWire['message']>()
  passLosing(group, 3_000, item => {
    if (ofType('snapshotFetch', 'snapshotChunk')(item)) seen.add(item.message)
    return false
  })
  assert.is(group.life(2).machine.log, 'x'.repeat(50))
  return [...seen]
}

test('chunks are packed once their cluster version shows that the source is a later release', () => {
  const messages = caughtUp(farBehind())
  const chunks = messages.filter(message => message.type === 'snapshotChunk')
  assert.is(chunks.at(0)?.packed, undefined)
  assert.ok(chunks.at(-1)?.packed?.length)
  assert.equal(chunks.at(-1)?.entries, [])
})

test('a receiver that requests a chunk again without packing support gets a list', () => {
  const group = farBehind()
  const from = { gid: 1, replica: 2, incarnation: group.life(2).incarnation }
  const chunkFor = (more: { readonly takesPacked?: true }) => {
    group.inject({ from, to: 0, message: { type: 'snapshotFetch', slot: 0, cursor: '', ...more } })
    const [chunk] = group.drop(ofType('snapshotChunk'))
    assert.ok(chunk?.message.type === 'snapshotChunk')
    return chunk.message
  }
  assert.is(chunkFor({ takesPacked: true }).entries.length, 0)
  const { entries, packed } = chunkFor({})
  assert.equal([entries.length, packed], [1, undefined])
})

test('a transfer whose source has closed its view starts again from the first key', () => {
  const group = farBehind({ snapshotIdle: 100_000 })
  const isLaterFetch = ({ message }: OnWire) =>
    message.type === 'snapshotFetch' && message.cursor !== ''
  let cursor = ''
  passLosing(group, 1_000, item => {
    if (!isLaterFetch(item)) return false
    // The second chunk passes, so that the cursor is beyond the first key.
    cursor ||= item.message.cursor
    return item.message.cursor !== cursor
  })
  group.request(0, '')
  group.settle([0, 1])
  const chunks = caughtUp(group).filter(message => message.type === 'snapshotChunk')
  assert.is(chunks[0].after, '')
})

test('a chunk waits for the pacer as repair, unless the receiver asks again', () => {
  const group = farBehind()
  const pacer = new Pacer()
  const spent: unknown[] = []
  pacer.spend = (kind, { keys }, now) => {
    spent.push([kind, keys])
    return now + 7
  }
  group.managed.set(1, { pacer })
  group.restart(1)
  group.pass(200, [0, 1])
  const from = { gid: 1, replica: 2, incarnation: group.life(2).incarnation }
  const fetch = (slot: number, cursor: string) =>
    group.step(1, { type: 'message', from, message: { type: 'snapshotFetch', slot, cursor } })
  const sentAfter = (micros: number) => {
    group.life(1).micros += micros
    group.step(1, { type: 'tick' })
    return group.drop(ofType('snapshotChunk')).map(({ message }) => message)
  }
  assert.is(fetch(0, '').wakeAt, group.life(1).micros + 7)
  assert.equal(sentAfter(6), [])
  const [{ slot, entries }] = sentAfter(1)
  assert.equal(spent, [['repair', 1]])
  fetch(slot, entries[0][0])
  fetch(slot, entries[0][0])
  assert.equal([sentAfter(0).length, sentAfter(7).length, spent.length], [1, 0, 2])
})

test('any keys and values come out of a packed chunk as they went in', async () => {
  const key = fc.uint8Array({ maxLength: 200 }).map(bytes => Buffer.from(bytes).toString('latin1'))
  const value = fc.uint8Array({ maxLength: 300 }).map(bytes => Buffer.from(bytes))
  const isSame = (entries: readonly StoreEntry[]): void =>
    assert.equal(decodeChunk(encodeChunk(entries, true)), entries)
  await fc.assert(fc.property(fc.array(fc.tuple(key, value)), isSame))
})

test('a packed chunk with one flipped bit, or the same bit flipped in two words, is rejected', () => {
  const whole = encodeChunk([['key', Buffer.from('a value that ends within a word.!')]], true)
  const bytes = Buffer.from(whole.packed ?? [])
  assert.is.not(bytes.length % 4, 0)
  const isTaken = (...bits: readonly number[]): boolean => {
    const packed = Buffer.from(bytes)
    for (const bit of bits)
      packed.writeUInt8(packed.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3)
    return decodeChunk({ ...whole, packed }) !== null
  }
  assert.ok(isTaken())
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    assert.not(isTaken(bit), `bit ${bit}`)
    if (bit >= 32) assert.not(isTaken(bit - 32, bit), `bits ${bit - 32} and ${bit}`)
  }
})

test('a packed chunk with a key that no store accepts is rejected', () => {
  const entries = [['k'.repeat(STORE_KEY_BYTES_MAX + 1), Buffer.alloc(0)]] as const
  assert.is(decodeChunk(encodeChunk(entries, true)), null)
})

test.run()
