import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PATIENCE_MS_MAX, Patience } from '../../../server/network/patience.ts'

const test = suite('patience with slow peers')

test('two late pongs lengthen the wait for a while, and one does not', () => {
  const patience = new Patience()
  patience.onPong(0, 1_000)
  assert.is(patience.waitMs(1_000), 0)
  patience.onPong(2_000, 3_000)
  assert.equal([patience.waitMs(3_000), patience.waitMs(30_000)], [PATIENCE_MS_MAX, 0])
})

test.run()
