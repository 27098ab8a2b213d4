import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Gathering } from '../../../server/http/routes/keyspace-gathering.ts'
import { until } from '../../support/until.ts'

const test = suite('the gathering of renewals')

function rig() {
  const gathering = new Gathering()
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

test.run()
