// Log lines for a group's forced recovery: what became of its shards and transactions.

import type { RecoveryEvent } from '../../shardkv/recovery/event.ts'
import { debug, error, info, type Line, warn } from './line.ts'
import { ranges } from './move-lines.ts'

const LINES = {
  suspended: [warn, 'recovery has begun: shards are suspended until they are reconciled'],
  fenced: [error, 'the group was recovered from another replica: this log serves nothing any more'],
  resumed: [info, 'shards are reconciled and served again'],
  dropped: [warn, 'gave up a shard that another group has already installed'],
  lost: [
    error,
    'shards are lost: no group has their data. Run shardctl reopen to serve them empty',
  ],
  reopened: [warn, 'lost shards are served again, empty'],
  committed: [info, 'committed a transaction that a recovery left in doubt'],
  aborted: [
    warn,
    'aborted a transaction that a recovery left in doubt: other shards may have applied it',
  ],
  missing: [warn, "a committed transaction's writes to this shard were lost"],
} as const

export function recoveryLine(event: RecoveryEvent): Line {
  const [leaderLevel, text] = LINES[event.outcome]
  // Only the leader logs at the full level. `suspended` is the exception, because the surviving
  // replica suspends its shards before it becomes leader.
  const level = event.isLeader || event.outcome === 'suspended' ? leaderLevel : debug
  if (event.type === 'shardsReconciled') return level(text, { shards: ranges([...event.shards]) })
  return level(text, { request: `${event.client}/${event.number}`, shard: event.shard })
}
