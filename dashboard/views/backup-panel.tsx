// The age of the last backup, on the overview.

import type { LastBackup } from '../model/backups.ts'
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
          {last.alertAfterMs > 0 && <Due inMs={last.at + last.alertAfterMs - nowMs} />}
        </>
      )}
    </Panel>
  )
}

function Due({ inMs }: { readonly inMs: number }) {
  const span = seconds(Math.round(Math.abs(inMs) / 1000))
  if (inMs < 0) return <p class="warn">{`The next one is overdue by ${span}.`}</p>
  return <p class="dim">{`The next one is due within ${span}.`}</p>
}
