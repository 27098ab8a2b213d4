// Decodes the progress of an upgrade to a newer cluster version from the shardmasters' JSON.

import { DecodeError } from '../../base/bytes.ts'
import { flag, list, nullable, object, type Schema, text, uint } from '../../base/schema.ts'
import type { GroupUpgrade, UpgradeView } from '../../shardmaster/operation.ts'

/**
 * The progress of an upgrade. The inherited field `rules` is the cluster version in effect.
 * Replicas are named `GROUP/REPLICA`, where group 0 is the shardmasters.
 */
export type UpgradeState = Omit<UpgradeView, 'waitsFor' | 'without'> & {
  /** Replicas that have not reported, or do not support the newest version. */
  readonly waitsFor: readonly string[]
  /** Replicas that an operator has excluded from the upgrade. */
  readonly without: readonly string[]
}

const MANY = Number.POSITIVE_INFINITY
const names = list(text(32), MANY)
const member = object<GroupUpgrade['members'][number]>({
  replica: uint,
  // The newest cluster version that the replica supports; null if it has not reported one.
  knows: nullable(uint),
  // The cluster version that the replica's log requires.
  marked: uint,
})

const state: Schema<UpgradeState> = object<UpgradeState>({
  rules: uint,
  newest: uint,
  groups: list(
    object<GroupUpgrade>({ gid: uint, rules: nullable(uint), members: list(member, MANY) }),
    MANY,
  ),
  waitsFor: names,
  without: names,
  isHeld: flag,
  startsInMs: nullable(uint),
})

/** Decodes the progress of an upgrade; null if the value is malformed. */
export function decodeUpgrade(value: unknown): UpgradeState | null {
  try {
    return state.decode(value, { bytes: noBytes, isStrict: false, further: 0 })
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

function noBytes(): never {
  throw new DecodeError('there are no bytes in it')
}

/**
 * Whether every group is at the newest cluster version. A group that has not reported counts if all
 * its replicas were excluded from the upgrade.
 */
export function isFinished({ groups, newest, without }: UpgradeState): boolean {
  return groups.every(({ gid, rules, members }) => {
    if (rules !== null) return rules >= newest
    return (
      members.length > 0 && members.every(({ replica }) => without.includes(`${gid}/${replica}`))
    )
  })
}
