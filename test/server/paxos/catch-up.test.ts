// Which peer a replica asks for the slots that it has missed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, ofType, passLosing } from '../../support/core/directed-group.ts'

const test = suite('catching up')

test('after an unresponsive peer, a replica fetches from the one that announced decisions', () => {
  const group = new DirectedGroup(5)
  group.campaign(0)
  group.settle()
  group.request(0, 'x')
  group.pass(100, [0, 1, 2, 3])
  group.drop(() => true)
  const asked: number[] = []
  passLosing(group, 3_000, ({ to, message }) => {
    if (message.type !== 'fetch') return message.type === 'accept'
    asked.push(to)
    return asked.length === 1 || to !== 0
  })
  assert.is(group.life(4).machine.log, 'x')
  assert.equal(
    asked.map(replica => replica === 0),
    [true, false, true],
  )
})

test('a peer with no newer slots is not asked in a loop; another is asked after a while', () => {
  const group = new DirectedGroup(3)
  group.campaign(0)
  group.settle()
  const from = { gid: 1, replica: 2, incarnation: 'a2' }
  const ballot = { round: 9, replica: 2, incarnation: 'a2' }
  // It said so before a restart in which it lost what it knew.
  group.inject({ from, to: 1, message: { type: 'preVote', ballot, decided: 50 } })
  const later = () => {
    group.drop(() => true)
    group.life(1).micros += 40_000
    group.step(1, { type: 'tick' })
    return group.wire.filter(ofType('fetch')).map(({ to }) => to)
  }
  assert.equal(later(), [2])
  group.deliver(ofType('fetch'))
  group.deliver(ofType('entries'))
  assert.is(group.wire.filter(ofType('fetch')).length, 0, 'not at once')
  assert.equal(later(), [0])
})

test.run()
