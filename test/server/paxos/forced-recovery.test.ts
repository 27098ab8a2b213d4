// A replica continues without the majority of its group, which is lost for good.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { isSupersededBy } from '../../../server/paxos/forced-recovery.ts'
import { DirectedGroup, ofType } from '../../support/core/directed-group.ts'

const test = suite('forced recovery')

/** Replica 2 is behind by one command, which it has accepted, when the others are lost. */
function bereft(): DirectedGroup {
  const quick = { electionMax: 900_000, promoteAfter: 0, replaceAfter: 0 }
  const group = new DirectedGroup(3, quick)
  group.pass(3_000)
  const leader = group.lives.findIndex((_, replica) => group.status(replica).role === 'leader')
  for (const letter of 'abc') group.request(leader, letter)
  group.settle()
  group.request(leader, 'd')
  group.deliver(ofType('accept'))
  for (const replica of [0, 1, 2]) group.sync(replica)
  group.drop(() => true)
  const [left = 0] = [0, 1, 2].filter(replica => replica !== leader)
  group.leaveAlone(left)
  group.pass(2_000, [left])
  assert.is(group.status(left).role, 'leader')
  return group
}

const alone = (group: DirectedGroup) =>
  group.lives.findIndex(({ incarnation }) => incarnation.endsWith('b'))

test('the survivor has all that it accepted, and serves at once', () => {
  const group = bereft()
  const left = alone(group)
  const id = group.request(left, 'e')
  group.settle([left])
  assert.is(group.replies.get(id)?.log, 'abcde')
  assert.is(group.status(left).members.length, 1)
  group.restart(left)
  group.pass(2_000, [left])
  assert.is(group.status(left).role, 'leader', 'and again after a power cut')
})

test('empty replicas learn from the survivor, and vote once they are requested as voters', () => {
  const group = bereft()
  const left = alone(group)
  for (const replica of [0, 1, 2]) if (replica !== left) group.restart(replica, true)
  group.wanted = [0, 1, 2]
  group.request(left, 'e')
  group.pass(5_000)
  assert.equal(
    group.status(left).members.map(({ replica }) => replica),
    [0, 1, 2],
  )
  assert.equal([...new Set(group.lives.map(({ machine }) => machine.log))], ['abcde'])
})

test('a replica that returns with the old log learns of the recovery; neither side counts the other', () => {
  const group = bereft()
  const left = alone(group)
  const others = [0, 1, 2].filter(replica => replica !== left)
  group.told.length = 0
  group.pass(3_000)
  const outdated = group.told.flatMap(({ replica, events }) =>
    events.some(({ type }) => type === 'outdated') ? replica : [],
  )
  assert.equal([...new Set(outdated)].toSorted(), others)
  assert.is(group.status(left).role, 'leader')
  assert.is(group.status(left).members.length, 1)
})

test('of two replicas recovered by force from one log, neither supersedes the other', () => {
  assert.ok(isSupersededBy('a-b', 'a-b+1.cc'))
  assert.ok(isSupersededBy('a-b+1.cc', 'a-b+2.dd'))
  assert.not.ok(isSupersededBy('a-b+1.cc', 'a-b+1.dd'))
  assert.not.ok(isSupersededBy('a-b+1.cc', 'a-b'))
  assert.not.ok(isSupersededBy('a-b', 'x-y+1.cc'))
})

test.run()
