// A snapshot is of use only with the log behind it, however much is decided while it is on its way.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Settings } from '../../../server/paxos/settings.ts'
import { DirectedGroup, type OnWire, ofType } from '../../support/core/directed-group.ts'

const test = suite('the log behind a snapshot')
const RETAINED = 10
const BY_BYTES = { retainedSlots: 10_000, retainedBytes: 1_000 }

function write(group: DirectedGroup, count: number): void {
  for (let done = 0; done < count; done++) {
    group.request(0, 'x')
    group.settle([0, 1])
  }
}

/** Replica 2 is far behind. The snapshot that it has asked the leader for is on its way, while 50 slots are decided. */
function overtaken(settings: Partial<Settings> = {}): { group: DirectedGroup; chunk: OnWire } {
  const group = new DirectedGroup(3, { retainedSlots: RETAINED, ...settings })
  group.campaign(0)
  group.settle()
  write(group, 50)
  for (let turn = 0; turn < 100; turn++) {
    hop(group)
    const [chunk] = group.drop(ofType('snapshotChunk'))
    if (chunk === undefined) continue
    write(group, 50)
    return { group, chunk }
  }
  throw new Error('no snapshot is sent')
}

/** 20 ms pass, and what is on the wire arrives. */
function hop(group: DirectedGroup): void {
  for (const [replica, life] of group.lives.entries()) {
    life.micros += 20_000
    group.sync(replica)
  }
  group.deliver(() => true)
}

/** Replica 1 leads, and has told replica 2 how far behind that is. */
function handOver(group: DirectedGroup): void {
  group.step(0, { type: 'handOver' })
  group.pass(100, [0, 1])
  assert.is(group.status(1).role, 'leader')
  group.request(1, '')
  group.deliver(ofType('accept'))
}

function assertLevelAfter(group: DirectedGroup, snapshots: number): void {
  const events = group.told.flatMap(({ events }) => events)
  assert.is(events.filter(({ type }) => type === 'snapshotInstalled').length, snapshots)
  assert.is(group.life(2).machine.log, 'x'.repeat(100))
}

test('one snapshot is enough, though more is decided meanwhile than a log usually keeps', () => {
  const { group, chunk } = overtaken()
  group.inject(chunk)
  group.pass(1_000)
  assertLevelAfter(group, 1)
  group.pass(11_000)
  assert.ok(group.status(0).log.entries <= RETAINED, 'and then the log is short again')
})

test('the log is kept for as long as it is being fetched', () => {
  const { group, chunk } = overtaken({ fetchBytes: 1, snapshotIdle: 600_000 })
  group.inject(chunk)
  for (let turn = 0; turn < 200; turn++) hop(group)
  assertLevelAfter(group, 1)
})

test('the log is fetched from the source of the snapshot, though another replica leads by then', () => {
  const { group, chunk } = overtaken()
  handOver(group)
  group.inject(chunk)
  group.pass(1_000)
  assertLevelAfter(group, 1)
})

test('a snapshot source that is gone is not waited for', () => {
  const { group, chunk } = overtaken()
  handOver(group)
  group.inject(chunk)
  group.pass(3_000, [1, 2])
  assertLevelAfter(group, 2)
})

test('the log that is kept for a snapshot has a bound, past which a newer one is sent', () => {
  const { group, chunk } = overtaken({ snapshotLogSlots: 30 })
  assert.ok(group.status(0).log.entries <= RETAINED)
  group.inject(chunk)
  group.pass(1_000)
  assertLevelAfter(group, 2)
})

test('the values that a replica accepts while it awaits a snapshot are bounded in bytes', () => {
  const { group, chunk } = overtaken({ ...BY_BYTES, snapshotLogBytes: 20_000 })
  for (let done = 0; done < 40; done++) {
    group.request(0, 'y'.repeat(1_000))
    group.deliver(ofType('accept'))
    group.settle([0, 1])
  }
  const { bytes } = group.status(2).log
  assert.ok(bytes >= 20_000 && bytes < 21_200, `${bytes} bytes`)
  group.inject(chunk)
  group.pass(1_000)
  assert.is(group.life(2).machine.log, group.life(0).machine.log)
})

test('a replica that has reached that bound and is needed for a quorum votes once it has a snapshot', () => {
  const { group } = overtaken({ ...BY_BYTES, snapshotLogBytes: 1 })
  const id = group.request(0, 'y')
  group.pass(3_000, [0, 2])
  assert.is(group.replies.get(id)?.type, 'ok')
})

test('a replica that catches up through the log meanwhile abandons its snapshot, and votes', () => {
  const group = new DirectedGroup(3, { retainedSlots: RETAINED, snapshotLogBytes: 1 })
  group.campaign(0)
  group.settle()
  const missed: OnWire[] = []
  const isForLast = ({ to }: OnWire): boolean => to === 2
  for (let done = 0; done < 3 * RETAINED; done++) {
    group.request(0, 'x')
    missed.push(...group.drop(isForLast))
    group.settle([0, 1])
  }
  for (let turn = 0; turn < 100 && group.status(2).snapshot === undefined; turn++) hop(group)
  assert.ok(group.status(2).snapshot)
  group.drop(ofType('snapshotFetch'))
  const entries = missed.flatMap(({ message }) => {
    return message.type === 'accept' ? [{ slot: message.slot, value: message.value }] : []
  })
  const { decided } = group.status(0).slots
  const late = { type: 'entries', from: 1, entries, first: 1, decided } as const
  group.inject({ ...(missed[0] as OnWire), message: late })
  group.settle([0, 2])
  assert.is(group.status(2).slots.decided, decided)
  const id = group.request(0, 'y')
  group.pass(3_000, [0, 2])
  assert.is(group.replies.get(id)?.type, 'ok')
  assert.is(group.status(2).snapshot, undefined)
})

test('a replica reports the progress of a snapshot until it is complete', () => {
  const { group, chunk } = overtaken({ snapshotChunkBytes: 1 })
  assert.equal(group.status(2).snapshot, { from: 0, bytes: 0 })
  group.inject(chunk)
  assert.ok(group.status(2).snapshot?.bytes)
  group.pass(1_000)
  assert.is(group.status(2).snapshot, undefined)
})

test.run()
