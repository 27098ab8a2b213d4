// Clusters of real processes whose disks fail, fill and slow down, under clients and moves.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'

const test = suite('chaos, disks')

for (const fault of ['full-disk', 'slow-disk', 'slow-disks', 'sync-error']) {
  test(`no write is lost and no response is wrong: ${fault}`, () => shortChaos(fault))
}

test.run()
