// A leader whose messages wait for busy threads proposes small batches at an interval.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATHER_COMMANDS } from '../../../server/base/limits.ts'
import { openBatch } from '../../../server/paxos/batch.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { CommandQueue } from '../../../server/replica/command-queue.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('the interval between batches')

const INTERVAL = 2 ** 15
const BUSY = { transit: [0, 12_000, 12_000] }
let nextId = 1000

function ask(group, count) {
  const request = () => ({ type: 'request', id: nextId++, request: 'x' })
  return group.step(0, ...Array.from({ length: count }, request))
}

function pass(group, micros) {
  for (const life of group.lives) life.micros += micros
}

/** The commands in each slot that is on the wire. */
function sent(group) {
  const slots = new Map(
    group.wire.filter(ofType('accept')).map(({ message }) => [message.slot, message.value]),
  )
  return [...slots.values()].map(value => openBatch(value).count)
}

/** Asks, and lets the turns pass in which the batch could still grow. */
function propose(group, count) {
  ask(group, count)
  return ask(group, 0)
}

/**
 * A group whose slots took these times in turn, µs. Its last batch had `last` commands and began an
 * interval, and no batch of the tests is complete.
 */
function groupAfter({ transit = [0], disk = [0], distance = 0, last = 2 }) {
  const { batchWaitRoundTrip, batchIntervalMax } = DEFAULT_SETTINGS
  const group = new DirectedGroup(3, { batchWaitRoundTrip, batchIntervalMax })
  const inject = group.inject.bind(group)
  group.inject = item => {
    if (item.message.type === 'accepted') pass(group, distance)
    inject(item)
  }
  group.campaign(0)
  group.settle()
  for (let slot = 0; slot < 30; slot++) {
    ask(group, 100)
    pass(group, transit[slot % transit.length])
    group.deliver(ofType('accept'))
    pass(group, disk[slot % disk.length])
    group.settle()
  }
  pass(group, INTERVAL - (group.life(0).micros % INTERVAL))
  propose(group, last)
  pass(group, transit[0])
  group.settle()
  return group
}

test('a busy leader gathers commands until the next multiple of its interval', () => {
  const group = groupAfter(BUSY)
  const dueAt = group.life(0).micros + INTERVAL
  const { wakeAt, isGathering } = propose(group, 2)
  assert.equal([wakeAt, isGathering], [dueAt, false], 'it sleeps')
  pass(group, INTERVAL - 1)
  propose(group, 3)
  assert.equal(group.wire, [], 'nor does the last decision need a message of its own')
  pass(group, 1)
  ask(group, 0)
  assert.equal(sent(group), [5])
})

for (const [subject, history, count] of [
  ['on idle machines', { transit: [200] }, 2],
  ['on idle machines whose disks vary', { disk: [0, 12_000, 12_000] }, 2],
  ['between distant replicas', { ...BUSY, distance: 6_000 }, 2],
  ['of a lone client on busy machines', { ...BUSY, last: 1 }, 1],
  ['that is large enough', BUSY, GATHER_COMMANDS],
] as const) {
  test(`a batch ${subject} waits for no interval`, () => {
    const group = groupAfter(history)
    propose(group, count)
    assert.equal(sent(group), [count])
  })
}

test('two callers wait for the interval although the last batch had one command', () => {
  const group = groupAfter({ ...BUSY, last: 1 })
  propose(group, 2)
  assert.equal(sent(group), [])
})

test('a batch beside bulk work waits for no interval', () => {
  const group = groupAfter(BUSY)
  const { core, micros } = group.life(0)
  core.peer.pacer.spend('move', { bytes: 1 }, micros)
  propose(group, 2)
  assert.equal(sent(group), [2])
})

test("the followers hear of a lone client's decision without an interval", () => {
  const group = groupAfter({ ...BUSY, last: 1 })
  pass(group, DEFAULT_SETTINGS.decideNoticeMax)
  ask(group, 0)
  assert.ok(group.wire.some(ofType('heartbeat')))
})

test('a put that follows a pause waits for no interval', () => {
  const group = groupAfter(BUSY)
  pass(group, INTERVAL)
  propose(group, 1)
  assert.equal(sent(group), [1])
})

test("a batch with one of the group's own commands waits for no interval", () => {
  const queue = new CommandQueue()
  const push = waiter => queue.push({ command: new Uint8Array(1), waiter, at: 0 })
  push(3)
  assert.is(queue.mayFill(true), true)
  push(null)
  assert.is(queue.mayFill(true), false)
})

test.run()
