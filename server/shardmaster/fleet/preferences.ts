// What operators have set for the whole fleet: `repair after`, the balancer and the backup's schedule.
// From cluster version 7 on, each agent keeps a copy with its orders, and gives it back to
// shardmasters that have lost data (merge.ts). The copy with the highest revision wins.

import type { Rules } from '../../base/rules.ts'
import { flag, nullable, object, optional, uint, type ValueOf } from '../../base/schema.ts'
import { backupPlan } from './backup-schedule.ts'
import { REPAIR_AFTER_MS } from './registry.ts'
import type { FleetState, Settings } from './state.ts'

export const preferences = object({
  /** The registry's revision at their last change. */
  revision: uint,
  repairAfterMs: uint,
  balancer: object({ isOn: flag, holdMs: uint }),
  backup: optional(nullable(backupPlan)),
})
export type Preferences = ValueOf<typeof preferences>

/** The revision of what was set below cluster version 7. */
const UNDATED = 1

/** The copy for an agent's orders; null while nothing has been set. */
export function preferencesOf(fleet: FleetState, rules: Rules): Preferences | null {
  const { preferredAt, repairAfterMs, balancer, backup } = fleet.settings
  const isSet = preferredAt !== undefined || repairAfterMs !== REPAIR_AFTER_MS || balancer
  if (!rules.keepsPreferences || !isSet) return null
  const revision = preferredAt ?? UNDATED
  return {
    revision,
    repairAfterMs,
    balancer: fleet.balancer,
    ...(backup !== undefined && { backup }),
  }
}

/** An operator's change of the preferences, with its revision. */
export function dated(
  change: Partial<Pick<Settings, 'repairAfterMs' | 'balancer' | 'backup'>>,
  fleet: FleetState,
  rules: Rules,
): Partial<Settings> {
  return rules.keepsPreferences ? { ...change, preferredAt: fleet.settings.revision + 1 } : change
}

/** The settings from an agent's copy if that is newer than the registry's; otherwise none. */
export function learnedFrom(
  copy: Preferences | undefined,
  fleet: FleetState,
  rules: Rules,
): Partial<Settings> {
  if (!rules.keepsPreferences || copy === undefined) return {}
  const { revision, ...settings } = copy
  const isNewer = revision > (fleet.settings.preferredAt ?? 0)
  return isNewer ? { preferredAt: revision, ...settings } : {}
}
