// Clusters of real processes whose networks are cut, under clients and moves.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'

const test = suite('chaos, partitions')

for (const fault of ['cut-leader', 'cut-bridge', 'one-way']) {
  test(`no write is lost and no response is wrong: ${fault}`, () => shortChaos(fault))
}

test.run()
