// Pins the shards of a balancing plan to their groups, so that later joins and leaves do not undo
// the plan. Pinning only the shards that move is not enough: a hot shard usually stays where it is,
// and the next join or leave would give its group more shards again (rebalance.ts spares only
// groups with a pinned shard).

import { warningCode } from '../../base/released-texts.ts'
import type { ShardMove } from '../config/config.ts'
import type { Plan } from '../operation.ts'

/**
 * The `change` and `warnings` of a balancing plan that pins both the shards that it moves and the
 * `heavy` ones, each of which alone exceeds a group's fair share.
 */
export function pinnedBalance(
  moved: readonly ShardMove[],
  { heavy = [], warnings }: Pick<Plan, 'heavy' | 'warnings'>,
): Pick<Plan, 'change' | 'warnings'> {
  const byShard = new Map([...moved, ...heavy].map(move => [move.shard, move]))
  const moves = [...byShard.values()].sort((one, other) => one.shard - other.shard)
  const obsolete: readonly unknown[] = moves.length === 0 ? [] : ['uneven', 'unchanged']
  return {
    change: { op: 'moves', moves, pin: true },
    warnings: warnings.filter(text => !obsolete.includes(warningCode(text))),
  }
}
