// The chaos run of the CI tier: leaders are killed while clients work and shards move.

import { suite } from 'uvu'
import { shortChaos } from '../../support/cluster/chaos-program.ts'
import { sized } from '../../support/size.ts'

const test = suite('chaos, leaders')

test('no write is lost and no response is wrong: kill-leader', () =>
  shortChaos('kill-leader', sized(6, 10)))

test.run()
