// Decodes the progress of an upgrade to a newer cluster version from the shardmasters' JSON.

import { DecodeError } from '../base/bytes.ts'
import { flag, list, nullable, object, type Schema, text, uint } from '../base/schema.ts'
import type { GroupUpgrade, UpgradeView } from '../shardmaster/operation.ts'

/**
 * `rules` is the cluster version. Replicas are named `GROUP/REPLICA`; group 0 is the shardmasters.
 */
export type UpgradeState = Omit<UpgradeView, 'waitsFor' | 'without'> & {
  readonly waitsFor: readonly string[]
  readonly without: readonly string[]
}

const MANY = Number.POSITIVE_INFINITY
const names = list(text(32), MANY)
const member = object<GroupUpgrade['members'][number]>({
  replica: uint,
  knows: nullable(uint),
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

/** Null if the value is malformed. */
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

/** Every group is at the newest cluster version, or has had all its replicas declared lost. */
export function isFinished({ groups, newest, without }: UpgradeState): boolean {
  return groups.every(({ gid, rules, members }) => {
    if (rules !== null) return rules >= newest
    return (
      members.length > 0 && members.every(({ replica }) => without.includes(`${gid}/${replica}`))
    )
  })
}
