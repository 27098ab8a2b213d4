// The shardmasters' leader refuses to give up a group that it still hears. Only a group's leader polls, and it steps
// down without a majority: so a poll shows that a majority is alive, whatever the operator can reach.

import { GROUP_SILENT_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import { isSupersededBy, rootLogId } from '../paxos/forced-recovery.ts'
import type { Config } from './config.ts'
import { readLife, UNKNOWN_LIFE } from './incarnations.ts'
import type { AnyChange, ShardmasterReply } from './operation.ts'
import { NEEDS_VERSION_3 } from './recovery.ts'
import { isRecoveryChange, type RecoveryChange } from './recovery-change.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store' | 'rules'>

/** Ends the text of a transient rejection. The shardctl of 78150234 retries by this wording. */
export const RETRY_HINT = `if it has just failed, retry in ${GROUP_SILENT_MS / 1000} s`

export class RecoveryGuard {
  /** gid → its last poll, µs. */
  private readonly heard = new Map<number, number>()
  /** Followers pass polls on to the leader, so only a leader hears all. µs. */
  private leadsSince = 0

  onLeadership({ now }: Context): void {
    this.leadsSince = now.micros
  }

  /** Polls of a log that was replaced, or of one that has formed on empty disks, do not count. */
  onPoll(gid: number, poll: { life?: string; after: number }, { now, store }: Context): void {
    const { id } = readLife(store, gid)
    const { life = poll.after < 0 ? '' : id } = poll
    if (id === '' || id === life || isSupersededBy(id, life)) this.heard.set(gid, now.micros)
  }

  /** Why the change must not be proposed now; null if it may be. */
  refusal(change: AnyChange, latest: Config, context: Context): ShardmasterReply | null {
    if (!isRecoveryChange(change)) return null
    if (change.op !== 'reopen' && !(change.gid > 0 && change.gid < 2 ** 31)) return null
    const refused = { type: 'refused', kind: 'conflict', latest: latest.num } as const
    const alive = change.op === 'reopen' ? null : this.signOfLife(change.gid, context)
    if (alive !== null) return { ...refused, detail: `${alive}; ${RETRY_HINT}`, isTransient: true }
    const detail = this.whyNot(change, context)
    return detail === null ? null : { ...refused, detail }
  }

  private whyNot(change: RecoveryChange, context: Context): string | null {
    if (!context.rules.current.recovers) return NEEDS_VERSION_3
    if (change.op !== 'recover' || change.replica === null) return null
    const { id } = readLife(context.store, change.gid)
    if (id === '' || id === UNKNOWN_LIFE || rootLogId(id) === rootLogId(change.formation))
      return null
    return `replica ${change.gid}/${change.replica} does not have the data that its group is known by`
  }

  private signOfLife(gid: number, { now }: Context): string | null {
    const since = now.micros - GROUP_SILENT_MS * 1000
    if ((this.heard.get(gid) ?? since) > since) {
      return `the shardmasters still hear a majority of group ${gid}, so nothing is lost: check the network`
    }
    if (this.leadsSince <= since) return null
    return `the shardmasters have a new leader, which cannot tell yet whether group ${gid} is alive`
  }
}
