// An upgrade is no outage, and neither is the way back, until the operator ends it. More of them:
// npm run lab -- upgrades.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { RELEASES } from '../support/releases/releases.ts'
import { upgradeUnderLoad } from '../support/releases/rolling-upgrade.ts'
import { upgradeByGroup } from '../support/releases/upgrade-by-group.ts'

const test = suite('upgrade')

for (const release of RELEASES) {
  test(`no request fails while a cluster of ${release} is upgraded, partly rolled back, and finished`, async () => {
    const { failed, acknowledged, moves, entries, rules } = await upgradeUnderLoad(release, 1)
    assert.equal([failed, rules], [0, RULES.length - 1])
    assert.ok(acknowledged > 0 && moves > 0 && entries > 0)
  })
}

for (const release of RELEASES.slice(0, -1)) {
  test(`every feature works after an upgrade from ${release}, one group at a time`, () =>
    upgradeByGroup(release))
}

test.run()
