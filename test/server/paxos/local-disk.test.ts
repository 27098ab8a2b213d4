// When a replica reports that it waits for its own disk, so that the host steps it as soon as the
// write is durable. Other writes may be reported later, so a missed case would stall the group.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, elect, ofType } from '../../support/core/directed-group.ts'

const test = suite('waiting for the local disk')

function isAwaited(group: DirectedGroup, replica: number): boolean {
  return group.step(replica).isDurableAwaited
}

function led(): DirectedGroup {
  const group = new DirectedGroup(3)
  elect(group, 0, [1, 2])
  group.settle()
  return group
}

test('a follower waits for its disk until the record that its leader awaits is durable', () => {
  const group = led()
  assert.not(isAwaited(group, 1))
  group.request(0, 'x')
  group.deliver(ofType('accept'))
  assert.ok(isAwaited(group, 1))
  group.sync(1)
  assert.not(isAwaited(group, 1))
})

test('a leader waits for its disk as soon as its own vote would decide', () => {
  const group = led()
  group.request(0, 'x')
  assert.not(isAwaited(group, 0), 'nothing would follow: no follower has voted')
  group.deliver(ofType('accept'))
  group.sync(1)
  group.deliver(ofType('accepted'))
  assert.ok(isAwaited(group, 0))
  const { decided } = group.status(0).slots
  group.sync(0)
  assert.is(group.status(0).slots.decided, decided + 1)
  assert.not(isAwaited(group, 0))
})

test('a leader whose disk is slower than the others waits for it, and does not pile up', () => {
  const group = new DirectedGroup(3, { pipelineBytes: 250, batchOps: 1 })
  elect(group, 0, [1, 2])
  group.settle()
  const ids = Array.from({ length: 10 }, () => group.request(0, 'x'.repeat(80)))
  const answered = () => ids.filter(id => group.replies.get(id)?.type === 'ok').length
  const serveOthers = () => {
    for (let moved = 1; moved > 0;) {
      for (const replica of [1, 2]) group.sync(replica)
      moved = group.deliver(() => true).length
    }
  }
  serveOthers()
  assert.is(answered(), 3)
  assert.ok(isAwaited(group, 0))
  group.sync(0)
  serveOthers()
  assert.is(answered(), 6)
  group.settle()
  assert.is(answered(), 10)
})

test('a leader alone in its group always waits for its disk', () => {
  const group = new DirectedGroup(1)
  group.campaign(0)
  assert.ok(isAwaited(group, 0), 'its own promise')
  group.settle()
  assert.is(group.status(0).role, 'leader')
  group.request(0, 'x')
  assert.ok(isAwaited(group, 0))
})

test.run()
