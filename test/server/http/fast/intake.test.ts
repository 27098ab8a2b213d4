import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Intake } from '../../../../server/http/fast/intake.ts'

const test = suite('intake')

test('a flood starts in order, in turns whose size follows the cost of a request', async () => {
  let now = 0
  const intake = new Intake(() => now)
  const all = Array.from({ length: 1_500 }, (_, at) => at)
  const started = []
  for (const at of all) {
    const start = () => {
      started.push(at)
      now += at < 542 ? 1 : 0
    }
    if (intake.tryStart()) start()
    else intake.defer(start)
  }
  const totals = []
  for (let turn = 0; turn < 6; turn++) {
    totals.push(started.length)
    await nextTurn()
  }
  assert.equal(totals, [512, 527, 542, 557, 1_069, 1_500])
  assert.equal(started, all)
})

test.run()
