// Runs calls on one keyspace. Calls that arrive while earlier batches are in flight share the next.
// Reads, writes and renewals queue apart, so a large delete or list holds up no lease.
//
// A batch costs far more than a call in it. So renewals, which are in no hurry, have one batch in
// flight, and gather for a moment while they keep coming. A lone one goes at once.
//
// Each batch in flight has a session of its own, whose only reply is that batch's. No reply is
// therefore evicted before its retry, however large the others are.

import { ByteWriter } from '../../base/bytes.ts'
import { Fifo } from '../../base/fifo.ts'
import { KEYSPACE_BATCH_BYTES_MAX, KEYSPACE_CALLS_MAX } from '../../base/limits.ts'
import {
  addsData,
  type Call,
  type CallKind,
  callForm,
  isLogged,
  kindOf,
} from '../../shardkv/keyspaces/calls.ts'
import { encode } from '../../shardkv/keyspaces/form.ts'
import type { Result } from '../../shardkv/keyspaces/results.ts'
import { hasCode, ShardglassError } from '../problem.ts'
import { CALLERS_BYTES_MAX, type CallTrace, callerBytes } from '../trace/callers.ts'
import type { Batch, Link } from './link.ts'

/** Time and chance, which the simulation replaces. */
export type Environment = {
  nowMs(): number
  /** With 0, resolves once the input of this turn of the event loop has been handled. */
  sleep(ms: number): Promise<void>
  /** Resolves like `sleep`, but keeps no process alive. */
  idle(ms: number): Promise<void>
  /** A random whole number from 1 to 2^53 − 1. */
  randomId(): number
}

export type CallContext = {
  /** In ms of `nowMs`. Without one, each call on the keyspace gets CALL_TIMEOUT_MS. */
  readonly deadlineAt?: number
  /** Whether the caller has gone. Its call is then not sent. */
  readonly isCancelled?: () => boolean
  readonly trace?: CallTrace | null | undefined
  /** For a caller that can go to another front. By default a call waits until its deadline. */
  readonly withoutLeader?: keyof typeof PATIENCE_MS
  /** Counts the writes in this context. Those that were not refused may have run. */
  readonly writes?: { begun: number; refused: number }
}

export type KeyspaceClientOptions = {
  readonly id: number
  /** The keyspace's name, for spans. */
  readonly name?: string
  readonly caller: string | null
  readonly link: Link
  readonly environment: Environment
}

export type FinalResult = Exclude<Result, { type: 'again' }>

type Waiting = {
  readonly call: Call
  readonly encoded: Uint8Array
  readonly deadlineAt: number
  readonly context: CallContext
  resolve(result: FinalResult): void
  reject(error: unknown): void
}
type Session = { readonly client: string; number: number }
type Lane = {
  readonly kind: CallKind
  readonly queue: Fifo<Waiting>
  readonly inFlight: Set<readonly Waiting[]>
  bytes: number
  senders: number
  isStarting: boolean
  isTimed: boolean
}

/** Outlasts a failover and the pause of a move. */
export const CALL_TIMEOUT_MS = 15_000
const CALL_TIMEOUT_MS_MAX = 60_000
/** Batches of one kind in flight: one in the log, and the next on its way there. */
const SENDERS_MAX = 2
/** The pause between the batches of renewals that keep coming. */
export const GATHER_MS = 4
/** One or two callers gain too little from a pause. */
const GATHER_CALLS_MIN = 3
/** A batch is sent once it has this size, which fills a slot. */
const BATCH_BYTES = 512 * 1024
const QUEUED_CALLS_MAX = 50_000
const QUEUED_BYTES_MAX = 256 * 1024 * 1024
/** The pause after a batch of which no call has run. */
const AGAIN_MS = 5
/** How often a busy lane looks for overdue calls. */
const OVERDUE_MS = 500
/** The length of an outage from which calls fail with `no-leader`. An election takes under a second. */
export const PATIENCE_MS = { failAtOnce: 1_500, failSoon: 5_000 }
/** etcd's Go client gives up after 100 refusals. With this pause they outlast its deadline. */
const REFUSAL_PAUSE_MS = 1_000
/** Streams often end right after a last request. A new error would cost more than the call. */
const CANCELLED = unsent('aborted', 'aborted by the caller')

export class KeyspaceClient {
  readonly id: number
  readonly environment: Environment
  private readonly options: KeyspaceClientOptions
  private readonly lanes = new Map<CallKind, Lane>()
  private readonly idleSessions: Session[] = []

  constructor(options: KeyspaceClientOptions) {
    this.options = options
    this.id = options.id
    this.environment = options.environment
  }

