// Reads from the store: keys, and pages of lists. A transaction is acknowledged before its
// participants apply it, so every linearizable read waits for the locked writes that it covers.

import type { ByteString } from '../../base/bytes.ts'
import { GETS_BYTES_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { blocksRead, type Lock, type LockTable } from '../atomic/lock-table.ts'
import type { LockWaits } from '../atomic/lock-waits.ts'
import { dataKey, decodeVersioned } from '../layout.ts'
import type { Loads } from '../load/loads.ts'
import type { PacedRequests } from '../paced-requests.ts'
import type { GroupState } from '../state.ts'
import type { KeyReply, ListedReply, ShardkvReply } from '../wire/reply.ts'
import { locksOnPage } from './list.ts'
import {
  PACED_BYTES_PER_COST,
  type SizesQuery,
  sizesIn,
  VALUE_BYTES_PER_COST,
} from './list-sizes.ts'
import type { ListRequest, ReadRequest } from './operation.ts'
import { pacedListIn } from './paced-list.ts'
import { StepReads } from './step-reads.ts'

type Context = MachineContext<ShardkvReply>

type Dependencies = {
  readonly state: GroupState
  readonly loads: Loads
  readonly held: LockTable
  readonly waits: LockWaits
  readonly paced: Pick<PacedRequests, 'charge'>
}

/** How one read treats locks, and which of its keys count as load. */
type View = {
  /** The read ignores locks that were taken after this slot. */
  readonly asOf: number
  /** Collects the locks that block the read. */
  readonly blockers?: Lock[]
  /** When a read is repeated: the keys that have not been counted as load yet. */
  readonly uncounted?: ReadonlySet<ByteString>
}

const EVERY_LOCK: View = { asOf: Number.POSITIVE_INFINITY }
const NO_LOCK: View = { asOf: -1 }

/** Whether a lock kept the read, or a part of it, from being served. */
export function isBlocked(reply: ShardkvReply): boolean {
  if (reply.type === 'each') return reply.replies.some(isBlocked)
  return reply.type === 'listed' ? reply.lockedAsOf !== undefined : reply.type === 'keyHeld'
}

export class Reads {
  private readonly dependencies: Dependencies
  /** Sizes have their own limit per step, so that they never use up that of the clients. */
  private readonly stepSizes = new StepReads()

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
  }

  read(request: ReadRequest, context: Context, view: View = EVERY_LOCK): ShardkvReply {
    if (this.dependencies.state.stepReads.isSpent(context)) return { type: 'overloaded' }
    if (request.type === 'get') return this.readKey(request.key, context, view)
    if (request.type === 'list') return this.readPage(request, context, view)
    return { type: 'each', replies: this.readAll(request.keys, context, view) }
  }

  readStale(key: ByteString, context: Context): KeyReply {
    if (this.dependencies.state.stepReads.isSpent(context)) return { type: 'overloaded' }
    return { ...this.readKey(key, context, NO_LOCK), staleMicros: context.leaderSilentMicros }
  }

  /**
   * Responds to a read once the locks that block it are gone. A quorum has already confirmed the
   * leader for this read, so any later state may be returned without a second confirmation.
   */
  readWhenReleased(id: number, request: ReadRequest, context: Context): void {
    const { state, waits } = this.dependencies
    const asOf = state.slot
    const locks: Lock[] = []
    const reply = this.read(request, context, { asOf, blockers: locks, uncounted: new Set() })
    const uncounted = new Set(locks.map(({ item }) => item.key))
    const resume = (later: Context) =>
      later.reply(id, this.read(request, later, { asOf, uncounted }))
    const isBatch = request.type === 'gets'
    if (!waits.add({ waiter: 'read', locks, isBatch, resume }, context)) context.reply(id, reply)
  }

  private readPage(request: ListRequest, context: Context, view: View): ShardkvReply {
    const { state, held } = this.dependencies
    if (state.isRestoring) return { type: 'restoring' }
    const asOf = Math.min(view.asOf, request.asOf ?? state.slot)
    const page = pacedListIn(request, this.dependencies, context)
    if (request.sizes !== undefined) return this.withSizes(page, request.sizes, context)
    const locks = locksOnPage({ ...request, asOf }, page, held, context.store)
    if (locks.length === 0) return page
    for (const lock of locks) view.blockers?.push(lock)
    // Nodes that do not know `lockedAsOf` see that shards are missing, and retry too.
    return { ...page, shards: [], entries: [], isWhole: true, lockedAsOf: asOf }
  }

  /** Sizes wait for no lock: they are no snapshot, and a stuck transaction must not hide them. */
  private withSizes(page: ListedReply, query: SizesQuery, context: Context): ShardkvReply {
    const [shard] = page.shards
    if (shard === undefined || page.lost !== undefined) return page
    if (this.stepSizes.isSpent(context)) return { type: 'overloaded' }
    const { state } = this.dependencies
    const timeMs = state.timeAt(shard, context.now.micros)
    const sizes = sizesIn({ shard, timeMs, counts: state.shard(shard) }, query, context)
    this.stepSizes.add(sizes.cost * VALUE_BYTES_PER_COST, context)
    this.dependencies.paced.charge('scan', { bytes: sizes.cost * PACED_BYTES_PER_COST }, context)
    return { ...page, sizes }
  }

  /** Reads several keys. Those beyond a response's size limit get `overloaded`, and are retried. */
  private readAll(keys: readonly ByteString[], context: Context, view: View): readonly KeyReply[] {
    let bytes = 0
    return keys.map(key => {
      if (bytes > GETS_BYTES_MAX) return { type: 'overloaded' }
      const reply = this.readKey(key, context, view)
      bytes += reply.type === 'ok' ? reply.value.length : 0
      return bytes > GETS_BYTES_MAX ? { type: 'overloaded' } : reply
    })
  }

  /**
   * Reads one key. Ownership is checked again, since the shard may have left while the read waited
   * for a quorum to confirm the leader.
   */
  private readKey(key: ByteString, context: Context, view: View): KeyReply {
    const { state, loads, held } = this.dependencies
    const shard = state.shardOfKey(key)
    const refusal = state.refusal(shard, context.rules.current)
    if (refusal !== null || shard === null) return refusal ?? { type: 'noGroup', config: 0 }
    const lock = held.of(shard, key, context.store)
    if (lock !== null && blocksRead(lock, view.asOf)) {
      view.blockers?.push(lock)
      return { type: 'keyHeld' }
    }
    if (view.uncounted?.has(key) !== false) loads.onRead(shard, key, context)
    const { slot } = state
    const stored = context.store.find(dataKey(shard, key))
    if (stored === undefined) return { type: 'noSuchKey', slot }
    state.stepReads.add(stored.length, context)
    const { version, value, dueAt } = decodeVersioned(stored)
    const reply = { type: 'ok', version, value, slot } as const
    if (dueAt === 0) return reply
    return { ...reply, ttlMs: Math.max(0, dueAt - state.timeAt(shard, context.now.micros)) }
  }
}
