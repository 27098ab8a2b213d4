// Clusters of real processes with wrong clocks and without file handles, under clients and moves.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'

const test = suite('chaos, resources')

for (const fault of ['clock-jump', 'out-of-handles']) {
  test(`no write is lost and no response is wrong: ${fault}`, () => shortChaos(fault))
}

test.run()
