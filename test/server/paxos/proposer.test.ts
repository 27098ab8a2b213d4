// What a leader proposes, and which votes it counts.
// Each case is forced message by message.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, ledGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('proposer')

test('a put is decided in one round trip, and the followers learn it with the next message', () => {
  const group = ledGroup()
  const id = group.request(0, 'x')
  assert.equal(
    group.wire.map(item => item.message.type),
    ['accept', 'accept'],
  )
  group.settle()
  assert.is(group.replies.get(id)?.log, 'x')
  group.pass(20)
  assert.equal(
    group.lives.map(life => life.machine.log),
    ['x', 'x', 'x'],
  )
})

test('a leader counts its own vote only when its own record is durable', () => {
  const group = ledGroup()
  const id = group.request(0, 'x')
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.drop(ofType('accept'))
  group.sync(1)
  group.deliver(ofType('accepted'))
  assert.is(group.replies.get(id), undefined)
  group.sync(0)
  assert.is(group.replies.get(id)?.log, 'x')
})

test('a duplicate accepted message counts once', () => {
  const group = ledGroup(5)
  const id = group.request(0, 'x')
  group.deliver(item => item.to === 1 && ofType('accept')(item))
  group.drop(ofType('accept'))
  group.sync(1)
  const [vote] = group.drop(ofType('accepted'))
  assert.ok(vote)
  group.inject(vote)
  group.inject(vote)
  group.inject(vote)
  group.sync(0)
  assert.is(group.replies.get(id), undefined)
})

test('a leader that is told of its own open slot as decided goes on with the next', () => {
  const group = new DirectedGroup(3, { pipelineSlots: 1 })
  group.campaign(0)
  group.settle()
  const first = group.request(0, 'x')
  const [accept] = group.drop(ofType('accept'))
  assert.ok(accept?.message.type === 'accept')
  const { slot, value } = accept.message
  const entries = [{ slot, value }]
  const from = { gid: 1, replica: 1, incarnation: 'a1' }
  const message = { type: 'entries' as const, from: slot, entries, first: 1, decided: slot }
  group.inject({ from, to: 0, message })
  assert.is(group.replies.get(first)?.log, 'x', 'its waiter is answered')
  const second = group.request(0, 'y')
  group.settle()
  assert.is(group.replies.get(second)?.log, 'xy')
})

test('a leader that is told of a decision not its own steps down, and proposes nothing there', () => {
  const group = ledGroup()
  const slot = group.status(0).slots.decided + 1
  const [value] = group.life(1).records.flatMap(one => (one.type === 'accept' ? [one.value] : []))
  assert.ok(value)
  const from = { gid: 1, replica: 1, incarnation: 'a1' }
  const entries = [{ slot, value }]
  const message = { type: 'entries' as const, from: slot, entries, first: 1, decided: slot }
  const input = { type: 'message' as const, from, message }
  group.step(0, input, { type: 'request', id: 99, request: 'x' })
  assert.is.not(group.status(0).role, 'leader')
  assert.is(group.replies.get(99)?.type, 'notLeader')
  assert.is(group.life(0).machine.log, '')
})

test.run()
