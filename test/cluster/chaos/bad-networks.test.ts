// Clusters of real processes whose networks lose packets or are slow, under clients and moves.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'

const test = suite('chaos, bad networks')

for (const fault of ['loss', 'delay']) {
  test(`no write is lost and no response is wrong: ${fault}`, () => shortChaos(fault))
}

test.run()
