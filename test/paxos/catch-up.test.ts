// Whom a replica asks for what it has missed.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup, passLosing } from '../support/directed-group.ts'

const test = suite('catching up')

test('after a silent replica it asks the one that told of decisions, not the next silent one', () => {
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

test.run()
