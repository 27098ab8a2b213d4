// The age of the last backup, on the overview.

import type { LastBackup } from '../model/backups.ts'
import { ago } from './format.ts'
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
          None seen yet. Make one with <code>shardctl backup FILE</code>.
        </Empty>
      ) : (
        <p>
          <Time ms={last.at} text={ago(last.at, nowMs)} />
        </p>
      )}
    </Panel>
  )
}
