// Serves snapshot reads (reader.ts) on a group's leader. A view records, in memory, which of a
// reader's keys have changed and which transactions have committed since the reader's last poll.
// A view may be dropped at any time: the next report then tells the reader to start again.

import { assert } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { SNAPSHOT_BYTES_MAX, SNAPSHOT_READS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { LockTable } from '../atomic/lock-table.ts'
import { decodeDecision, type Task, type TaskResult, type Txn } from '../atomic/task.ts'
import { refusalOf } from '../kv/list.ts'
import { decisionRange } from '../layout.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import {
  entryBytes,
  type GroupShards,
  type Poll,
  type Report,
  type SnapshotEntry,
  type SnapshotRequest,
  type SnapshotResult,
} from './protocol.ts'
import { SelectedKeys } from './selected-keys.ts'
import { changesValue, type WritePauses } from './write-pauses.ts'

type Context = MachineContext<ShardkvReply>

type View = {
  readonly keys: SelectedKeys
  /** The group's `servedChanges` when the view was opened. */
  readonly servedChanges: number
  /** The two maps are complete for the slots after this one. */
  slot: number
  /** Selected key → the slot of its last change. */
  readonly changed: Map<ByteString, number>
  /** Transaction → the slot of its commit. */
  readonly committed: Map<string, number>
  /** The approximate size of the two maps. */
  bytes: number
  hasExpired: boolean
  /** When the view is dropped unless it is polled again, µs. */
  idleAt: number
}

/** A view lasts for this many timeouts of a task, which is longer than a reader's round. */
const IDLE_TIMEOUTS = 30
/** A view that outgrows this between two polls is dropped. Its report must fit into a message. */
const VIEW_BYTES_MAX = 1024 * 1024
const RECORD_BYTES = 64

export class SnapshotViews {
  private readonly state: GroupState
  private readonly held: LockTable
  private readonly pauses: WritePauses
  /** By reader, in the order of their last polls. */
  private readonly views = new Map<string, View>()

  constructor(state: GroupState, held: LockTable, pauses: WritePauses) {
    this.state = state
    this.held = held
    this.pauses = pauses
  }

  /** Call this whenever keys may change without `onChange`. */
  clear(): void {
    this.views.clear()
  }

  get wakeAt(): number {
    if (this.views.size === 0) return Number.POSITIVE_INFINITY
    const [oldest] = this.views.values()
    return oldest?.idleAt ?? Number.POSITIVE_INFINITY
  }

  tick({ now }: Context): void {
    for (const [reader, { idleAt }] of this.views) {
      if (now.micros < idleAt) return
      this.views.delete(reader)
    }
  }

  onChange(key: ByteString, isExpired: boolean): void {
    if (this.views.size === 0) return
    for (const [reader, view] of this.views) {
      if (!view.keys.has(key)) continue
      view.hasExpired ||= isExpired
      this.record(reader, view, view.changed, key)
    }
  }

  onTask(task: Task, result: TaskResult): void {
    if (this.views.size === 0 || task.type !== 'decide' || task.others.length === 0) return
    if (result.type !== 'decided' || result.reply.type !== 'ok') return
    const name = nameOf(task.txn)
    for (const [reader, view] of this.views) this.record(reader, view, view.committed, name)
  }

  private record(reader: string, view: View, slots: Map<string, number>, name: string): void {
    if (!slots.has(name)) view.bytes += RECORD_BYTES + name.length
    slots.set(name, this.state.slot)
    if (view.bytes > VIEW_BYTES_MAX) this.views.delete(reader)
  }

  onRequest(id: number, request: SnapshotRequest, context: Context): void {
    const refusal = this.refusal(request, context)
    if (refusal !== null) return context.reply(id, refusal)
    if (request.step.op === 'close') return context.reply(id, this.run(request, context))
    if (context.read(id, request) !== 'taken') context.reply(id, { type: 'overloaded' })
  }

  /** Runs a step. A poll's reply may be sent only once a quorum has confirmed the leader. */
  run(request: SnapshotRequest, context: Context): ShardkvReply {
    const { reader, step } = request
    const refusal = this.refusal(request, context)
    if (refusal !== null) return refusal
    if (step.op === 'close') {
      this.views.delete(reader)
      this.pauses.end(reader, context)
      return { type: 'snapshot', result: { type: 'closed' } }
    }
    // Only a scan is put off: paused writers may be waiting for the later polls.
    if (step.after?.scan !== null && this.state.stepReads.isSpent(context)) {
      return { type: 'overloaded' }
    }
    const view = this.open(reader, step, context)
    if (view === null) return { type: 'overloaded' }
    if (step.pauseMs > 0) this.pauses.begin(reader, view, step.pauseMs, context)
    return { type: 'snapshot', result: this.report(view, step, context) }
  }

