// A read is answered by a leader that a quorum has confirmed since it came.
// Each case is forced message by message.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ledGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('reads')

test('a deposed leader answers no read', () => {
  const group = ledGroup()
  group.request(0, 'old')
  group.settle()
  group.pass(20)
  group.campaign(1)
  group.pass(21_000, [1, 2])
  const write = [1, 2].find(replica => group.status(replica).role === 'leader') ?? 1
  group.request(write, 'new')
  group.settle([1, 2])
  const id = group.request(0, 'read')
  group.pass(21_000)
  assert.is.not(group.replies.get(id)?.type, 'ok')
})

test('a read waits for a confirmation that left after it came', () => {
  const group = ledGroup()
  const first = group.request(0, 'read')
  assert.is(group.replies.get(first), undefined)
  const second = group.request(0, 'read')
  group.deliver(ofType('heartbeat'))
  group.deliver(ofType('heartbeatReply'))
  assert.is(group.replies.get(first)?.type, 'ok')
  assert.is(group.replies.get(second), undefined, 'the first confirmation was older')
  group.deliver(ofType('heartbeat'))
  group.deliver(ofType('heartbeatReply'))
  assert.is(group.replies.get(second)?.type, 'ok')
})

test('a read executes during its confirmation round, and is answered after it', () => {
  const group = ledGroup()
  group.request(0, 'a')
  group.settle()
  const id = group.request(0, 'read')
  group.request(0, 'b')
  group.deliver(ofType('accept'))
  for (const replica of [0, 1, 2]) group.sync(replica)
  assert.is(group.replies.get(id), undefined)
  group.deliver(ofType('accepted'))
  assert.is(group.life(0).machine.log, 'ab')
  assert.equal(group.replies.get(id), { type: 'ok', log: 'a' })
})

test.run()
