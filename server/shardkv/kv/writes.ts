// Applies a logged write: checks ownership and locks, runs it (write.ts), and updates the group's
// load statistics, expiry schedule and counters.

import type { ByteString } from '../../base/bytes.ts'
import type { Applied, MachineContext } from '../../base/machine.ts'
import type { StoreTransaction } from '../../base/store.ts'
import { blocksWrite, type LockTable } from '../atomic/lock-table.ts'
import type { ChangeTracker } from '../handoff/changes.ts'
import type { Loads } from '../load/loads.ts'
import type { OpenSessions } from '../sessions/open-sessions.ts'
import type { GroupState } from '../state.ts'
import type { RecentChanges } from '../watch/recent.ts'
import type { KeyReply, RefusedReply, RunReply, ShardkvReply } from '../wire/reply.ts'
import { withCounterTtl } from './counter-ttl.ts'
import type { DueKeys } from './expiry.ts'
import type { LoggedWrite } from './operation.ts'
import { runWrite } from './write.ts'

type Context = MachineContext<ShardkvReply>

type Dependencies = {
  readonly state: GroupState
  readonly sessions: OpenSessions
  readonly changes: ChangeTracker
  readonly loads: Loads
  readonly recent: RecentChanges
  readonly dueKeys: DueKeys
  readonly held: LockTable
}

export class Writes {
  private readonly dependencies: Dependencies

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
  }

  run(
    write: LoggedWrite,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): KeyReply {
    const reply = this.apply(write, applied, transaction, context)
    const { state } = this.dependencies
    if (applied.rules.sumsOutcomes) state.outcomes.add(reply)
    if (write.op !== 'add') return reply
    const { now, rules } = context
    return withCounterTtl(reply, write, state, { store: transaction, now, rules })
  }

  private apply(
    write: LoggedWrite,
    applied: Applied,
    transaction: StoreTransaction,
    context: Context,
  ): RunReply | RefusedReply {
    const { state, sessions, changes, loads, recent, dueKeys, held } = this.dependencies
    const shard = state.shardOfKey(write.key)
    const refusal = state.refusal(shard, applied.rules)
    if (refusal !== null || shard === null) return refusal ?? { type: 'noGroup', config: 0 }
    const record = state.shard(shard)
    const lock = record.transactionEntries > 0 ? held.of(shard, write.key, transaction) : null
    const isHeld = lock !== null && blocksWrite(lock, write.op, applied.rules)
    if (isHeld) return { type: 'keyHeld' }
    loads.onApplied(shard, write.key, true, context)
    if (write.ttlMs > 0) {
      state.time.advance(write.time, context)
      dueKeys.note(shard, state.time.latest + write.ttlMs)
    }
    const time = state.time.latest + record.timeOffset
    const changed: ByteString[] | null = record.phase === 'copying' ? [] : null
    const options = { shard, applied, transaction, sessions, recent, time, changed }
    const result = runWrite(write, record, options)
    if (result.isRepeated) context.event({ type: 'requestRepeated', shard })
    else if (result.reply.type === 'conditionFailed') {
      loads.onUnmet(shard, write, result.reply.version, context)
    }
    if (result.reply.type === 'ok' && !result.isRepeated)
      state.writeFeed.add(write.op, shard, write.key)
    if (result.isNewSession) state.sessions.add(shard, 1)
    if (result.isChanged) state.countChanged(shard)
    if (changed !== null) changes.note(shard, changed)
    return result.reply
  }
}
