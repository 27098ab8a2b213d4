// How a group finds out where a shard is whose handoff does not finish.

import { list, type MessageOf, message, object, oneOf, uint } from '../../base/schema.ts'
import { isAwaited, isWhole, type ShardState } from '../shard.ts'

/** The move of a shard that configuration `config` asks for. */
export type Handoff = { readonly shard: number; readonly config: number }

/**
 * One group's part in a handoff. `pending`: it has the shard from before, or may still get it. `installed`: it has had
 * the shard since. `released`: it has passed the shard on, then or later. `none`: it has no part.
 */
export type Sighting = 'pending' | 'installed' | 'released' | 'none'

/** In one message or command; others follow in the next. */
export const HANDOFFS_MAX = 4_096

export const handoffs = list(object<Handoff>({ shard: uint, config: uint }), HANDOFFS_MAX)

export const RECOVERY_MESSAGES = {
  /** Only a leader responds. */
  locateShards: message({ handoffs }, ['shardsLocated']),
  /** `sightings` are in the order of `handoffs`, as of the configuration `adopted`. */
  shardsLocated: message({
    adopted: uint,
    handoffs,
    sightings: list(oneOf<Sighting>('pending', 'installed', 'released', 'none'), HANDOFFS_MAX),
  }),
}

export type RecoveryMessage = MessageOf<typeof RECOVERY_MESSAGES>

export function sightingOf(record: ShardState, adopted: number, config: number): Sighting {
  if (record.installed >= config) return 'installed'
  const isComing = isAwaited(record) && record.config <= config
  if (adopted < config || isWhole(record) || isComing) return 'pending'
  return record.installed > 0 && record.config >= config ? 'released' : 'none'
}

declare module '../../base/contract.ts' {
  interface Messages {
    readonly recovery: RecoveryMessage
  }
}
