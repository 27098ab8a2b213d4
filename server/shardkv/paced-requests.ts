// Holds the requests of backups, restores, prefix deletes and sizes until the host's pacer gives
// them a turn. A sender keeps a few requests in flight and needs no pauses of its own.
//
// To the rest of the machine a held request is one that arrived later, so safety depends on nothing
// here. Each wait is shorter than the sender's timeout, so pacing fails no request.

import { PACED_WAIT_MS_MAX } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import type { BulkKind, BulkWork } from '../base/pacer.ts'
import { asksForSizes, bytesOf, type ShardkvRequest } from './kv/operation.ts'
import type { RestoreLoader } from './restore/loader.ts'
import type { ShardkvReply } from './wire/reply.ts'

type Context = MachineContext<ShardkvReply>
type Run = (id: number, request: ShardkvRequest, context: Context) => void
type Held = { readonly id: number; readonly request: ShardkvRequest; readonly until: number }
/** The requests of one kind in order of arrival, when the next may run, and the last read, µs. */
type Queue = { readonly held: Held[]; turnAt: number; readAt: number }

/** With more held requests of one kind, the next runs at once. Each may be a megabyte. */
export const HELD_MAX = 32
/** The longest wait of a restore's batch, whose sender is more patient than a Clerk. */
export const BATCH_WAIT_MS_MAX = 500
/** A pause that is shorter than a timer's resolution is added to the next one. */
const PAUSE_MICROS_MIN = 1_000
/** How often a held request looks whether a straggler or the store has caught up. */
const POLL_MICROS = 5_000
/** Work beyond this much unpaid time is not charged, or a burst would slow its kind long after. */
const DEBT_MICROS_MAX = 1_000_000

export class PacedRequests {
  wakeAt = Number.POSITIVE_INFINITY
  private readonly queues = new Map<BulkKind, Queue>()
  private readonly loader: Pick<RestoreLoader, 'isEarly'>
  private readonly run: Run

  constructor(loader: Pick<RestoreLoader, 'isEarly'>, run: Run) {
    this.loader = loader
    this.run = run
  }

  /** Runs a request of bulk work now or in its turn. */
  add(id: number, request: ShardkvRequest, context: Context): void {
    const kind = waitsAs(request, context)
    if (kind === null) return this.run(id, request, context)
    const waitMs = request.type === 'restore' ? BATCH_WAIT_MS_MAX : PACED_WAIT_MS_MAX
    this.queueOf(kind).held.push({ id, request, until: context.now.micros + 1000 * waitMs })
    this.tick(context)
  }

  /** Pays for work, which delays the next request of its kind. A read pays once it has run. */
  charge(kind: BulkKind, work: BulkWork, { pacer, now }: Context): void {
    const queue = this.queueOf(kind)
    if (queue.turnAt < now.micros + DEBT_MICROS_MAX)
      queue.turnAt = pacer.spend(kind, work, now.micros)
  }

  tick(context: Context): void {
    const { micros } = context.now
    this.wakeAt = Number.POSITIVE_INFINITY
    for (const [kind, queue] of this.queues) {
      for (let next = this.take(queue, context); next; next = this.take(queue, context)) {
        const work = writtenBy(next.request)
        if (work === null) queue.readAt = micros
        else this.charge(kind, work, context)
        this.run(next.id, next.request, context)
      }
      const mayRunAt = Math.max(queue.turnAt - PAUSE_MICROS_MIN, queue.readAt + 1)
      const lookAt = mayRunAt > micros ? mayRunAt : micros + POLL_MICROS
      for (const { until } of queue.held) this.wakeAt = Math.min(this.wakeAt, lookAt, until)
    }
  }

  /** Removes the request that may run now, if there is one. */
  private take({ held, turnAt, readAt }: Queue, context: Context): Held | undefined {
    const { micros } = context.now
    const index = held.findIndex(
      ({ request }) => request.type !== 'restore' || !this.loader.isEarly(request),
    )
    if (held.length > HELD_MAX || held.some(({ until }) => until <= micros))
      return held.splice(Math.max(0, index), 1)[0]
    const type = held[index]?.request.type
    if (type === undefined || turnAt > micros + PAUSE_MICROS_MIN) return undefined
    const isLogged = type !== 'list' && type !== 'backup'
    // Each read gets a step of its own, so that clients are served in between.
    const mustWait = isLogged
      ? context.hasStraggler || context.store.isFlushBehind
      : readAt === micros
    return mustWait ? undefined : held.splice(index, 1)[0]
  }

  private queueOf(kind: BulkKind): Queue {
    const queue = this.queues.get(kind) ?? { held: [], turnAt: 0, readAt: -1 }
    this.queues.set(kind, queue)
    return queue
  }
}

/** Whether the request is bulk work, and so no client's traffic for the pacer. */
export function isBulk(request: ShardkvRequest): boolean {
  if (asksForSizes(request)) return true
  return request.type === 'backup' || request.type === 'restore' || 'pacedAs' in request
}

/** The kind of work whose turn the request waits for; null if it runs at once. */
function waitsAs(request: ShardkvRequest, { isLeader }: Context): BulkKind | null {
  // Clients wait for a cut, and a journal that is not read overflows.
  if (request.type === 'backup')
    return request.step.op === 'read' && request.step.scan.length > 0 ? 'backup' : null
  if (!isLeader) return null
  if (asksForSizes(request)) return 'scan'
  if (request.type === 'restore') return request.upTo > request.after ? 'restore' : null
  // A page over all shards takes many lists within one deadline. The writes behind them wait.
  if (request.type === 'list' && request.end - request.first > 1) return null
  return ('pacedAs' in request && request.pacedAs) || null
}

/** What the request adds to the log; null for a read. */
function writtenBy(request: ShardkvRequest): BulkWork | null {
  if (request.type === 'restore') {
    const { entries, after, upTo } = request
    // A batch without entries may skip any number of positions.
    return { bytes: entries.length, keys: Math.min(upTo - after, entries.length) }
  }
  if (request.type !== 'write' && request.type !== 'writes') return null
  const writes = request.type === 'write' ? [request] : request.writes
  let bytes = 0
  for (const { key, write } of writes) bytes += key.length + bytesOf(write).length
  return { bytes, keys: writes.length }
}
