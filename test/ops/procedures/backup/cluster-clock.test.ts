import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ClusterClock } from '../../../../ops/procedures/backup/cluster-clock.ts'

const test = suite("the cluster's clock")
const HOUR = 3_600_000

/** How many hours the local clock seems ahead, given how many each node's is. */
function skewWith(...hours) {
  const clock = new ClusterClock()
  for (const [node, ahead] of hours.entries()) {
    const sentAt = performance.now()
    const date = ahead === null ? undefined : new Date(Date.now() + ahead * HOUR).toUTCString()
    clock.observe(`http://${node}`, { type: 'answer', status: 200, headers: { date } }, sentAt)
  }
  return clock.skewMs === 0 ? 'none' : Math.round(clock.skewMs / HOUR)
}

test('the local clock counts while half of the nodes agree with it, or none shows its time', () => {
  assert.deepEqual(
    [skewWith(), skewWith(null), skewWith(0), skewWith(0, 9000)],
    new Array(4).fill('none'),
  )
})

test('otherwise the median node counts, so one wrong node does not', () => {
  assert.deepEqual([skewWith(-2), skewWith(2, 2, 0), skewWith(-2, -2, 9000)], [2, -2, 2])
})

test.run()