  /** Rejects with a ShardglassError, whose `outcome` says whether a write may have run. */
  call(call: Call, context: CallContext = {}): Promise<FinalResult> {
    const result = this.lacksLeader(context)
      ? this.callInOutage(call, context)
      : this.enqueue(call, context)
    const { writes } = context
    if (writes === undefined || kindOf(call) !== 'write') return result
    writes.begun += 1
    return result.catch(error => {
      if (error instanceof ShardglassError && error.outcome === 'not_applied') writes.refused += 1
      throw error
    })
  }

  /** Whether a long poll that is sent now would learn of a lost leader however long it waits. */
  get hasWatchedPolls(): boolean {
    return this.options.link.watchesPolls?.(this.id) === true
  }

  /** Whether an outage has outlasted the caller's patience. */
  lacksLeader({ withoutLeader }: CallContext): boolean {
    if (withoutLeader === undefined) return false
    return (this.options.link.outageMs?.(this.id) ?? 0) >= PATIENCE_MS[withoutLeader]
  }

  private async callInOutage(call: Call, context: CallContext): Promise<FinalResult> {
    if (context.withoutLeader === 'failSoon') await this.environment.sleep(REFUSAL_PAUSE_MS)
    if (this.lacksLeader(context)) throw noLeader()
    return this.enqueue(call, context)
  }

  private enqueue(call: Call, context: CallContext): Promise<FinalResult> {
    return new Promise((resolve, reject) => {
      const now = this.environment.nowMs()
      const { deadlineAt: given = now + CALL_TIMEOUT_MS } = context
      const deadlineAt = Math.min(given, now + CALL_TIMEOUT_MS_MAX)
      const encoded = encode(callForm, call)
      // The batch's count takes one more byte.
      if (encoded.length >= KEYSPACE_BATCH_BYTES_MAX)
        throw unsent('too-large', 'the call exceeds the size of a batch')
      const lane = this.laneOf(kindOf(call))
      if (lane.queue.length >= QUEUED_CALLS_MAX || lane.bytes >= QUEUED_BYTES_MAX)
        throw unsent('overloaded', 'too many calls wait for this keyspace')
      lane.queue.push({ call, encoded, deadlineAt, context, resolve, reject })
      lane.bytes += encoded.length
      const sendersMax = lane.kind === 'renew' ? 1 : SENDERS_MAX
      if (!lane.isStarting && lane.senders < sendersMax) void this.drain(lane)
    })
  }

  private laneOf(kind: CallKind): Lane {
    // A poll is always alone, and waits for no other.
    return kind === 'poll' ? newLane(kind) : this.lanes.getOrInsertComputed(kind, newLane)
  }

  private async drain(lane: Lane): Promise<void> {
    const { kind } = lane
    lane.senders += 1
    lane.isStarting = true
    if (kind !== 'poll' && !lane.isTimed) void this.rejectOverdue(lane)
    if (kind !== 'poll') await this.environment.sleep(0)
    lane.isStarting = false
    const session = isLogged(kind) ? (this.idleSessions.pop() ?? this.newSession()) : null
    for (let batch = this.take(lane); batch.length > 0; batch = this.take(lane)) {
      lane.inFlight.add(batch)
      const left = await this.send(batch, session)
      lane.inFlight.delete(batch)
      if (left.length === batch.length) await this.environment.sleep(AGAIN_MS)
      else if (shouldGather(lane, batch.length)) await this.environment.sleep(GATHER_MS)
      for (const waiting of left.toReversed()) {
        lane.queue.unshift(waiting)
        lane.bytes += waiting.encoded.length
      }
    }
    if (session !== null) this.idleSessions.push(session)
    lane.senders -= 1
  }

  /** A batch lasts until the latest deadline in it, which its other calls and the queue must not await. */
  private async rejectOverdue(lane: Lane): Promise<void> {
    const outcome = isLogged(lane.kind) ? 'unknown' : 'not_applied'
    for (lane.isTimed = true; lane.isTimed; lane.isTimed = lane.senders > 0) {
      // A batch that ends at its deadline has this pause to report its own error, which says more.
      const before = this.environment.nowMs()
      await this.environment.idle(OVERDUE_MS)
      const isOverdue = ({ deadlineAt }: Waiting): boolean => deadlineAt <= before
      for (const waiting of lane.queue.extract(isOverdue)) {
        lane.bytes -= waiting.encoded.length
        waiting.reject(unsent('timeout', 'deadline exceeded in a queue'))
      }
      for (const { reject } of [...lane.inFlight].flat().filter(isOverdue))
        reject(new ShardglassError({ code: 'timeout', detail: 'deadline exceeded', outcome }))
      this.rejectLeaderless(lane)
    }
  }

