// Each backup job with its age, its size and the times to which it can restore the cluster.

import type { LastBackup } from '../../ops/views/last-backup.ts'
import { ago, bytes, seconds, time } from './format.ts'
import { visible } from './html.ts'
import { Empty, Panel, Time } from './layout.tsx'

type BackupJob = NonNullable<LastBackup['jobs']>[number]

export function BackupPanel({
  last,
  nowMs,
}: {
  readonly last: LastBackup | null
  readonly nowMs: number
}) {
  // Shardmasters of older releases keep one record for all jobs.
  const jobs = last === null ? [] : (last.jobs ?? [{ ...last, name: 'Last backup' }])
  return (
    <Panel title="Backups" class="backup-jobs">
      {jobs.length === 0 && (
        <Empty>
          No job is recorded. Make a backup with <code class="command">shardctl backup FILE</code>.
        </Empty>
      )}
      {jobs.map(job => (
        <p>
          <b>{visible(job.name)}</b> <Time ms={job.at} text={ago(job.at, nowMs)} />
          {job.extent && ` · ${bytes(job.extent.bytes)}`} · <Deadline {...job} nowMs={nowMs} />
          {job.isHousekeepingFailing && <b class="warn"> · housekeeping fails</b>}
          <br />
          <span class="dim">
            <RestorePoints {...job} />
          </span>
        </p>
      ))}
    </Panel>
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
    <b class="warn">{`overdue by ${span}`}</b>
  ) : (
    <span class="deadline">{`next due within ${span}`}</span>
  )
}
