// An upgrade is no outage, and neither is the way back, until the operator ends it. More of them:
// npm run lab -- upgrades.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { LAST_RELEASE } from '../support/releases/releases.ts'
import { upgradeUnderLoad } from '../support/releases/rolling-upgrade.ts'

const test = suite('upgrade')
const release = LAST_RELEASE

test(`no request fails while a cluster of ${release} is upgraded, partly rolled back, and finished`, async () => {
  const { failed, acknowledged, moves, entries, rules } = await upgradeUnderLoad(release, 1)
  assert.equal([failed, rules], [0, RULES.length - 1])
  assert.ok(acknowledged > 0 && moves > 0 && entries > 0)
})

test.run()
