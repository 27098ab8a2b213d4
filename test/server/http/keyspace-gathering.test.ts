import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Gatherings } from '../../../server/http/routes/keyspace-gathering.ts'
import { txnOf } from '../../../server/shardkv/keyspaces/calls.ts'
import { until } from '../../support/until.ts'

const test = suite('the gathering of unhurried batches')

function rig() {
  const gathering = new Gatherings().of([{ type: 'renew', lease: 1n }])
  /** The `done` of each batch that has started. */
  const started = []
  const add = () => gathering.add(done => started.push(done))
  const end = () => {
    for (const done of started.splice(0)) done()
  }
  return { started, add, end }
}

test('batches that come one after another each start at once', () => {
  const { started, add, end } = rig()
  for (let round = 0; round < 3; round++) {
    add()
    assert.is(started.length, 1)
    end()
  }
})

test('batches that overlap start together, until one has come alone', async () => {
  const { started, add, end } = rig()
  for (let left = 3; left > 0; left--) add()
  assert.is(started.length, 1)
  await until('the others', () => started.length > 1)
  assert.is(started.length, 3)
  end()
  add()
  assert.is(started.length, 0)
  await until('the lone one', () => started.length === 1)
  end()
  add()
  assert.is(started.length, 1)
})

test('a batch with a range, or with the reads of only two watch streams, does not wait', () => {
  const gatherings = new Gatherings()
  const statuses = (count: number) => Array(count).fill({ type: 'status' })
  assert.ok(gatherings.of(statuses(3)))
  assert.is(gatherings.of(statuses(2)), null)
  assert.is(gatherings.of([...statuses(3), txnOf()]), null)
})

test.run()
