// Serves the requests of a backup process in one group. A backup is consistent as of one instant,
// its cut. For a cut, the backup process logs a `fence` command in every group, waits for all of
// them, and then logs a `release` in each. If no group applied anything else in between, there was
// an instant at which all groups had the state that their releases report.

import { assert } from '../../base/assert.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader } from '../../base/store.ts'
import type { ConfigTracker } from '../config/tracker.ts'
import type { PacedRequests } from '../paced-requests.ts'
import type { GroupState } from '../state.ts'
import { encodeCommand } from '../wire/command.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { BackupCommand } from './command.ts'
import { Fences } from './fences.ts'
import { LOCKED_BYTES_MAX, openTransactions } from './open-transactions.ts'
import {
  type BackupReply,
  type BackupRequest,
  type BackupResult,
  type GroupReport,
  type ReadStep,
  refused,
} from './protocol.ts'
import { scanPage } from './scan.ts'
import { encodeShardTable } from './shard-table.ts'

type Context = MachineContext<ShardkvReply>
type Paced = Pick<PacedRequests, 'charge'>

export class Backups {
  /**
   * The last slot with a command other than `backup`; an upper bound after a restart or snapshot.
   */
  changedAt = 0
  private readonly state: GroupState
  private readonly configs: ConfigTracker
  private readonly fences = new Fences()

  constructor(state: GroupState, configs: ConfigTracker) {
    this.state = state
    this.configs = configs
  }

  load(): void {
    this.changedAt = this.state.slot
    this.state.journal.stop()
  }

  get wakeAt(): number {
    return Math.min(this.fences.endsAt, this.state.journal.endsAt)
  }

  tick(context: Context): void {
    const { micros } = context.now
    if (micros >= this.fences.endsAt) this.fences.releaseAll(context)
    if (micros >= this.state.journal.endsAt) this.state.journal.stop()
  }

  onLeadership(context: Context): void {
    this.fences.releaseAll(context)
  }

  onRequest(id: number, request: BackupRequest, paced: Paced, context: Context): void {
    const result = this.handle(id, request, paced, context)
    if (result !== null) context.reply(id, { type: 'backup', result })
  }

  /** Runs or proposes a step. Returns null if the response follows when its command is applied. */
  private handle(
    id: number,
    { gid, step }: BackupRequest,
    paced: Paced,
    context: Context,
  ): BackupResult | null {
    if (gid !== this.state.gid) return { type: 'redirect', leader: null }
    if (step.op === 'read') return this.read(step, paced, context)
    const refusal = this.refusal(context)
    if (refusal !== null) return refusal
    const fenceSlot = step.op === 'release' ? step.slot : 0
    const command = encodeCommand({ type: 'backup', op: step.op, fenceSlot })
    const isTaken = context.propose(command, id, true) === 'taken'
    if (step.op === 'fence' && isTaken) this.fences.raise(step.cut, step.pauseMs, context)
    if (step.op === 'release') this.fences.release(step.cut, context)
    return isTaken ? null : refused('is overloaded')
  }

  private refusal(context: Context): BackupResult | null {
    if (!context.isLeader) return redirect(context)
    if (this.configs.isDataMissing) return refused('has lost its data')
    if (this.state.recovery.isFenced) return refused('was replaced by a recovery')
    if (this.state.isRestoring) return refused('is being restored')
    if (this.state.config === null) return refused('has no configuration yet')
    return null
  }

  apply(command: BackupCommand, store: StoreReader, context: Context): BackupReply {
    this.state.journal.renew(context.now.micros)
    const result = this.refusal(context) ?? this.resultOf(command, store, context)
    return { type: 'backup', result }
  }

  private resultOf(
    { op, fenceSlot }: BackupCommand,
    store: StoreReader,
    context: Context,
  ): BackupResult {
    assert(this.changedAt <= this.state.slot, 'a cut knows only applied changes', this.changedAt)
    if (op === 'track') return { type: 'tracked', report: this.report(context) }
    if (op === 'fence') return { type: 'fenced', slot: this.state.slot }
    if (this.changedAt > fenceSlot) return refused('resumed writes before the cut was complete')
    const open = openTransactions(this.state, store, context.now.micros)
    if (open === null) return refused(`has over ${LOCKED_BYTES_MAX >> 20} MiB of locked writes`)
    return { type: 'released', report: this.report(context), ...open }
  }

  private report(context: Context): GroupReport {
    const { state } = this
    const gids = new Set([state.gid, ...[...state.moving].map(shard => state.shard(shard).gid)])
    return {
      epoch: this.epoch(context),
      slot: state.slot,
      config: state.config?.num ?? 0,
      shardCount: state.config?.shards.length ?? 0,
      shards: encodeShardTable(state, context.now.micros),
      peers: [...state.servers].filter(([gid]) => gids.has(gid)),
    }
  }

  private epoch({ life }: Context): string {
    return `${life}/${this.state.recovery.epoch}`
  }

  /**
   * Reads a page of changes and keys. Any replica may do so: whatever it has applied is decided,
   * and the page names its slot.
   */
  private read(step: ReadStep, paced: Paced, context: Context): BackupResult {
    const { state } = this
    if (step.epoch !== this.epoch(context) || state.slot < step.slotMin) return redirect(context)
    const found = state.journal.read(step.from, step.changeBytes)
    if (found === null) return { type: 'gap' }
    const { changes, isAll } = found
    if (!isAll) return { type: 'page', changes, slot: null, parts: [], missing: [] }
    const cost = context.pacer.stepCost('backup', context.now.micros)
    const { work, ...scanned } = scanPage(step, cost, state, context.store)
    if (work.bytes > 0) paced.charge('backup', work, context)
    return { type: 'page', changes, slot: state.slot, ...scanned }
  }
}

function redirect({ leader }: Context): BackupResult {
  return { type: 'redirect', leader }
}
