// Drops a source's copy of a shard that it never handed over, but that is installed elsewhere. That
// happens only if one of the two groups has lost part of its log.

import type { MachineContext } from '../../base/machine.ts'
import { isServed, type ShardState } from '../shard.ts'
import { encodeCommand } from '../wire/command.ts'
import { report } from './apply.ts'

/**
 * Finishes the handoff without sending anything.
 */
export function dropStaleCopy(
  shard: number,
  record: ShardState,
  context: Pick<MachineContext<never>, 'propose' | 'event' | 'isLeader'>,
): void {
  const { config, keys } = record
  context.propose(encodeCommand({ type: 'freeze', config, shard, copy: 0 }), null)
  context.propose(encodeCommand({ type: 'release', config, shard }), null)
  // Keep the data of a shard that was served until now: it may have writes that exist nowhere else.
  if (isServed(record) && keys > 0) {
    context.propose(encodeCommand({ type: 'retain', config, shard }), null)
  }
  report('dropped', [shard], context)
}
