// The messages by which a group locates a shard whose handoff does not finish.

import { list, type MessageOf, message, object, oneOf, uint } from '../../base/schema.ts'
import { isAwaited, isWhole, type ShardState } from '../shard.ts'

/** The move of a shard that configuration `config` asks for. */
export type Handoff = { readonly shard: number; readonly config: number }

/**
 * One group's role in a handoff. `pending`: the group has the shard from before the handoff, or may
 * still get it. `installed`: the group has installed the shard since. `released`: the group has
 * passed the shard on, then or later. `none`: the group is not involved.
 */
export type Sighting = 'pending' | 'installed' | 'released' | 'none'

/** The limit for one message or command; further handoffs follow in the next. */
export const HANDOFFS_MAX = 4_096

export const handoffs = list(object<Handoff>({ shard: uint, config: uint }), HANDOFFS_MAX)

export const RECOVERY_MESSAGES = {
  /** Asks a group about its role in each of the handoffs. Only its leader responds. */
  locateShards: message({ handoffs }, ['shardsLocated']),
  /** The response: one sighting per handoff, in order, as of the configuration `adopted`. */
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