  private refusal(request: SnapshotRequest, { isLeader, leader }: Context): ShardkvReply | null {
    if (this.state.isRestoring) return { type: 'restoring' }
    return refusalOf(request, this.state) ?? (isLeader ? null : { type: 'notLeader', leader })
  }

  /** The reader's view, or a new one if a shard has come or gone. Null if there are too many. */
  private open(reader: string, { selection }: Poll, context: Context): View | null {
    const { servedChanges, slot } = this.state
    let view = this.views.get(reader)
    this.views.delete(reader)
    if (this.views.size >= SNAPSHOT_READS_MAX) return null
    if (view?.servedChanges !== servedChanges) {
      const keys = new SelectedKeys(selection, this.state)
      const records = { changed: new Map(), committed: new Map(), bytes: 0 }
      view = { keys, servedChanges, slot, ...records, hasExpired: false, idleAt: 0 }
    }
    view.idleAt = context.now.micros + this.state.taskTimeout.micros(context, IDLE_TIMEOUTS)
    this.views.set(reader, view)
    return view
  }

  private report(view: View, { after }: Poll, context: Context): SnapshotResult {
    const { slot, recovery } = this.state
    assert(
      view.servedChanges === this.state.servedChanges,
      'a view covers the shards that are served',
    )
    const epoch = `${context.life}/${recovery.epoch}`
    const isContinued = after?.epoch === epoch && after.slot >= view.slot
    if (isContinued) forgetUpTo(view, after.slot)
    const changes = isContinued ? changesOf(view, context) : []
    if (changes === null) return { type: 'tooLarge' }
    const position = isContinued ? after.scan : ([0, ''] as const)
    const page = position === null ? null : view.keys.scan(position, context)
    return {
      type: 'report',
      cursor: { epoch, slot, scan: page?.next ?? null },
      restart: isContinued ? null : this.shards(),
      entries: [...changes, ...(page?.entries ?? [])],
      locked: this.lockedIn(view, context),
      committed: isContinued ? [...view.committed.keys()] : this.unfinishedCommits(context),
    }
  }

  private shards(): GroupShards {
    const { state } = this
    const served = this.served(state.shards.keys())
    const peers = new Set([...state.moving].map(shard => state.shard(shard).gid))
    peers.delete(0)
    return { served, lost: served.filter(shard => state.shard(shard).isLost), peers: [...peers] }
  }

  private lockedIn({ keys }: View, { store }: Context): Report['locked'] {
    const locked = new Map<string, number>()
    for (const shard of this.served(this.state.inTransactions)) {
      for (const { txn, item } of this.held.in(shard, store).values()) {
        if (changesValue(item) && keys.has(item.key)) locked.set(nameOf(txn), txn.home)
      }
    }
    return [...locked]
  }

  private unfinishedCommits({ store }: Context): readonly string[] {
    return this.served(this.state.inTransactions).flatMap(shard =>
      Array.from(store.range(decisionRange(shard)), ([, one]) => nameOf(decodeDecision(one).txn)),
    )
  }

  private served(shards: Iterable<number>): readonly number[] {
    return [...shards].filter(shard => isServed(this.state.shard(shard)))
  }
}

/** Drops the records that the reader has acknowledged. */
function forgetUpTo(view: View, slot: number): void {
  view.slot = slot
  for (const slots of [view.changed, view.committed]) {
    for (const [name, at] of slots) {
      if (at > slot) continue
      slots.delete(name)
      view.bytes -= RECORD_BYTES + name.length
      assert(view.bytes >= 0, 'a view forgets only what it has recorded')
    }
  }
}

/** The current entries of the changed keys; null if these alone exceed a snapshot's size. */
function changesOf({ keys, changed }: View, context: Context): readonly SnapshotEntry[] | null {
  const entries: SnapshotEntry[] = []
  let bytes = 0
  for (const key of changed.keys()) {
    const entry = keys.read(key, context)
    bytes += entryBytes(entry)
    if (bytes > SNAPSHOT_BYTES_MAX) return null
    entries.push(entry)
  }
  return entries
}

function nameOf({ client, number, fingerprint }: Txn): string {
  return `${client}/${number}/${fingerprint}`
}
