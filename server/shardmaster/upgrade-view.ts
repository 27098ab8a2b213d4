// The progress of an upgrade of the cluster version, between shardmasters and in `GET /v1/upgrade`.

import { anyList } from '../base/lenient-schema.ts'
import { GROUPS_MAX } from '../base/limits.ts'
import {
  described,
  flag,
  list,
  nullable,
  object,
  text,
  uint,
  type ValueOf,
} from '../base/schema.ts'
import { gid } from './config/schema.ts'
import { addresses, memberRules } from './message.ts'

const groupUpgrade = object({
  gid,
  /** The group's cluster version. */
  rules: described(nullable(uint), 'null: the group has not reported it'),
  members: memberRules,
})
export type GroupUpgrade = ValueOf<typeof groupUpgrade>

const fields = {
  rules: described(uint, 'current cluster version'),
  newest: described(uint, 'latest cluster version that this release supports'),
  groups: described(list(groupUpgrade, GROUPS_MAX + 1), 'group 0 is the shardmasters'),
  isHeld: described(flag, 'the upgrade starts only on request'),
  startsInMs: described(nullable(uint), 'time until the automatic upgrade; null: not scheduled'),
}

export const upgradeView = object({ ...fields, waitsFor: addresses, without: addresses })
export type UpgradeView = ValueOf<typeof upgradeView>

const names = anyList(text(32))

/** The API names replicas `GROUP/REPLICA`. */
export const upgradeState = object({
  ...fields,
  waitsFor: described(
    names,
    'replicas (GROUP/REPLICA) not known to support the latest cluster version',
  ),
  without: described(names, 'replicas declared lost'),
})
export type UpgradeState = ValueOf<typeof upgradeState>
