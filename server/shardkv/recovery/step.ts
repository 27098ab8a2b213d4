// The log commands of a recovery, from cluster version 3 on.

import type { ByteReader } from '../../base/bytes.ts'
import { SHARDS_MAX } from '../../base/limits.ts'
import { list, uint, union, variant } from '../../base/schema.ts'
import { fromJson } from '../../shardmaster/config-schema.ts'
import { type Handoff, handoffs } from './messages.ts'

export type RecoveryStep =
  /** Skips the next key versions, which may have been issued to lost writes. */
  | { readonly type: 'raise'; readonly epoch: number }
  /** This log may lack its end. `config` decided that the group continues with it. */
  | { readonly type: 'begin'; readonly config: number; readonly epoch: number }
  /** The group continues with another log. */
  | { readonly type: 'fence' }
  /** No other group can have these suspended shards. */
  | { readonly type: 'resume'; readonly shards: readonly number[] }
  /** No group can deliver these awaited shards. */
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
