// Configurations and plans as the shardmasters' JSON carries them, checked before they are used.

import { DecodeError } from '../base/bytes.ts'
import { isRecord } from '../base/json.ts'
import type { Schema } from '../base/schema.ts'
import type { Config, ShardMove } from '../shardmaster/config.ts'
import {
  addresses,
  fromJson,
  type Placement,
  pendingHandoffs,
  placement,
  shardMoves,
} from '../shardmaster/config-schema.ts'
import type { PendingHandoff } from '../shardmaster/holdings.ts'
import type { Plan } from '../shardmaster/operation.ts'
import { pinnedBalance } from '../shardmaster/pinned-balance.ts'

/** The parts of a configuration that a client relies on; the rest is shown to people as it came. */
export type ConfigView = Placement & {
  readonly cause: Readonly<Record<string, unknown>>
  /** Wall time of the decision in ms since 1970, 0 where unknown. */
  readonly at: number
}

/** A plan as it came, with the parts that are used checked. */
export type PlanView = Pick<Plan, 'base' | 'warnings'> & Readonly<Record<string, unknown>>

/** Null when it is not a configuration. */
export function decodeConfig(value: unknown): ConfigView | null {
  if (!isRecord(value)) return null
  const found = decodeOrNull(placement, { ...value })
  if (found === null || found.shards.length === 0) return null
  // A newer server may have causes that this client does not know.
  const { cause, at } = value
  return { ...found, cause: isRecord(cause) ? cause : {}, at: typeof at === 'number' ? at : 0 }
}

/** gid → base URLs, as `/v1/members` says them; null when it is none of that. */
export function decodeMembers(value: unknown): Config['groups'] | null {
  return isRecord(value) ? decodeOrNull(addresses, value.groups) : null
}

/** Null when it is not a list of unfinished moves. */
export function decodeHandoffs(value: unknown): readonly PendingHandoff[] | null {
  return isRecord(value) ? decodeOrNull(pendingHandoffs, value.handoffs) : null
}

/** Null when it is not a plan. */
export function decodePlan(value: unknown): PlanView | null {
  if (!isRecord(value)) return null
  const { base, warnings } = value
  if (typeof base !== 'number' || !isTexts(warnings)) return null
  return { ...value, base, warnings }
}

/** The moves of a plan's `change`, including shards that it only pins. */
export function movesOfChange({ change }: PlanView): readonly ShardMove[] {
  return (isRecord(change) ? decodeOrNull(shardMoves, change.moves) : null) ?? []
}

/** As `?pin=true` returns it. It is computed here because older shardmasters reject that parameter. */
export function withPins(plan: PlanView): PlanView {
  const heavy = decodeOrNull(shardMoves, plan.heavy ?? []) ?? []
  return { ...plan, ...pinnedBalance(movesOfChange(plan), { heavy, warnings: plan.warnings }) }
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
