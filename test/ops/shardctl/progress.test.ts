// The progress of a command whose standard error is no terminal.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Progress } from '../../../ops/shardctl/progress.ts'

const test = suite('progress')

test('a log gets a line every 30 s', () => {
  let now = 0
  performance.now = () => now
  const lines = []
  const progress = new Progress({ isJson: true }, line => lines.push(line))
  for (; now <= 70_000; now += 1_000) progress.show(`at ${now}`)
  delete performance.now
  assert.equal(lines, ['at 30000', 'at 60000'])
})

test.run()
