// A leader delays the next read confirmation for readers that are about to ask, and no longer.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GATHER_READS } from '../../../server/base/limits.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('read batching')

let nextId = 1000

function ledGroup(): DirectedGroup {
  const group = new DirectedGroup(3, { batchWaitReads: GATHER_READS })
  group.campaign(0)
  group.settle()
  return group
}

/** One turn of the leader's event loop, which brings so many reads. */
function ask(group: DirectedGroup, count: number): { isGathering: boolean } {
  const inputs = Array.from({ length: count }, () => {
    return { type: 'request', id: nextId++, request: 'read' } as const
  })
  return group.step(0, ...inputs)
}

function isAsked(group: DirectedGroup): boolean {
  return group.wire.some(ofType('heartbeat'))
}

/** One follower, a quorum with the leader, confirms: returns how many were answered. */
function confirm(group: DirectedGroup): number {
  const { size } = group.replies
  assert.ok(isAsked(group))
  group.deliver(item => item.to === 1 && ofType('heartbeat')(item))
  group.drop(ofType('heartbeat'))
  group.deliver(ofType('heartbeatReply'))
  return group.replies.size - size
}

test('a lone reader does not wait', () => {
  const group = ledGroup()
  for (let count = 0; count < 3; count++) {
    assert.is(ask(group, 1).isGathering, false)
    assert.is(confirm(group), 1)
  }
})

test('readers that alternated come to share one confirmation', () => {
  const group = ledGroup()
  ask(group, 2)
  ask(group, 2)
  assert.is(confirm(group), 2)
  assert.is(isAsked(group), false, 'those who were answered ask again')
  assert.is(ask(group, 1).isGathering, true)
  assert.is(ask(group, 1).isGathering, false)
  assert.is(confirm(group), 4)
})

test('an event-loop turn without a new read ends the wait', () => {
  const group = ledGroup()
  ask(group, 2)
  ask(group, 2)
  confirm(group)
  assert.is(ask(group, 1).isGathering, true)
  assert.is(ask(group, 0).isGathering, false)
  assert.is(confirm(group), 3)
})

test('a large batch of reads does not wait for more', () => {
  const group = ledGroup()
  ask(group, GATHER_READS * 2)
  ask(group, GATHER_READS)
  assert.is(confirm(group), GATHER_READS * 2)
  assert.is(confirm(group), GATHER_READS)
})

test('readers that are gone are forgotten', () => {
  const group = ledGroup()
  ask(group, 8)
  confirm(group)
  let turns = 0
  for (let count = 0; count < 100; count++) {
    turns = 1
    for (let { isGathering } = ask(group, 1); isGathering && turns < 5; turns++) {
      isGathering = ask(group, 0).isGathering
    }
    assert.is(confirm(group), 1)
  }
  assert.is(turns, 1)
})

test.run()
