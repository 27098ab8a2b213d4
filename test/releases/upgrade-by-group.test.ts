// An upgrade from the last release, one group at a time.

import { suite } from 'uvu'
import { RELEASES } from '../support/releases/releases.ts'
import { upgradeByGroup } from '../support/releases/upgrade-by-group.ts'

const test = suite('upgrade group by group')
const release = RELEASES.at(-1)

test(`shards move, every feature works and a replica is added after an upgrade from ${release}`, () =>
  upgradeByGroup(release))

test.run()