  /** A batch in flight may hang on a silent node. If it writes, only its link knows if it has left. */
  private rejectLeaderless(lane: Lane): void {
    const lacksLeader = ({ context }: Waiting): boolean => this.lacksLeader(context)
    for (const waiting of lane.queue.extract(lacksLeader)) {
      lane.bytes -= waiting.encoded.length
      waiting.reject(noLeader())
    }
    if (lane.kind === 'write') return
    for (const { reject } of [...lane.inFlight].flat().filter(lacksLeader)) reject(noLeader())
  }

  private take(lane: Lane): readonly Waiting[] {
    const now = this.environment.nowMs()
    const batch: Waiting[] = []
    let bytes = 0
    let traceBytes = 0
    while (batch.length < KEYSPACE_CALLS_MAX) {
      const next = lane.queue.shift()
      if (next === undefined) break
      bytes += next.encoded.length
      if (next.context.trace) traceBytes += callerBytes(next.context.trace)
      if ((bytes > BATCH_BYTES || traceBytes > CALLERS_BYTES_MAX) && batch.length > 0) {
        lane.queue.unshift(next)
        break
      }
      lane.bytes -= next.encoded.length
      if (next.context.isCancelled?.()) next.reject(CANCELLED)
      else if (next.deadlineAt <= now)
        next.reject(unsent('timeout', 'deadline exceeded in a queue'))
      else batch.push(next)
    }
    return batch
  }

  /** Settles the calls that have run or failed, and returns the others. */
  private async send(batch: readonly Waiting[], session: Session | null): Promise<Waiting[]> {
    const { id, name, caller, link } = this.options
    const isTraced = batch.some(({ context }) => context.trace)
    const writer = new ByteWriter().uint(batch.length)
    for (const { encoded } of batch) writer.raw(encoded)
    const deadlineAt = Math.max(...batch.map(waiting => waiting.deadlineAt))
    try {
      const results = await link({
        id,
        name,
        caller,
        traces: isTraced
          ? batch.map(({ context }) => ({ trace: context.trace ?? null }))
          : undefined,
        calls: writer.done(),
        session: session && {
          client: session.client,
          acked: session.number,
          number: ++session.number,
        },
        timeoutMs: deadlineAt - this.environment.nowMs(),
        isLongPoll: batch.some(({ call }) => call.type === 'changes' && call.waitMs > 0),
        ...patienceOf(batch),
      })
      return batch.filter((waiting, index) => {
        const result = results[index]
        if (result?.type === 'again') return true
        if (result === undefined) waiting.reject(new Error('a reply lacks the result of a call'))
        else waiting.resolve(result)
        return false
      })
    } catch (error) {
      // A full disk refuses a whole batch for any call in it that adds data.
      const isFull = hasCode(error, 'disk-full') && error.outcome === 'not_applied'
      const mayPass = ({ call }: Waiting): boolean => isFull && !addsData(call)
      for (const waiting of batch) if (!mayPass(waiting)) waiting.reject(error)
      return batch.filter(mayPass)
    }
  }

  private newSession(): Session {
    const part = (): string => this.environment.randomId().toString(36)
    return { client: `ks-${part()}-${part()}`, number: 0 }
  }
}

/** Whether calls keep coming after a batch of `sent`, but too few to fill the next. */
function shouldGather({ kind, queue }: Lane, sent: number): boolean {
  return kind === 'renew' && sent >= GATHER_CALLS_MIN && queue.length < KEYSPACE_CALLS_MAX
}

function newLane(kind: CallKind): Lane {
  return {
    kind,
    queue: new Fifo(),
    inFlight: new Set(),
    bytes: 0,
    senders: 0,
    isStarting: false,
    isTimed: false,
  }
}

/** A batch is as patient as its most patient call. */
function patienceOf(batch: readonly Waiting[]): Pick<Batch, 'patienceMs'> {
  let patienceMs = 0
  for (const { context } of batch) {
    if (context.withoutLeader === undefined) return {}
    patienceMs = Math.max(patienceMs, PATIENCE_MS[context.withoutLeader])
  }
  return { patienceMs }
}

export function noLeader(): ShardglassError {
  return unsent('no-leader', "no leader of the keyspace's group can be reached")
}

function unsent(code: string, detail: string): ShardglassError {
  return new ShardglassError({ code, detail, outcome: 'not_applied' })
}
