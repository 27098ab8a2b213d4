// How far back each retention class of the archive reaches, for shardctl and the Traces page.

import type {
  ArchiveStatus,
  ClassRetention,
  RetentionClass,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { columns } from './cluster-view.ts'
import { bytesText, durationText, timeText } from './format.ts'

export type RetentionRow = ClassRetention & {
  readonly contents: string
  /** Such as `4 h 12 min`. */
  readonly reach: string
}

const CONTENTS: Readonly<Record<RetentionClass, string>> = {
  rare: 'elections, restarts, configurations, handoffs',
  failed: 'failed requests, abandoned instances',
  slow: '50 ms or longer, and catch-ups',
  ordinary: 'all other spans; evicted first',
  overflow: 'rare, failed or slow spans of a flood; evicted first',
  unclassified: 'spans stored by an earlier release',
}

export function retentionRows(status: ArchiveStatus, nowMs: number): readonly RetentionRow[] {
  const { spans, bytes, oldestMicros, bounds } = status
  const classes: readonly ClassRetention[] = status.retention ?? [
    { class: 'unclassified', spans, bytes, oldestMicros },
  ]
  return classes
    .filter(row => row.spans > 0 || (row.class !== 'overflow' && row.class !== 'unclassified'))
    .map(row => {
      const contents = CONTENTS[row.class]
      if (row.oldestMicros === null) return { ...row, contents, reach: 'empty' }
      // A span such as a leader's term can start before the retention period; cap the reach.
      const since = Math.max(row.oldestMicros, (nowMs - bounds.ageMsMax) * 1000)
      return {
        ...row,
        contents,
        oldestMicros: since,
        reach: durationText(Math.max(0, nowMs * 1000 - since)),
      }
    })
}

export function usageText({ bytes, bounds }: ArchiveStatus, sizeText = bytesText): string {
  const period = durationText(bounds.ageMsMax * 1000)
  return `${sizeText(bytes)} of ${sizeText(bounds.bytesMax)} used, retention period ${period}`
}

export function retentionText(status: ArchiveStatus, nowMs: number): string {
  const rows = retentionRows(status, nowMs).map(row => [
    row.class,
    row.reach,
    row.oldestMicros === null ? '-' : timeText(row.oldestMicros).slice(0, 19),
    String(row.spans),
    bytesText(row.bytes),
    row.contents,
  ])
  const head = ['CLASS', 'REACHES BACK', 'TO (UTC)', 'SPANS', 'SIZE', 'CONTENTS']
  const refusal = status.refusing === null ? '' : `\nnew spans are rejected: ${status.refusing}`
  return `${usageText(status)}${refusal}\n${columns([head, ...rows, ...keyHistoryRows(status, nowMs)])}`
}

function keyHistoryRows({ keyHistory }: ArchiveStatus, nowMs: number): readonly string[][] {
  if (keyHistory === undefined || keyHistory.oldestMs === null) return []
  const { oldestMs, bytes } = keyHistory
  const reach = durationText(Math.max(0, nowMs - oldestMs) * 1000)
  const since = timeText(oldestMs * 1000).slice(0, 19)
  return [['key history', reach, since, '-', bytesText(bytes), 'who wrote each key, and when']]
}
