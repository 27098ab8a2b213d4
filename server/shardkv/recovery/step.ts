// The log commands of a recovery, from cluster version 3 on.

import type { ByteReader } from '../../base/bytes.ts'
import { SHARDS_MAX } from '../../base/limits.ts'
import { list, uint, union, variant } from '../../base/schema.ts'
import { fromJson } from '../../shardmaster/config/schema.ts'
import { type Handoff, handoffs } from './messages.ts'

export type RecoveryStep =
  /** Raises key versions to `epoch`, since lower ones may have been issued to lost writes. */
  | { readonly type: 'raise'; readonly epoch: number }
  /**
   * Suspends all shards, since this log may lack its last entries. Configuration `config` decided
   * that the group continues with this log.
   */
  | { readonly type: 'begin'; readonly config: number; readonly epoch: number }
  /** Stops this log from serving, because the group continues with another log. */
  | { readonly type: 'fence' }
  /** Serves these suspended shards again, because no other group can have them. */
  | { readonly type: 'resume'; readonly shards: readonly number[] }
  /** Declares these awaited shards lost, because no group can deliver them. */
  | { readonly type: 'lose'; readonly handoffs: readonly Handoff[] }

const step = union<RecoveryStep, 'type'>('type', {
  raise: variant({ epoch: uint }),
  begin: variant({ config: uint, epoch: uint }),
  fence: variant({}),
  resume: variant({ shards: list(uint, SHARDS_MAX) }),
  lose: variant({ handoffs }),
})

export function readRecoveryStep(reader: ByteReader): RecoveryStep {
  return fromJson(step, reader.json())
}
