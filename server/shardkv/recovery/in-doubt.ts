// Tracks, in memory, the locks that were held when their group or their coordinator's group was
// recovered. Such locks are resolved like any other. Either side may have forgotten a commit,
// though, so the outcome is reported.

import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type { Lock, LockTable } from '../atomic/lock-table.ts'
import type { Task, TaskResult } from '../atomic/task.ts'
import { isWhole } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { TRANSACTION_OUTCOMES } from './event.ts'

type Reporter = Pick<MachineContext<never>, 'event' | 'isLeader'>

export class LocksInDoubt {
  private readonly state: GroupState
  private readonly held: LockTable
  private readonly locks = new WeakSet<Lock>()

  constructor({ state, held }: { readonly state: GroupState; readonly held: LockTable }) {
    this.state = state
    this.held = held
  }

  onConfig({ cause }: Config, store: StoreReader): void {
    if (cause.op === 'recover' && cause.gid !== this.state.gid) this.onRecovery(cause.gid, store)
  }

  onRecovery(gid: number, store: StoreReader): void {
    const { state } = this
    for (const shard of state.inTransactions) {
      if (!isWhole(state.shard(shard))) continue
      for (const lock of this.held.in(shard, store).values()) {
        if (gid === state.gid || state.config?.shards[lock.txn.home] === gid) this.locks.add(lock)
      }
    }
  }

  has(lock: Lock): boolean {
    return this.locks.has(lock)
  }
}

/**
 * The result of a task in a lost shard, whose locks and decisions are gone with its keys. No other
 * shard may be left waiting.
 */
export function resultInLostShard(task: Task, to: Reporter): TaskResult {
  if (task.type === 'settle') return { type: 'settled', isDone: false }
  if (task.type !== 'finish')
    return { type: 'refused', reply: { type: 'shardLost', shard: task.shard } }
  if (task.isDone) reportResolved('missing', task, to)
  return { type: 'finished' }
}

export function reportResolved(
  outcome: (typeof TRANSACTION_OUTCOMES)[number],
  { txn: { client, number }, shard }: Pick<Task, 'txn' | 'shard'>,
  { event, isLeader }: Reporter,
): void {
  event({ type: 'transactionResolved', outcome, client, number, shard, isLeader })
}
