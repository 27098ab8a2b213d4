import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { conflictPauseMs } from '../../../server/client/atomic/conflict-backoff.ts'

const test = suite('conflict backoff')
const longest = (tries, commitMs, leftMs = 60_000) =>
  conflictPauseMs({ tries, commitMs, leftMs }, 1)

test('the pause doubles from 2 to 32 commits', () => {
  assert.equal(
    [0, 1, 2, 3, 4, 5, 5_000].map(tries => longest(tries, 10)),
    [20, 40, 80, 160, 320, 320, 320],
  )
})

test('one stalled commit costs a pause of a second at most', () => {
  assert.is(longest(4, 4_000), 1_000)
})

test('a call near its deadline pauses less, but does not spin', () => {
  assert.equal(
    [1_200, 240, 1].map(leftMs => longest(9, 100, leftMs)),
    [100, 20, 10],
  )
})

test.run()
