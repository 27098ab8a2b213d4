// Clusters of real processes that are killed, stopped and replaced, under clients and moves.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'

const test = suite('chaos, processes')

for (const fault of [
  'kill-all',
  'pause-leader',
  'grow-and-shrink',
  'overtake',
  'kill-host',
  'fail-in-host',
]) {
  test(`no write is lost and no response is wrong: ${fault}`, () => shortChaos(fault))
}

test.run()
