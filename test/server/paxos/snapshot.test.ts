// A replica that is too far behind for the log is given a whole state.
// Each case is forced message by message.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('snapshot')

/** Replica 2 has missed more than the others' logs keep. */
function farBehind(): DirectedGroup {
  const group = new DirectedGroup(3, { retainedSlots: 10, retainedBytes: 1000 })
  group.campaign(0)
  group.settle()
  for (let count = 0; count < 50; count++) {
    group.request(0, 'x')
    group.settle([0, 1])
  }
  return group
}

test('a replica far behind takes a snapshot and continues with the log', () => {
  const group = farBehind()
  assert.ok(group.status(0).log.entries <= 12, 'a dead replica holds up no trimming')
  group.pass(21_000)
  const { slots } = group.status(2)
  assert.is(slots.applied, group.status(0).slots.applied)
})

test('a snapshot whose source falls silent is asked for elsewhere within three seconds', () => {
  const group = farBehind()
  const { decided } = group.status(0).slots
  const from = { gid: 1, replica: 0, incarnation: 'a0' }
  const ballot = { round: 1, replica: 0, incarnation: 'a0' }
  const message = { type: 'heartbeat', ballot, decided, confirm: 0, sentAt: 0 } as const
  group.inject({ from, to: 2, message })
  group.life(2).micros += 100_000
  group.step(2, { type: 'tick' })
  group.deliver(ofType('fetch'))
  group.deliver(ofType('entries'))
  assert.is(group.drop(ofType('snapshotFetch'))[0]?.to, 0)
  group.drop(() => true)
  let asked = 0
  for (let passed = 0; passed < 3_000; passed += 100) {
    group.life(2).micros += 100_000
    group.step(2, { type: 'tick' })
    asked += group.drop(item => item.to === 1 && ofType('fetch')(item)).length
    group.drop(() => true)
  }
  assert.ok(asked > 0, 'the other one is asked')
})

test('a snapshot writes a marker in the log', () => {
  const group = farBehind()
  group.pass(21_000)
  assert.ok(group.life(2).records.some(record => record.type === 'installed'))
})

test.run()
