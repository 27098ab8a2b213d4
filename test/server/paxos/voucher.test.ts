// When the voucher of a forwarded read replaces the round of confirmation.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  DirectedGroup,
  elect,
  ledGroup,
  ofType,
  VOUCHED,
} from '../../support/core/directed-group.ts'

const test = suite('vouchers')

const PROMISED = { round: 1, replica: 0, incarnation: 'a0' }
const forwardedBy = (group, replica) => group.life(replica).core.vouchFor('read')
const claimedBy = (replica, incarnation) =>
  VOUCHED + JSON.stringify({ voter: { replica, incarnation }, promised: PROMISED })
const isAnsweredAtOnce = (group, request) => group.replies.has(group.request(0, request))

test('a read that a voter forwards is answered without a message', () => {
  const group = ledGroup()
  group.request(0, 'a')
  group.settle()
  const id = group.request(0, forwardedBy(group, 1))
  assert.equal([group.replies.get(id), group.wire], [{ type: 'ok', log: 'a' }, []])
  assert.equal(group.told.at(-1).events, [
    { type: 'readsConfirmed', count: 1, waitMicros: 0, path: 'voucher' },
  ])
})

test('a deposed leader answers no read that was forwarded after the election', () => {
  const group = ledGroup()
  elect(group, 1, [2])
  group.settle([1, 2])
  const id = group.request(0, forwardedBy(group, 2))
  group.settle()
  assert.is(group.replies.get(id).type, 'notLeader')
})

test('a late voucher confirms no other read', () => {
  const group = ledGroup()
  const late = forwardedBy(group, 2)
  elect(group, 1, [2])
  group.request(1, 'new')
  group.settle([1, 2])
  const others = [group.request(0, 'read'), group.request(0, 'read')]
  assert.ok(isAnsweredAtOnce(group, late))
  group.settle()
  for (const id of others) assert.is(group.replies.get(id).type, 'notLeader')
})

test('only another voter in its recorded incarnation can vouch', () => {
  const group = ledGroup()
  assert.ok(isAnsweredAtOnce(group, claimedBy(1, 'a1')))
  for (const request of [claimedBy(0, 'a0'), claimedBy(1, 'a1x'), claimedBy(3, 'a3')])
    assert.not(isAnsweredAtOnce(group, request), request)
  group.restart(2, true)
  group.pass(500)
  assert.is(group.status(2).role, 'stranger')
  assert.equal([forwardedBy(group, 0), forwardedBy(group, 2)], ['read', 'read'])
})

test('two of five voters confirm nothing', () => {
  const group = ledGroup(5)
  assert.is(forwardedBy(group, 1), 'read')
  assert.not(isAnsweredAtOnce(group, claimedBy(1, 'a1')))
})

test('a vouched read waits for the slots of earlier leaders', () => {
  const group = ledGroup()
  group.request(0, 'x')
  group.settle()
  elect(group, 2, [1])
  const id = group.request(2, forwardedBy(group, 1))
  assert.not(group.replies.has(id))
  group.settle([1, 2])
  assert.is(group.replies.get(id).log, 'x')
})

test('a voucher counts for nothing while the members change', () => {
  const group = new DirectedGroup(3, {})
  group.campaign(0)
  group.settle()
  group.wanted = [0, 1]
  group.request(0, 'a')
  group.settle()
  assert.ok(isAnsweredAtOnce(group, forwardedBy(group, 1)))
  group.life(0).micros += 200_000
  group.step(0, { type: 'tick' })
  group.deliver(ofType('heartbeat'))
  group.deliver(ofType('heartbeatReply'))
  assert.not(isAnsweredAtOnce(group, forwardedBy(group, 1)), 'proposed')
  group.deliver(ofType('accept'))
  for (const replica of [0, 1]) group.sync(replica)
  group.deliver(ofType('accepted'))
  assert.not(isAnsweredAtOnce(group, forwardedBy(group, 1)), 'decided')
  group.settle()
  assert.is(group.status(0).members.length, 2)
  assert.ok(isAnsweredAtOnce(group, forwardedBy(group, 1)), 'in effect')
})

test.run()
