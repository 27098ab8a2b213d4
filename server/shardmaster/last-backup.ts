// When the cluster was last backed up, as reported by the backup process. The record is replicated,
// so the alert on its age survives restarts and elections. From cluster version 4 on each job has
// its own deadline, so that one job's backups do not hide that another has stopped.

import { ByteReader, ByteWriter } from '../base/bytes.ts'
import { anyList, anyText, countOrZero } from '../base/lenient-schema.ts'
import { flag, type ObjectOf, object, optional, type ValueOf } from '../base/schema.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'

const deadlineFields = {
  /** When the backup was reported, ms since 1970 by the shardmasters' clock. */
  at: countOrZero,
  /** The age at which the next backup is overdue; 0: never. */
  alertAfterMs: countOrZero,
}

/** What a job holds: its size, and its first and last restore point in ms since 1970. */
export const backupExtent = object({ bytes: countOrZero, from: countOrZero, to: countOrZero })
const backupJob = object({
  ...deadlineFields,
  name: anyText,
  extent: optional(backupExtent),
  isHousekeepingFailing: optional(flag),
})

/** The last backup of any job. Its deadline is the earliest of all jobs. */
export const lastBackup = object({ ...deadlineFields, jobs: anyList(backupJob) })

type Deadline = ObjectOf<typeof deadlineFields>
export type BackupExtent = ValueOf<typeof backupExtent>
export type BackupJob = ValueOf<typeof backupJob>
export type LastBackup = ValueOf<typeof lastBackup>

/** Reports that the job has just made a backup or, if `alertAfterMs` is null, retires the job. */
export type JobReport = {
  readonly job: string
  readonly alertAfterMs: number | null
  readonly extent?: BackupExtent
  /** The job makes cuts, but cannot delete old chains or begin a new one. From cluster version 6. */
  readonly isHousekeepingFailing?: boolean
}

export const JOB_NAME_CHARS_MAX = 64
export const JOB_NAME = new RegExp(`^[A-Za-z0-9][\\w.-]{0,${JOB_NAME_CHARS_MAX - 1}}$`)
export const JOB_NAME_RULE = `up to ${JOB_NAME_CHARS_MAX} letters, digits and ._-, beginning with a letter or digit`

const KEY = 'backup'
const JOBS_KEY = 'backupJobs'
const EXTENT_PREFIX = 'backupExtent/'
const HOUSEKEEPING_PREFIX = 'backupHousekeeping/'
const HOUR_MS = 3_600_000

/**
 * The job name for a report that has none, because it comes from an older shardctl or cluster
 * version. The default deadlines map to shardctl's default job names, so a job keeps its record
 * through an upgrade.
 */
export function jobOfUnnamed(alertAfterMs: number): string {
  return alertAfterMs > 0 && alertAfterMs <= HOUR_MS ? 'follow' : 'scheduled'
}

export function readLastBackup(store: StoreReader): LastBackup | null {
  const stored = store.get(KEY)
  if (stored === undefined) return null
  const last = readDeadline(new ByteReader(stored))
  const storedJobs = store.get(JOBS_KEY)
  if (storedJobs === undefined)
    return { ...last, jobs: [{ name: jobOfUnnamed(last.alertAfterMs), ...last }] }
  const reader = new ByteReader(storedJobs)
  const jobs: BackupJob[] = []
  while (reader.remaining > 0) {
    const job = { name: reader.text(), ...readDeadline(reader) }
    const extent = store.get(EXTENT_PREFIX + job.name)
    const isHousekeepingFailing = store.get(HOUSEKEEPING_PREFIX + job.name) !== undefined
    jobs.push({
      ...job,
      ...(extent && { extent: readExtent(new ByteReader(extent)) }),
      ...(isHousekeepingFailing && { isHousekeepingFailing }),
    })
  }
  return { ...last, jobs }
}

/** Stores the last backup of any job. Cluster version 3 stores only this record, and no jobs. */
export function writeLastBackup(transaction: StoreTransaction, last: Deadline): void {
  transaction.put(KEY, new ByteWriter().uint(last.at).uint(last.alertAfterMs).done())
}

/** Records a job's backup, or retires the job. Returns why the report is refused, or null. */
export function applyJobReport(
  transaction: StoreTransaction,
  { job: name, alertAfterMs, extent, isHousekeepingFailing }: JobReport,
  { wallMs, jobsMax }: { readonly wallMs: number; readonly jobsMax: number },
): string | null {
  const last = readLastBackup(transaction)
  const before = last?.jobs ?? []
  const jobs = before.filter(job => job.name !== name)
  if (alertAfterMs === null && jobs.length === before.length) {
    return `there is no backup job "${name}": shardctl backup jobs lists them`
  }
  if (jobs.length >= jobsMax) {
    return `there are ${jobsMax} backup jobs already: remove one with shardctl backup retire`
  }
  if (alertAfterMs !== null) jobs.push({ name, at: wallMs, alertAfterMs })
  const writer = new ByteWriter()
  for (const job of jobs.sort((one, other) => (one.name < other.name ? -1 : 1))) {
    writer.text(job.name).uint(job.at).uint(job.alertAfterMs)
  }
  transaction.put(JOBS_KEY, writer.done())
  // An earlier extent says nothing about this backup, which may have replaced the earlier files.
  if (extent === undefined || alertAfterMs === null) transaction.delete(EXTENT_PREFIX + name)
  else transaction.put(EXTENT_PREFIX + name, writeExtent(new ByteWriter(), extent).done())
  if (isHousekeepingFailing) transaction.put(HOUSEKEEPING_PREFIX + name, Uint8Array.of(1))
  else if (before.some(job => job.name === name && job.isHousekeepingFailing))
    transaction.delete(HOUSEKEEPING_PREFIX + name)
  const at = alertAfterMs === null ? (last?.at ?? wallMs) : wallMs
  writeLastBackup(transaction, { at, alertAfterMs: untilFirstDeadline(jobs, at) })
  return null
}

/** The ms from `fromMs` until the first job is overdue, at least 1; 0 if no job has a deadline. */
function untilFirstDeadline(jobs: readonly BackupJob[], fromMs: number): number {
  const left = jobs
    .filter(job => job.alertAfterMs > 0)
    .map(job => job.at - fromMs + job.alertAfterMs)
  return left.length === 0 ? 0 : Math.max(1, Math.min(...left, Number.MAX_SAFE_INTEGER))
}

export function writeExtent(writer: ByteWriter, { bytes, from, to }: BackupExtent): ByteWriter {
  return writer.uint(bytes).uint(from).uint(to)
}

export function readExtent(reader: ByteReader): BackupExtent {
  return { bytes: reader.uint(), from: reader.uint(), to: reader.uint() }
}

function readDeadline(reader: ByteReader): Deadline {
  return { at: reader.uint(), alertAfterMs: reader.uint() }
}
