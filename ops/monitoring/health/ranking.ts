// The order of findings: by what clients feel, then by level, then by the alert's kind. Ties keep
// the order in which the alerts are declared.

import { type Alert, KINDS } from '../alerts/alert.ts'
import { IMPACTS, type Impact, type Level } from '../alerts/findings/verdict.ts'

export type Rank = { readonly impact: Impact; readonly level: Level; readonly kind: Alert['kind'] }

const LEVELS: readonly Level[] = ['bad', 'warn', 'unknown', 'note']
const SEVERITY_LEVELS = { critical: 'bad', warning: 'warn', info: 'note' } as const
/** The conditions that say that a group or a shard does not serve. */
const OUTAGES: readonly (string | undefined)[] = [
  'ShardglassQuorumLost',
  'ShardglassNoLeader',
  'ShardglassDataMissing',
  'ShardglassRecoveryStuck',
  'ShardglassShardNoOwner',
  'ShardglassShardsUnassigned',
  'MinorityView',
  'NoReplicaRuns',
  'NoGroups',
]

/** Whether a finding, or its recorded event, states an outage. */
export function statesOutage(one: {
  readonly condition?: string | undefined
  readonly level: Level
}): boolean {
  return one.level === 'bad' && OUTAGES.includes(one.condition)
}

/** The rank that an alert declares, before its symptoms and circumstances are considered. */
export function rankOf({ impact = 'none', severity, kind }: Alert): Rank {
  return { impact, level: SEVERITY_LEVELS[severity], kind }
}

export function byRank(one: Rank, other: Rank): number {
  return (
    IMPACTS.indexOf(one.impact) - IMPACTS.indexOf(other.impact) ||
    LEVELS.indexOf(one.level) - LEVELS.indexOf(other.level) ||
    KINDS.indexOf(one.kind) - KINDS.indexOf(other.kind)
  )
}

export function worstImpact(impacts: readonly Impact[]): Impact {
  return IMPACTS.find(impact => impacts.includes(impact)) ?? 'none'
}
