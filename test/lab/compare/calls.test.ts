import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { callLines, isClose, medianRun } from './calls.ts'

const test = suite('the table of calls')

const PARTS = ['front', 'hosts', 'rest']
/** Each process uses a tenth of a core. */
const IDLE = [
  { cpuSeconds: [1, 1, 1], windowSeconds: 10 },
  { cpuSeconds: [1], windowSeconds: 10 },
]

/** The lines of 1,000 operations within 10 s, which cost etcd 1 ms each. */
function linesAt(cpuSeconds, ours = {}, kind = {}) {
  const usage = { windowSeconds: 10, seconds: 2, operations: 1_000 }
  const sides = [
    { ...usage, cpuSeconds, ...ours },
    { ...usage, cpuSeconds: [2] },
  ]
  return callLines({ row: 'calls-grpc-get', work: 'get', callers: 1, sides, ...kind }, IDLE, PARTS)
}

test('a row is met up to three times the CPU that etcd uses above idle', () => {
  const [line] = linesAt([3, 2, 1])
  assert.equal([line.ours, line.theirs], ['3.00 ms, 500/s', '1.00 ms, 500/s'])
  assert.equal(line.note, 'front 2.00 ms, hosts 1.00 ms, archives 0 µs, rest 0 µs')
  assert.equal([line.isMet, linesAt([3, 2.1, 1])[0].isMet], [true, false])
})

test('processes that use less than at idle do not pay for others', () => {
  assert.is(linesAt([3, 2.1, 0])[0].isMet, false)
})

test('a missed aim fails no run, but a failed call does', () => {
  assert.is(linesAt([9, 9, 1], {}, { isAim: true })[0].isMet, null)
  const [line] = linesAt(null, { trouble: 'wrong response' }, { isAim: true })
  assert.equal([line.ours, line.isMet, line.note], ['FAILED', false, 'wrong response'])
})

test('a row near the bound, on either side, is judged by the median of its runs', () => {
  const runAt = (ratio: number) => linesAt([1 + ratio, 1, 1])
  assert.equal([2.2, 2.3, 3.9, 4.1].map(runAt).map(isClose), [false, true, true, false])
  assert.is(medianRun([2.9, 3.3, 3.1].map(runAt))[0].isMet, false)
  assert.is(medianRun([3.3, 2.5, 2.9].map(runAt))[0].isMet, true)
  const failed = linesAt(null, { trouble: 'wrong response' })
  assert.is(medianRun([runAt(2.5), failed, runAt(2.5)]), failed)
})

test('watchers that resume are also bounded in time', () => {
  const verdicts = (seconds: number) =>
    linesAt([1, 1, 1], { seconds, operations: 1 }, { isResume: true }).map(({ isMet }) => isMet)
  assert.equal(verdicts(3), [true, true])
  assert.equal(verdicts(3.1), [true, false])
})

test.run()
