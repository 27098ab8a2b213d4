// How far back the backups reach, and each job with its age, its size and its restore points.

import {
  type ScheduleStatus,
  settingsText,
  stateText,
} from '../../ops/cluster-state/backup-schedule.ts'
import type { LastBackup } from '../../ops/cluster-state/last-backup.ts'
import type { Session } from '../auth/session.ts'
import { ago, bytes, seconds, time } from './format.ts'
import { visible } from './html.ts'
import { Csrf, Empty, Panel, Time } from './layout.tsx'

type BackupJob = NonNullable<LastBackup['jobs']>[number]

export const RETIRE_JOB_PATH = '/settings/retire-backup-job'

/** With an admin's `session`, the panel also retires jobs and says how to restore. */
export function BackupPanel(props: {
  readonly last: LastBackup | null
  readonly schedule: ScheduleStatus | null
  /** No shardmaster has responded, so there may be jobs that `last` lacks. */
  readonly isUnknown?: boolean
  readonly nowMs: number
  readonly session?: Session
}) {
  const { last, schedule, nowMs, session } = props
  const jobs = last?.jobs ?? []
  if (last === null && props.isUnknown)
    return (
      <Panel title="Backups">
        <Empty>Not known: no shardmaster has responded.</Empty>
      </Panel>
    )
  return (
    <Panel title="Backups" class="backup-jobs">
      {jobs.length === 0 && schedule === null && (
        <Empty>
          No job is recorded. Make a backup with <code class="command">shardctl backup FILE</code>.
        </Empty>
      )}
      <Reach jobs={jobs} nowMs={nowMs} />
      {schedule !== null && <Schedule status={schedule} />}
      {jobs.map(job => (
        <div class="upkeep-row">
          <Job job={job} nowMs={nowMs} />
          {session !== undefined && <Retire name={job.name} session={session} />}
        </div>
      ))}
      {session !== undefined && <Commands hasJobs={jobs.length > 0 || schedule !== null} />}
    </Panel>
  )
}

/** A job reports only what it holds now, so the older files of single backups are not known. */
function Reach({ jobs, nowMs }: { readonly jobs: readonly BackupJob[]; readonly nowMs: number }) {
  const extents = jobs.flatMap(({ extent }) => extent ?? [])
  if (extents.length === 0) return null
  const age = (ms: number): string => seconds(Math.round(Math.max(0, nowMs - ms) / 1000))
  const oldest = Math.min(...extents.map(({ from }) => from))
  const newest = Math.max(...extents.map(({ to }) => to))
  return (
    <p>
      Known restore points reach back <b>{age(oldest)}</b>
      {`. The newest is ${age(newest)} old.`}
    </p>
  )
}

function Schedule({ status }: { readonly status: ScheduleStatus }) {
  const { schedule, state } = status
  return (
    <p class="backup-schedule">
      Backups to <code>{visible(schedule.url)}</code>{' '}
      <span class={state === 'failing' || state === 'paused' ? 'warn' : ''}>
        {visible(stateText(status))}
      </span>
      <br />
      <span class="dim">{settingsText(schedule)}</span>
    </p>
  )
}

function Job({ job, nowMs }: { readonly job: BackupJob; readonly nowMs: number }) {
  return (
    <p>
      <b>{visible(job.name)}</b> <Time ms={job.at} text={ago(job.at, nowMs)} />
      {job.extent && ` · ${bytes(job.extent.bytes)}`} · <Deadline {...job} nowMs={nowMs} />
      {job.isHousekeepingFailing && <b class="warn"> · cannot delete old backups</b>}
      <br />
      <span class="dim">
        <RestorePoints {...job} />
      </span>
    </p>
  )
}

function Retire({ name, session }: { readonly name: string; readonly session: Session }) {
  return (
    <form method="post" action={RETIRE_JOB_PATH}>
      <Csrf session={session} />
      <input type="hidden" name="job" value={name} />
      <button class="quiet" type="submit" aria-label={visible(`Retire ${name}`)}>
        Retire…
      </button>
    </form>
  )
}

function Commands({ hasJobs }: { readonly hasJobs: boolean }) {
  return hasJobs ? (
    <p class="dim">
      Restore with <code class="command">shardctl restore PATH</code>, adding{' '}
      <code class="command">--at TIME</code> for an earlier point.
    </p>
  ) : (
    <p class="dim">
      To restore to any moment, run{' '}
      <code class="command">shardctl backup schedule s3://BUCKET/PATH</code>, or keep{' '}
      <code class="command">shardctl backup --follow DIR</code> running on a machine outside the
      cluster.
    </p>
  )
}

function RestorePoints({ extent, at }: BackupJob) {
  const moment = (ms: number, suffix = ' UTC') => <Time ms={ms} text={time(ms) + suffix} />
  if (extent === undefined) return <>Recorded {moment(at)}; size and restore points unknown</>
  if (extent.from === extent.to) return <>Restores to {moment(extent.to)}</>
  return (
    <>
      Restore points from {moment(extent.from, '')} to {moment(extent.to)}
    </>
  )
}

function Deadline({ at, alertAfterMs, nowMs }: BackupJob & { readonly nowMs: number }) {
  const inMs = at + alertAfterMs - nowMs
  const span = seconds(Math.round(Math.abs(inMs) / 1000))
  if (alertAfterMs === 0) return <span>no deadline</span>
  return inMs < 0 ? (
    <b class="warn deadline">{`overdue by ${span}`}</b>
  ) : (
    <span class="deadline">{`next due within ${span}`}</span>
  )
}
