// A follower that lags by more than the log in memory: it is served from disk, or copies a store.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FLOOR_VERSION } from '../../../server/base/rules.ts'
import { recover } from '../../../server/paxos/recovery.ts'
import { DirectedGroup, elect, ofType } from '../../support/core/directed-group.ts'
import { copyOf, MemoryRetainedLog } from '../../support/core/memory-catch-up.ts'

const test = suite('catching up from disk')
const PAIR = [0, 1]

/** Replica 0 leads. A chunk holds two slots, and reads complete right after their step. */
class DiskGroup extends DirectedGroup {
  logs = []
  reads = []
  copies = []

  constructor(slotsMax = 1_000, settings = {}) {
    super(3, { retainedSlots: 10, fetchBytes: 200, ...settings })
    for (const replica of [0, 1, 2]) {
      const retained = new MemoryRetainedLog(slotsMax)
      const read = request => this.reads.push([replica, request])
      const copyStore = () => {
        const copy = { progress: null, isAborted: false, abort: () => (copy.isAborted = true) }
        this.copies.push(copy)
        return copy
      }
      this.logs.push(retained)
      this.managed.set(replica, { io: { retained, read, copyStore } })
      this.restart(replica)
    }
    this.campaign(0)
    this.settle()
    this.pass(200)
  }

  step(replica, ...inputs) {
    const output = super.step(replica, ...inputs)
    for (const [donor, request] of this.reads.splice(0))
      this.step(donor, this.logs[donor].read(request))
    return output
  }

  write(count, { leader = 0, among = PAIR } = {}) {
    for (let done = 0; done < count; done++) {
      this.request(leader, 'x')
      this.settle(among)
    }
    this.pass(200, among)
  }

  /** Begins replica 2's copy of the leader's store, and returns the input that completes it. */
  copied(rules = 0) {
    this.step(0, { type: 'lent', replica: 2 })
    const store = copyOf({ store: this.life(0).store, replica: 0, rules }, this.life(2).store)
    return { type: 'storeCopied', copy: this.copies.at(-1), store }
  }

  /** Sends a fetch of replica 2 to the leader, and returns where the chunks in response begin. */
  fetch(slot) {
    const from = { gid: 1, replica: 2, incarnation: 'a2' }
    this.inject({ from, to: 0, message: { type: 'fetch', from: slot } })
    return this.drop(ofType('entries')).map(({ message }) => message.from)
  }

  assertLevel(replica, { writes, copies = 0, installs = copies }) {
    this.pass(1_000)
    const events = this.told.flatMap(({ events }) => events)
    const installed = events.filter(({ type }) => type === 'snapshotInstalled')
    assert.equal(
      [this.life(replica).machine.log, this.copies.length, installed.length],
      ['x'.repeat(writes), copies, installs],
    )
  }
}

/** Replica 2 has missed 50 slots that nobody retains, and has begun a copy. */
function copying() {
  const group = new DiskGroup(0)
  group.write(50)
  group.pass(300)
  return group
}

test('slots that have left memory are served from disk', () => {
  const group = new DiskGroup()
  group.write(50)
  assert.ok(group.status(0).log.entries <= 10)
  group.assertLevel(2, { writes: 50 })
})

test('a superseded accept is not served, also after a change of leader', () => {
  const group = new DiskGroup()
  group.request(0, 'never decided')
  group.settle([0])
  elect(group, 1, [2])
  group.drop(() => true)
  group.pass(500, PAIR)
  group.write(50, { leader: 1 })
  group.logs[1].dropBelow(40)
  group.assertLevel(2, { writes: 50 })
})

test('chunks are sent ahead within the window, and a repeated fetch gets one slot', () => {
  const group = new DiskGroup()
  group.write(50)
  assert.equal(
    [3, 4, 6, 10, 10, 11].map(slot => group.fetch(slot)),
    [[3], [4, 6, 8, 10], [12], [14, 16], [10], [11, 13, 15, 17]],
  )
})

