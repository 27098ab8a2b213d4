// Warns before a join, leave or move that may fill a disk. The change still goes ahead, because the
// estimate is generous and a move may be the only way to relieve a fuller disk.

import { ShardglassError } from '../../server/client/problem.ts'
import { escaped } from '../../server/process/log.ts'
import type { Change } from '../../server/shardmaster/operation.ts'
import { MAY_FILL } from '../../server/shardmaster/plan.ts'
import { warn } from './confirmation.ts'
import type { Session } from './session.ts'

export async function warnOfSpace(session: Session, wanted: Change): Promise<void> {
  if (!['join', 'leave', 'move', 'moves'].includes(wanted.op)) return
  try {
    const { warnings } = await session.shardmasters.plan(wanted)
    for (const text of warnings.filter(one => one.startsWith(MAY_FILL)))
      warn(session, `this change ${escaped(text)}: see shardctl cancel`)
  } catch (error) {
    // The change itself reports why it cannot be made.
    if (!(error instanceof ShardglassError)) throw error
  }
}
