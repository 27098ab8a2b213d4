// The age of the last backup, on the overview.

import type { LastBackup } from '../../ops/views/last-backup.ts'
import { ago, seconds, time } from './format.ts'
import { Empty, Panel, Time } from './layout.tsx'

export function BackupPanel({
  last,
  nowMs,
}: {
  readonly last: LastBackup | null
  readonly nowMs: number
}) {
  return (
    <Panel title="Last backup">
      {last === null ? (
        <Empty>
          None seen yet. Make one with <code class="command">shardctl backup FILE</code>.
        </Empty>
      ) : (
        <>
          <p>
            <b>{ago(last.at, nowMs)}</b>, at <Time ms={last.at} text={`${time(last.at)} UTC`} />
          </p>
          {(last.jobs ?? [{ ...last, name: null }]).map(job => (
            <Job {...job} nowMs={nowMs} />
          ))}
        </>
      )}
    </Panel>
  )
}

type JobProps = Pick<LastBackup, 'at' | 'alertAfterMs'> & {
  /** The backup job's name; null if the shardmasters' release has no backup jobs. */
  readonly name: string | null
  readonly nowMs: number
}

function Job({ name, at, alertAfterMs, nowMs }: JobProps) {
  const last = name === null ? '' : `Job ${name}: ${ago(at, nowMs)}. `
  const inMs = at + alertAfterMs - nowMs
  const span = seconds(Math.round(Math.abs(inMs) / 1000))
  if (alertAfterMs === 0) return <p class="dim">{`${last}No deadline.`}</p>
  if (inMs < 0) return <p class="warn">{`${last}The next one is overdue by ${span}.`}</p>
  return <p class="dim">{`${last}The next one is due within ${span}.`}</p>
}
