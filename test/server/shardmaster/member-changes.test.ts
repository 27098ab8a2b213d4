// The checks on a change of a group's replicas.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  editMembers,
  isDurableOnMajority,
  problemOfMembers,
} from '../../../server/shardmaster/members/member-changes.ts'

const test = suite('changes of members')
const [A, B, C] = ['a', 'b', 'c'].map(host => `http://${host}:1`)

test('an edit gives the new list, or names its mistake', () => {
  const cases = [
    [[A, B], [0, 1], { op: 'add', url: C }, [A, B, C]],
    [['', B], [0, 1], { op: 'add', url: C }, ['', B, C]],
    [['', B], [1], { op: 'add', url: C }, [C, B]],
    [[A, B], [0, 1], { op: 'replace', replica: 0, url: C }, ['', B, C]],
    [[A, B], [0, 1], { op: 'remove', replica: 1 }, [A, '']],
    [[A], [0], { op: 'address', replica: 0, url: C }, [C]],
    [[A, ''], [0], { op: 'remove', replica: 1 }, 'there is no replica 7/1'],
    [[A], [0], { op: 'remove', replica: 0 }, '7/0 is the last replica: use shardctl leave 7'],
    [[A], [0], { op: 'replace', replica: 0, url: C }, '7/0 is the only replica'],
    [[A, B], [0, 1], { op: 'replace', replica: 0, url: 'HTTP://A:1/' }, 'already has that address'],
  ]
  for (const [servers, voters, edit, expected] of cases) {
    const result = editMembers({ gid: 7, servers, voters }, edit)
    if (typeof expected === 'string') assert.match(result, expected)
    else assert.equal(result, expected)
  }
})

test('a list may not give a new replica the id of a voter pending removal', () => {
  const members = { gid: 7, servers: ['', B], voters: [0, 1] }
  assert.is(problemOfMembers(members, [C, B]), '7/0 still votes: give the new replica the id 2')
  assert.is(problemOfMembers(members, ['', B, C]), null)
})

test('a slot is durable once more than half of the voters have flushed it', () => {
  const flushed = [9, 8, null, 9]
  assert.not(isDurableOnMajority([0, 1, 2], 9, id => flushed[id]))
  assert.not(isDurableOnMajority([0, 1, 2, 3], 9, id => flushed[id]))
  assert.ok(isDurableOnMajority([0, 1, 3], 9, id => flushed[id]))
})

test.run()
