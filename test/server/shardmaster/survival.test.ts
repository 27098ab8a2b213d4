// What a group survives around a change of its replicas.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  previewSteps,
  survivalOf,
  survivalText,
} from '../../../server/shardmaster/members/survival.ts'

const test = suite('what a group survives')

/** A letter is an address, `-` an empty place. Nobody answers at `x` and `y`; `s` has lost its disk. */
function survival(before: string, after: string, voters: readonly number[] | null = null) {
  const places = (text: string) => [...text].map(letter => (letter === '-' ? '' : letter))
  const roleAt = (url: string) =>
    url === '' || 'xy'.includes(url) ? null : url === 's' ? 'stranger' : 'follower'
  return survivalOf({ before: places(before), after: places(after), voters, roleAt })
}

const CASES = [
  ['a healthy replica is replaced, and votes until its successor does', 'abc', '-bcd', [1, 1, 1]],
  ['a dead replica is replaced', 'abx', 'ab-d', [0, 0, 1]],
  ['a healthy replica is replaced beside a dead one', 'abx', '-bxd', [0, 0, 0]],
  ['three replicas become five', 'abc', 'abcde', [1, 1, 2]],
  ['five replicas become three', 'abcde', 'abc--', [2, 1, 1]],
  ['a replica moves, and is away meanwhile', 'abc', 'abd', [1, 0, 1]],
  ['a learner has no vote yet, and will have one', 'abs', 'absd', [0, 0, 1]],
  ['the wrong replica is removed', 'abx', '-bx', [0, -1, -1]],
  ['the majority is gone', 'axy', 'a--', [-1, -1, 0]],
] as const

for (const [name, before, after, spares] of CASES) {
  test(name, () => {
    const found = survival(before, after)
    assert.equal([found.now, found.during, found.after], [...spares])
  })
}

test('a listed replica that does not vote yet counts only after the change', () => {
  const { now, after } = survival('abcs', 'abcse', [0, 1, 2])
  assert.equal([now, after], [1, 2])
})

test('unresponsive replicas are named, and a change that would stop the group is shown as waiting', () => {
  const text = survivalText(survival('abx', '-bx'), id => `7/${id}`)
  assert.match(text, 'afterwards no majority; 7/2 does not respond; the group defers')
})

test('a preview names each step, and a differently spelled URL is no move', () => {
  const before = ['http://a:1', 'http://b:1']
  const steps = previewSteps({ before, after: ['http://a:1/', '', 'http://c:1'] }, id => `7/${id}`)
  assert.equal(
    steps.map(step => step.split(' ')[0]),
    ['7/1', '7/2'],
  )
  assert.match(previewSteps({ before, after: before }, String).join(), 'nothing changes')
})

test.run()
