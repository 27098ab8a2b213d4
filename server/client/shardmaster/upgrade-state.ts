// Decodes the progress of an upgrade to a newer cluster version from the shardmasters' JSON.

import { lenient } from '../../base/lenient-schema.ts'
import { type UpgradeState, upgradeState } from '../../shardmaster/upgrade-view.ts'

export type { UpgradeState }

/** Decodes the progress of an upgrade; null if the value is malformed. */
export const decodeUpgrade = lenient(upgradeState)

/**
 * Whether every group is at the newest cluster version. A group that has not reported counts if all
 * its replicas were excluded from the upgrade.
 */
export function isFinished({ groups, newest, without }: UpgradeState): boolean {
  return groups.every(({ gid, rules, members }) => {
    if (rules !== null) return rules >= newest
    return (
      members.length > 0 && members.every(({ replica }) => without.includes(`${gid}/${replica}`))
    )
  })
}
