// The continuous backup that the cluster runs by itself, from cluster version 7 on: what an operator
// has set, and what each agent reports about it. controller-backup.ts chooses its machine.
//
// Nothing here is secret. The bucket's credentials are in each machine's environment, and the
// patterns below keep them and private keys out of the log.

import { REASON_LENGTH_MAX } from '../../base/limits.ts'
import {
  described,
  integer,
  list,
  nullable,
  object,
  oneOf,
  optional,
  text,
  uint,
  type ValueOf,
} from '../../base/schema.ts'
import { words } from '../config/schema.ts'

/** The job under which the scheduled backup reports its cuts (../last-backup.ts). */
export const SCHEDULED_JOB = 'cluster'
export const PAUSED_BY_RESTORE = 'a restore'

/** A bucket and a path, without the `@` and `?` that credentials in a URL need. */
export const BUCKET_URL = /^s3:\/\/[a-z\d][a-z\d.-]{1,61}[a-z\d](?:\/[^@?\p{Cc}]+)?$/u
export const BUCKET_URL_CHARS_MAX = 1_000
export const PUBLIC_KEY = /^age1[a-z\d]+$/
/** All keys together: 100 classic ones, or 4 post-quantum ones. Every report and order has them. */
export const KEYS_CHARS_MAX = 8_192
export const INTERVAL_MS_MIN = 100

const interval = integer(INTERVAL_MS_MIN, Number.MAX_SAFE_INTEGER)

export const backupSchedule = object({
  url: text(BUCKET_URL_CHARS_MAX, BUCKET_URL),
  cutEveryMs: interval,
  fullEveryMs: interval,
  alertAfterMs: described(uint, 'when the next cut is overdue; 0: never'),
  keepMs: optional(described(uint, "0: forever; absent: as the folder's earlier backups")),
  recipients: optional(
    described(
      list(text(KEYS_CHARS_MAX, PUBLIC_KEY), KEYS_CHARS_MAX),
      "public age keys; absent: as the folder's earlier backups",
    ),
  ),
  bytesPerSecond: optional(uint),
})
export type BackupSchedule = ValueOf<typeof backupSchedule>

/** A schedule as the registry keeps it. */
export const backupPlan = object({
  schedule: backupSchedule,
  pausedBy: nullable(words),
  /** Rises with each command, even a repeated one, so that agents try the bucket again. */
  revision: uint,
  changedAt: described(uint, 'ms since 1970'),
})
export type BackupPlan = ValueOf<typeof backupPlan>

/**
 * `checking`, then `ready` or `failed`: any machine tries to list the bucket. The backup's machine
 * goes on to `starting` for its first full backup, and to `running`. It is `stalled` while it
 * retries a step, and `failed` once it has given up its chain.
 */
export const backupStanding = object({
  /** That of the plan. */
  revision: uint,
  state: oneOf('checking', 'ready', 'starting', 'running', 'stalled', 'failed'),
  /** The cause of `stalled` or `failed`. */
  problem: optional(text(REASON_LENGTH_MAX)),
})
export type BackupStanding = ValueOf<typeof backupStanding>

/** Null for an agent that does not know the plan. A report on an earlier plan says nothing yet. */
export function standingOn(
  { revision }: BackupPlan,
  report: { readonly backup?: BackupStanding } | null,
): BackupStanding | null {
  if (report?.backup === undefined) return null
  return report.backup.revision === revision ? report.backup : { revision, state: 'checking' }
}
