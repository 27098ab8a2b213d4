// The wording of audit results, shared by the dashboard and shardctl.

import { SILENT_MS } from './ownership.ts'
import type { AuditReport, Check, LogCoverage } from './report.ts'
import { isOpen } from './violations.ts'

type Wording = {
  readonly rule: string
  /** What is counted, in the singular. */
  readonly unit: string
  /** How to describe what the check has not seen. */
  readonly unseen: readonly [unit: string, why: string]
  readonly remedy: string
}

export const WORDING: Readonly<Record<Check, Wording>> = {
  quorum: {
    rule: 'Each decision had a quorum of its voters',
    unit: 'decision',
    unseen: ['decision', 'without a usable span'],
    remedy:
      'Stop the node that decided it, check which build it runs, and take a backup. Acknowledged writes may be lost at the next election.',
  },
  ownership: {
    rule: 'One group serves each shard',
    unit: 'report',
    unseen: ['shard', `not reported for ${SILENT_MS / 1000} s`],
    remedy:
      'Stop the replicas that should not serve these shards (see shardctl config), and save their writes with shardctl backup FILE --dir.',
  },
  configuration: {
    rule: 'A configuration number has one content',
    unit: 'configuration',
    unseen: ['configuration', 'never reported'],
    remedy:
      'Make no further changes, and switch off shardmasters that a recovery has replaced. If groups stay stuck, set the data directories of the shardmasters aside, start them empty, and rebuild them with shardctl recover 0.',
  },
  state: {
    rule: 'Replicas have equal states',
    unit: 'comparison',
    unseen: ['log', 'never compared'],
    remedy:
      'A replica that differs from the majority discards its state and learns it again. Check its disk and memory.',
  },
  handoff: {
    rule: 'A moved shard arrives unchanged',
    unit: 'handoff',
    unseen: ['handoff', 'without a checksum'],
    remedy:
      'The source has kept its copy. Follow ShardglassMovedShardDiffers in the runbook before the shard moves back.',
  },
}

const GAPS_SHOWN = 5
/** Every crash loses a few spans. Beyond this share of the decisions, the summary says so. */
const UNSEEN_SHARE_MAX = 0.05

export type Summary = {
  readonly status: 'clean' | 'violated' | 'unknown'
  readonly text: string
  /** Nothing was found, but much was not seen. */
  readonly isPartial?: true
}

/** Summarizes a report. Without a recent report from any leader, the status is `unknown`. */
export function summaryOf({ violations, checks, logs, at, omitted }: AuditReport): Summary {
  const open = violations.filter(isOpen).length
  if (open > 0) {
    const more = omitted > 0 ? ` The list was full for ${counted(omitted, 'occurrence')}.` : ''
    return { status: 'violated', text: `${counted(open, 'open violation')}.${more}` }
  }
  if (!logs.some(({ reportedAt }) => reportedAt !== null && at - reportedAt < SILENT_MS)) {
    const text = `No leader has reported in the last ${SILENT_MS / 1000} s. The archive needs free space, and nodes must run this release, with --archive and with traces on.`
    return { status: 'unknown', text }
  }
  const { length } = violations
  const text = length === 0 ? 'No violations found.' : `No open violations; ${length} acknowledged.`
  const silent = checks.find(({ check }) => check === 'ownership')?.unseen ?? 0
  const caveat = silent === 0 ? '' : ` No group reports ${counted(silent, 'shard')} at present.`
  const { checked = 0, unseen = 0 } = checks.find(({ check }) => check === 'quorum') ?? {}
  if (unseen <= UNSEEN_SHARE_MAX * (checked + unseen))
    return { status: 'clean', text: text + caveat }
  const share = `${unseen.toLocaleString('en-US')} of ${counted(checked + unseen, 'decision')}`
  const partial = ` ${share} could not be checked: their spans were lost, or went to an archive that does not respond.`
  return { status: 'clean', text: text + caveat + partial, isPartial: true }
}

/** Returns a check's table cells: its rule, what was checked, and what was not seen. */
export function checkCells({ check, checked, unseen }: AuditReport['checks'][number]) {
  const {
    rule,
    unit,
    unseen: [what, why],
  } = WORDING[check]
  const missed = unseen === 0 ? 'none' : `${counted(unseen, what)} ${why}`
  return [rule, counted(checked, unit), missed] as const
}

export function slotsText({ firstSlot, lastSlot }: LogCoverage): string {
  return lastSlot < firstSlot ? 'none yet' : `${firstSlot}-${lastSlot}`
}

export function unseenText({ missing, unverifiable, gaps: all }: LogCoverage): string {
  const gaps = all.slice(-GAPS_SHOWN)
  const ranges = gaps.map(({ from, to }) => (from === to ? from : `${from}-${to}`))
  const shown = gaps.reduce((sum, { from, to }) => sum + to + 1 - from, 0)
  const list = [...(shown < missing ? ['…'] : []), ...ranges].join(', ')
  const parts = [
    ...(missing > 0 ? [`${counted(missing, 'slot')} missing (${list})`] : []),
    ...(unverifiable > 0 ? [`${counted(unverifiable, 'slot')} from an earlier release`] : []),
  ]
  return parts.join('; ') || 'none'
}

export function counted(count: number, unit: string): string {
  return `${count.toLocaleString('en-US')} ${unit}${count === 1 ? '' : 's'}`
}
