// Requests to cancel moves, and the sources' reports, at the shardmasters.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { RULES } from '../../../server/base/rules.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { Group } from './group.ts'

const test = suite('cancellations at the shardmasters')
const CANCEL = { op: 'cancel', gid: 2, shards: [], force: false } as const

/** Configuration 2 moves shard 1 from group 1 to group 2. */
function moving(version = 3): Group {
  const masters = new Group({ shardCount: 2 })
  masters.rules = fixedRules(RULES[version])
  masters.begin().join(1)
  masters.join(2)
  poll(masters, 1, [0, 1])
  return masters
}

function poll(masters: Group, gid: number, shards: number[]): void {
  const sizes = shards.map(shard => ({ shard, keys: 0, bytes: 0 }))
  masters.first.receive({ gid, replica: 0 }, { type: 'configPoll', after: 2, sizes })
}

function report(masters: Group, base: number): void {
  const handoffs = [{ shard: 1, config: 2, to: 2, isRequested: true }]
  masters.first.receive({ gid: 1, replica: 0 }, { type: 'movesCancelled', base, handoffs })
}

test('a request moves nothing, and a repeated report is recorded once', () => {
  const masters = moving()
  const requested = masters.change(CANCEL).config
  assert.equal(requested.shards, [1, 2])
  report(masters, 3)
  report(masters, 3)
  const recorded = masters.settle().query()
  assert.equal([recorded.num, recorded.shards], [4, [1, 1]])
  masters.first.restart()
  assert.equal([masters.query(3), masters.query(4)], [requested, recorded])
})

test('where all groups have left, the source is recorded as the holder', () => {
  const masters = moving()
  masters.leave(1)
  masters.leave(2)
  report(masters, 4)
  const { shards, holders } = masters.settle().query()
  assert.equal([shards[1], holders[1]], [0, 1])
})

test('clients and plans are told of the source, also one that has left', () => {
  const masters = moving()
  const warning = () => masters.ask({ type: 'plan', change: CANCEL }).plan.warnings.join()
  assert.match(warning(), 'group 1 keeps up to 1 shard')
  masters.leave(1)
  poll(masters, 1, [0, 1])
  assert.match(warning(), 'group 1 has left and cannot keep its 2 shards')
  assert.equal(masters.ask({ type: 'handoffs' }).handoffs, [
    { from: 1, to: 2, shards: [0, 1], servers: ['http://g1:1', 'http://g1:2'] },
  ])
})

test('force is refused while the destination runs, or has passed a shard on', () => {
  const masters = moving()
  const force = () => masters.change({ ...CANCEL, force: true })
  poll(masters, 2, [])
  assert.match(force().detail, 'group 2 is running')
  masters.pass(GROUP_SILENT_MS)
  poll(masters, 1, [0, 1])
  poll(masters, 3, [1])
  assert.match(force().detail, 'both hold shard 1')
  poll(masters, 3, [])
  assert.ok(force().config.epoch > 0)
})

test('invalid requests are refused, and none enters a log that an older release may read', () => {
  assert.match(moving().change({ ...CANCEL, gid: 9 }).detail, 'no group 9')
  assert.match(moving().change({ ...CANCEL, shards: [2] }).detail, 'from 0 to 1')
  assert.match(moving().change({ ...CANCEL, gid: 0, force: true }).detail, 'name the destination')
  const older = moving(2)
  const { length } = older.settle().log
  assert.match(older.change(CANCEL).detail, 'needs cluster version 3')
  assert.is(older.log.length, length)
})

test.run()
