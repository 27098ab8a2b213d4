// Decodes and validates the configurations and plans in the shardmasters' JSON responses.

import { DecodeError } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import type { Schema } from '../../base/schema.ts'
import type { Config, ShardMove } from '../../shardmaster/config/config.ts'
import {
  addresses,
  fromJson,
  type PendingHandoff,
  type Placement,
  pendingHandoffs,
  placement,
  shardMoves,
} from '../../shardmaster/config/schema.ts'
import type { Plan } from '../../shardmaster/operation.ts'

/** A numbered assignment of shards to groups. `cause` is the change that led to it, for display. */
export type ConfigView = Placement & {
  readonly cause: Readonly<Record<string, unknown>>
  /** Wall time of the decision in ms since 1970, 0 where unknown. */
  readonly at: number
}

/** What a change would do. `base` is the number of the configuration that it was planned on. */
export type PlanView = Pick<Plan, 'base' | 'warnings'> & Readonly<Record<string, unknown>>

/** Decodes a configuration; null if the value is malformed. */
export function decodeConfig(value: unknown): ConfigView | null {
  if (!isRecord(value)) return null
  const found = decodeOrNull(placement, { ...value })
  if (found === null || found.shards.length === 0) return null
  // Accept any object as the cause: a newer server may have causes unknown to this client.
  const { cause, at } = value
  return { ...found, cause: isRecord(cause) ? cause : {}, at: typeof at === 'number' ? at : 0 }
}

/** Gid → base URLs, from a response of `/v1/members`; null if the response is malformed. */
export function decodeMembers(value: unknown): Config['groups'] | null {
  return isRecord(value) ? decodeOrNull(addresses, value.groups) : null
}

/** Decodes the list of unfinished shard moves; null if the value is malformed. */
export function decodeHandoffs(value: unknown): readonly PendingHandoff[] | null {
  return isRecord(value) ? decodeOrNull(pendingHandoffs, value.handoffs) : null
}

/** Decodes a plan; null if the value is malformed. */
export function decodePlan(value: unknown): PlanView | null {
  if (!isRecord(value)) return null
  const { base, warnings } = value
  if (typeof base !== 'number' || !isTexts(warnings)) return null
  return { ...value, base, warnings }
}

/** The moves in a plan's `change`, including entries that only pin a shard to its current group. */
export function movesOfChange({ change }: PlanView): readonly ShardMove[] {
  return (isRecord(change) ? decodeOrNull(shardMoves, change.moves) : null) ?? []
}

export function decodeOrNull<T>(schema: Schema<T>, value: unknown): T | null {
  try {
    return fromJson(schema, value)
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

function isTexts(value: unknown): value is string[] {
  return Array.isArray(value) && value.every(item => typeof item === 'string')
}
