// Rejects the recovery or abandonment of a group that is still alive. Only a group's leader polls
// the shardmasters for configurations, and a leader steps down without a majority. So a recent poll
// proves that a majority is alive, even if the operator cannot reach it.

import { GROUP_SILENT_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { rejectionCode } from '../../base/released-texts.ts'
import { isSupersededBy, rootLogId } from '../../paxos/forced-recovery.ts'
import type { Config } from '../config/config.ts'
import type { AnyChange, ShardmasterReply } from '../operation.ts'
import { isRecoveryChange, type RecoveryChange } from './change.ts'
import { readIncarnation, UNKNOWN_INCARNATION } from './incarnations.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store' | 'rules'>

/** The last words of a rejection that may soon pass. Frozen (base/released-texts.ts). */
export const RETRY_HINT = `if it has just failed, retry in ${GROUP_SILENT_MS / 1000} s`

/** Whether a recovery was rejected only because its group was alive a moment ago. */
export function isTransientRejection(detail: string): boolean {
  return rejectionCode(detail) === 'group-alive'
}

export class RecoveryGuard {
  /** Gid → the time of its last poll, µs. */
  private readonly polledAt = new Map<number, number>()
  /** When leadership last changed, µs. Only the leader receives all polls. */
  private leadsSince = 0

  onLeadership({ now }: Context): void {
    this.leadsSince = now.micros
  }

  /**
   * Records a poll as a sign of life, unless it comes from an incarnation that was replaced or that
   * bootstrapped on empty disks.
   */
  onPoll(gid: number, poll: { life?: string; after: number }, { now, store }: Context): void {
    const { id } = readIncarnation(store, gid)
    const { life = poll.after < 0 ? '' : id } = poll
    if (id === '' || id === life || isSupersededBy(id, life)) this.polledAt.set(gid, now.micros)
  }

  /** Why the change must not be proposed now; null if it may be. */
  refusal(change: AnyChange, latest: Config, context: Context): ShardmasterReply | null {
    const detail = isRecoveryChange(change) ? this.whyNot(change, context) : null
    return detail === null
      ? null
      : { type: 'refused', kind: 'conflict', detail, latest: latest.num }
  }

  private whyNot(change: RecoveryChange, context: Context): string | null {
    if (change.op !== 'reopen' && !(change.gid > 0 && change.gid < 2 ** 31)) return null
    const alive = change.op === 'reopen' ? null : this.signOfLife(change.gid, context)
    if (alive !== null) return `${alive}; ${RETRY_HINT}`
    if (change.op !== 'recover' || change.replica === null) return null
    const { id } = readIncarnation(context.store, change.gid)
    if (id === '' || id === UNKNOWN_INCARNATION || rootLogId(id) === rootLogId(change.formation))
      return null
    return `replica ${change.gid}/${change.replica} does not have the data that its group is known by`
  }

  private signOfLife(gid: number, { now }: Context): string | null {
    const since = now.micros - GROUP_SILENT_MS * 1000
    if ((this.polledAt.get(gid) ?? since) > since) {
      return `the shardmasters still hear a majority of group ${gid}, so nothing is lost: check the network`
    }
    if (this.leadsSince <= since) return null
    return `the shardmasters have a new leader, which cannot tell yet whether group ${gid} is alive`
  }
}