test('the slots that a peer is fetching stay until it falls silent', () => {
  const group = new DiskGroup(30)
  group.write(25)
  group.fetch(2)
  group.write(50)
  assert.is(group.logs[0].first, 2)
  group.pass(10_000, PAIR)
  group.write(1)
  assert.is(group.logs[0].last + 1 - group.logs[0].first, 30)
})

test('another voter is asked if the leader finds its log damaged', () => {
  const group = new DiskGroup()
  group.write(50)
  group.logs[0].read = request => ({ ...request, type: 'logRead', values: [] })
  group.assertLevel(2, { writes: 50 })
})

test('an accept beyond a large gap is not logged', () => {
  const group = new DiskGroup(1_000, { retainedSlots: 100, snapshotLogBytes: 20 * 1024 * 1024 })
  group.write(30)
  const { length } = group.life(2).records
  group.request(0, 'x')
  group.deliver(ofType('accept'))
  assert.is(group.life(2).records.length, length)
  group.assertLevel(2, { writes: 31 })
})

for (const [place, roomBytes] of [
  ['on disk', 2 ** 40],
  ['in memory if its disk is tight', 0],
]) {
  test(`the donor keeps the writes during a copy ${place}`, () => {
    const group = copying()
    group.logs[0].roomBytes = roomBytes
    const copied = group.copied()
    group.write(100)
    assert.is(group.status(0).log.entries > 10, roomBytes === 0)
    group.step(2, copied)
    group.assertLevel(2, { writes: 150, copies: 1 })
  })
}

test('a voter keeps its promise and its accepted values across a copy', () => {
  const group = new DiskGroup(0, { retainedSlots: 100, retainedBytes: 500 })
  group.write(50)
  group.pass(300)
  const copied = group.copied()
  group.request(0, 'y')
  group.settle([0, 2])
  const { ballot } = group.status(2)
  group.step(2, copied)
  assert.equal([group.status(2).ballot, group.status(2).slots.applied], [ballot, copied.store.slot])
  elect(group, 1, [2])
  group.pass(500, [1, 2])
  assert.is(group.life(1).machine.log, `${'x'.repeat(50)}y`)
})

test('a copy is installed only once its version marker is durable', () => {
  const group = copying()
  group.step(2, group.copied(FLOOR_VERSION + 1))
  assert.is(group.life(2).machine.log, '')
  group.sync(2)
  assert.equal(
    [group.life(2).machine.log.length, group.life(2).core.marked],
    [50, FLOOR_VERSION + 1],
  )
})

test('a copy that is not ahead of the log is discarded, and so is its late result', () => {
  const group = copying()
  const copied = group.copied()
  group.step(2, { ...copied, store: { ...copied.store, slot: group.status(2).slots.decided } })
  group.pass(300)
  group.step(2, copied)
  assert.equal(
    [group.copies.map(copy => copy.isAborted), group.life(2).machine.log],
    [[true, false], ''],
  )
})

test('a failed copy is followed by a snapshot', () => {
  const group = copying()
  group.step(2, { type: 'storeCopied', copy: group.copies[0], store: null })
  group.assertLevel(2, { writes: 50, copies: 1 })
})

test('a crash between a new store and its record never makes a superseded accept decided', () => {
  const group = new DiskGroup()
  group.request(0, 'never decided')
  group.settle([0])
  elect(group, 1, [2])
  group.pass(200, [1, 2])
  const { store, records } = group.life(0)
  const { slot, commit } = copyOf({ store: group.life(1).store, replica: 1, rules: 0 }, store)
  assert.is(records.at(-1).slot, slot)
  commit()
  group.lives[0] = group.start(0, 'a0', records, store)
  group.write(2, { leader: 1 })
  assert.is(recover(records, slot).log.first, slot + 1)
})

test.run()
