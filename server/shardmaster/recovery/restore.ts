// A restore of the whole cluster from a backup begins with one configuration and ends with another.
// Groups that have adopted the first reject all clients. The second makes the restored data
// visible, or has the groups discard it. No shard moves in between.

import { MESSAGE_TEXT_MAX } from '../../base/limits.ts'
import { integer, object, oneOf, optional, text, uint, type ValueOf } from '../../base/schema.ts'
import { nextEpoch } from '../config/epoch.ts'

export const RESTORE_STEPS = ['begin', 'finish', 'abandon'] as const
export const RESTORE_PHASES = ['loading', 'finished', 'abandoned'] as const
export const BACKUP_ID = /^[\da-f]{64}$/
/**
 * The highest key version that a backup may contain. The limit leaves room below 2^53 for the
 * version floor (epoch.ts) to rise hundreds of times.
 */
export const BACKUP_VERSION_MAX = 2 ** 53 - 2 ** 50

/** The checksum of the backup. */
const backup = text(64, BACKUP_ID)
/** The cluster that was backed up: its identity, or else its name. */
const source = text(MESSAGE_TEXT_MAX)

/** The state of the latest restore, which every later configuration carries on. */
export const restoreSchema = object({
  backup,
  /** The number of the configuration that began the restore. */
  since: uint,
  phase: oneOf(...RESTORE_PHASES),
  /** Recorded by the step `begin`, from cluster version 4 on. */
  source: optional(source),
})
export type Restore = ValueOf<typeof restoreSchema>

export const restoreChangeFields = {
  step: oneOf(...RESTORE_STEPS),
  backup,
  /** The highest key version in the backup. */
  version: integer(0, BACKUP_VERSION_MAX),
  source: optional<string | undefined>(source),
}
export const restoreChange = object({ op: oneOf('restore'), ...restoreChangeFields })
export type RestoreChange = ValueOf<typeof restoreChange>

export const RESTORE_IN_PROGRESS =
  'a restore is in progress: finish it with shardctl restore, or use shardctl restore --abandon'

type Latest = {
  readonly num: number
  readonly shards: readonly number[]
  readonly groups: object
  readonly epoch?: number
  readonly restore?: Restore
}

export function isRestoring(config: Pick<Latest, 'restore'> | null): boolean {
  return config?.restore?.phase === 'loading'
}

/**
 * Whether a new group's join must wait for a restore to end. Such a join is rejected without being
 * logged: the group retries under one request number, and its session would repeat a logged
 * rejection for ever.
 */
export function joinMustWait(latest: Latest, gid: number): boolean {
  return isRestoring(latest) && !Object.hasOwn(latest.groups, gid)
}

/**
 * The fields that a restore step sets in the next configuration, or why the step is refused. Each
 * step raises the epoch, which resets all watches.
 */
export function restoreStep(
  latest: Latest,
  { step, backup, version, source }: RestoreChange,
  wallMs: number,
): Required<Pick<Latest, 'epoch' | 'restore'>> | string {
  const epoch = nextEpoch(Math.max(latest.epoch ?? 0, version), wallMs)
  const { restore } = latest
  if (step === 'begin') {
    if (isRestoring(latest)) return RESTORE_IN_PROGRESS
    if (latest.shards.includes(0)) return 'no group has joined'
    const begun = { backup, since: latest.num + 1, phase: 'loading' } as const
    return { epoch, restore: source === undefined ? begun : { ...begun, source } }
  }
  if (restore?.phase !== 'loading') return 'no restore is in progress'
  if (restore.backup !== backup) return 'the restore in progress is of another backup'
  return { epoch, restore: { ...restore, phase: step === 'finish' ? 'finished' : 'abandoned' } }
}
