// The last backup as the shardmasters report it.

import type { Seen } from './metrics-reader.ts'

export type LastBackup = { readonly at: number; readonly alertAfterMs: number }

/** A shardmaster that is behind reports an older one. */
export function lastBackupOf(scrapes: readonly Seen[]): LastBackup | null {
  const reported = scrapes.flatMap(({ at, scrape: { backup } }) => {
    const age = backup.ageSeconds
    const alertAfterMs = 1000 * backup.alertAfterSeconds
    return age < 0 ? [] : { at: Math.round(at - 1000 * age), alertAfterMs }
  })
  return reported.sort((one, other) => other.at - one.at)[0] ?? null
}
