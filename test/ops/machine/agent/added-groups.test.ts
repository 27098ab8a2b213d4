// The order in which an agent starts the replicas of groups that were added together.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { AddedGroups } from '../../../../ops/machine/agent/added-groups.ts'

const test = suite('added groups')

const added = gid => ({ gid, since: 7, isNew: true, isLearner: false })
const started = gid => ({ ...added(gid), isNew: false })
const joined = gid => ({ ...started(gid), isLearner: true })

function queue() {
  const groups = new AddedGroups()
  return (now, ...planned) => groups.admit(planned, now).map(({ gid }) => gid)
}

test('the next group starts once the one before has joined', () => {
  const admit = queue()
  assert.equal(admit(0, added(5), added(3), added(4)), [3])
  assert.equal(admit(1_000, added(5), started(3), added(4)), [3])
  assert.equal(admit(2_000, added(5), joined(3), added(4)), [3, 4])
})

test('a group that does not join holds the next up for 20 s', () => {
  const admit = queue()
  admit(0, added(3), added(4), added(5))
  assert.equal(admit(19_999, started(3), added(4), added(5)), [3])
  assert.equal(admit(20_000, started(3), added(4), added(5)), [3, 4])
})

test('repairs, shardmasters and the groups of a first start never wait', () => {
  const others = [{ ...added(8), isLearner: true }, added(0), { ...added(9), since: 0 }]
  assert.equal(queue()(0, added(3), added(4), ...others), [3, 8, 0, 9])
})

test.run()
