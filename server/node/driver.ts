// Drives a replica's core: feeds it inputs and performs its outputs in the order that
// base/contract.ts specifies. All inputs of one event-loop turn go into one step, so that requests
// which arrive together are proposed, written and sent together.
//
// After a stall of this process, the tick input says how late it is, and comes after the messages
// that waited in the sockets.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { assert, isStrict } from '../base/assert.ts'
import type { Backend, Requester } from '../base/backend.ts'
import type {
  Copied,
  DiskLevel,
  Input,
  LogRead,
  Message,
  Now,
  Output,
  Sender,
  StoreCopied,
} from '../base/contract.ts'
import {
  STOP_FINISH_MS,
  STORE_FLUSH_LOG_BYTES,
  STORE_FLUSH_MS,
  STORE_POLL_MS,
  WAITERS_MAX,
} from '../base/limits.ts'
import { machineProblem } from '../base/machine-problem.ts'
import type { NodeStatus } from '../base/status.ts'
import type { Slot } from '../paxos/message.ts'
import type { LogRecord } from '../paxos/record.ts'
import { Admission, type AdmissionStats } from './admission/admission.ts'
import type { DriverOptions } from './driver-options.ts'
import { Succession } from './succession.ts'
import { type Stepper, Turns } from './turns.ts'
import { Waiters } from './waiters.ts'

/** The driver's counters, as plain numbers that are read when metrics are scraped. */
export type DriverCounters = {
  steps: number
  inputs: number
  requests: number
  records: number
  recordBytes: number
  storeFlushes: number
  /** The total time spent in the core, in µs. */
  stepMicros: number
}

/**
 * The driver's state. `stopping` is the grace period of `stop`. No step runs after `stopped` or
 * `failed`. A failed driver leaves the log and the store open.
 */
type Lifecycle = 'running' | 'stopping' | 'stopped' | 'failed'

/**
 * After this many requests, a step runs without waiting for the end of the event-loop turn. A turn
 * reads every ready socket, which with thousands of clients can outlast an election timeout.
 */
const REQUESTS_PER_STEP_MAX = 512

/** Starts the replica on construction. Its replay and its steps run in later turns. */
export class Driver<Request, Reply> implements Backend<Request, Reply> {
  readonly counters: DriverCounters = {
    steps: 0,
    inputs: 0,
    requests: 0,
    records: 0,
    recordBytes: 0,
    storeFlushes: 0,
    stepMicros: 0,
  }
  /** Resolves once the log that was found at startup is applied, or the driver has ended. */
  readonly replayed: Promise<void>
  /** Resolves `replayed`; null afterwards. */
  private onReplayed: (() => void) | null = null
  private readonly options: DriverOptions<Request, Reply>
  private readonly startedAt: number
  private readonly waiters = new Waiters<Reply>()
  private readonly admission: Admission<Request, Reply> | null
  private requestsSinceStep = 0
  private readonly succession = new Succession()
  /** The reply to all requests once the replica has stopped. */
  private stoppedReply: Reply | null = null
  private inputs: Input<Request>[] = []
  private lifecycle: Lifecycle = 'running'
  /** Whether the driver has stopped or failed. */
  private isOver = false
  private readonly turns: Turns
  private readonly stepper: Stepper = {
    alarmAt: Number.POSITIVE_INFINITY,
    onAlarm: () => this.onAlarm(),
    step: isShared => this.stepIfDue(isShared),
    write: () => this.guarded(() => this.writeHeld()),
  }
  private isStepDue = false
  /** Set from a step that other replicas' steps follow or precede, until its writes (turns.ts). */
  private held: { isAwaited: boolean } | null = null
  private isStepping = false
  private isDurableAwaited = true
  /** Whether the replica leads but hears no quorum (`Output.cutOffReply`). */
  private isCutOff = false

  /** The number of durable records. */
  private durable = 0
  private durableAt = 0
  /** Records were appended to the log since its last flush. */
  private isUnwritten = false
  /** The number of durable records that the core has been told about. */
  private announced = 0

  /** When the core needs its next tick, in µs; Infinity for never. */
  private wakeAt = 0
  /** When the store is flushed next, in µs; Infinity if no flush is due. */
  private flushAt = Number.POSITIVE_INFINITY

  private flushing: Promise<void> | null = null
  private trimmedBelow: Slot = 0
  private flushedSlot: Slot = 0
  private unflushedLogBytes = 0
  /** Set while `stop` waits for the core to be done. */
  private onQuiet: (() => void) | null = null
  /** The timer that limits how long `stop` waits for pending requests. */
  private finishing: NodeJS.Timeout | null = null

  constructor(options: DriverOptions<Request, Reply>) {
    this.options = options
    this.turns = options.turns ?? new Turns(options.clock)
    this.turns.join(this.stepper)
    this.startedAt = options.clock.micros()
    this.admission = options.admission
      ? new Admission({
          policy: options.admission,
          start: (request, done, tokenName) => this.start(request, done, tokenName),
          nowMicros: () => options.clock.micros(),
        })
      : null
    this.replayed = new Promise(resolve => {
      if (options.replica.replay === undefined) resolve()
      else this.onReplayed = resolve
    })
    this.schedule()
  }

  /** Requests that wait for their reply. */
  get waiting(): number {
    return this.waiters.size + (this.admission?.queued ?? 0)
  }

  admissionStats(): AdmissionStats | null {
    return this.admission?.stats() ?? null
  }

  get nextLeader(): Promise<void> | null {
    return this.succession.awaited
  }

  onLeader(listener: (leader: number) => void): void {
    this.succession.listeners.push(listener)
  }

  submit(request: Request, respond: (reply: Reply) => void, requester?: Requester): void {
    const observer = this.options.observe?.(request, requester)
    const done = observer ? inTurn(observer, respond) : respond
    if (this.isCutOff && this.options.admission?.kindOf(request))
      queueMicrotask(() => done(this.options.notLeader(null)))
    else if (this.admission === null || requester === undefined || this.isOver)
      this.start(request, done, requester?.tokenName)
    else this.admission.submit(request, done, requester)
    this.schedule()
    this.countRequest()
  }

  tokenOf(requestId: number): string | null {
    return this.waiters.tokenOf(requestId)
  }

  private countRequest(): void {
    this.requestsSinceStep += 1
    if (this.requestsSinceStep % REQUESTS_PER_STEP_MAX === 0)
      queueMicrotask(() => this.stepIfDue(false))
  }

  isRefused(request: Request): boolean {
    return !this.isOver && this.admission?.isRefused(request) === true
  }

  /** Passes a request to the core. */
  private start(request: Request, done: (reply: Reply) => void, tokenName?: string): void {
    if (this.lifecycle === 'stopped' || this.waiters.size >= WAITERS_MAX) {
      queueMicrotask(() => done(this.stoppedReply ?? this.options.overloaded))
      return
    }
    this.counters.requests += 1
    this.feed({ type: 'request', id: this.waiters.add(done, tokenName), request, tokenName })
  }

  redirect(request: Request): Reply | null {
    if (this.lifecycle !== 'running') return null
    const redirect = this.options.replica.redirect?.(request) ?? null
    // A follower that forwards thousands of requests must go on voting meanwhile.
    if (redirect !== null) this.countRequest()
    return redirect
  }

  vouchFor(request: Request): Request {
    // After this run, the next one on the same directory may have promised a higher ballot.
    if (this.lifecycle !== 'running') return request
    return this.options.replica.vouchFor?.(request) ?? request
  }

  /** Passes a peer's message to the core. The transport calls this. */
  deliver(from: Sender, message: Message): void {
    this.feed({ type: 'message', from, message })
  }

  /**
   * Called by the log when the records up to `upTo`, counted from 1 since it opened, are durable.
   */
  onDurable(upTo: number): void {
    this.durable = Math.max(this.durable, upTo)
    this.durableAt = this.options.clock.micros()
    if (this.isDurableAwaited) this.schedule()
  }

  status(): NodeStatus {
    const { replica, clock, node, log } = this.options
    const now = clock.now()
    const status = replica.status(now)
    return {
      ...status,
      isReady: status.isReady && machineProblem(status) === null,
      ...node,
      uptimeSeconds: (now.micros - this.startedAt) / 1e6,
      storage: log === null ? 'memory' : 'disk',
    }
  }

  /** Transfers leadership if this replica leads. It continues as a follower. */
  handOver(to?: number): void {
    if (this.lifecycle === 'running') this.feed({ type: 'handOver', to })
  }

  setDiskLevel(level: DiskLevel): void {
    this.feed({ type: 'disk', ...level })
  }

  /**
   * Reports that another replica is copying the store's file, or has finished. Resolves after the
   * core's step has seen that.
   */
  async lend(replica: number, copied?: Copied): Promise<void> {
    this.feed({ type: 'lent', replica, ...(copied && { copied }) })
    await nextTurn()
  }

  /** Passes on the result of background I/O that the core has asked for. */
  complete(input: LogRead | StoreCopied): void {
    this.feed(input)
  }

  /** Stops the replica after a fatal error, such as a broken invariant. */
  fail(error: unknown): void {
    if (this.lifecycle === 'failed') return
    this.abort()
    this.options.onFatal(error)
  }

  /** Takes no further step, and answers no pending request. */
  abort(): void {
    this.lifecycle = 'failed'
    this.isOver = true
    this.halt()
    this.onQuiet?.()
  }

  /**
   * Shuts down in order: transfers leadership and finishes requests within `graceMs`, takes part in
   * the successor's election, then flushes and closes the store and the log. The caller closes the
   * transport afterwards.
   */
  async stop({ graceMs }: { readonly graceMs: number }): Promise<void> {
    if (this.lifecycle !== 'running') return
    this.lifecycle = 'stopping'
    this.feed({ type: 'handOver' })
    await this.quiet(graceMs)
    await this.nextLeader
    if (this.isOver) return
    assert(!this.isStepping && this.held === null, 'a driver stops between turns')
    this.lifecycle = 'stopped'
    this.isOver = true
    this.redirectClients()
    this.halt()
    try {
      await this.flushing
      await this.options.store.flush()
      await this.options.log?.close()
      await this.options.store.close?.()
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * Redirects clients at once. Closing the store can take seconds, and `overloaded` would keep them
   * retrying here.
   */
  private redirectClients(): void {
    const { role, leader } = this.status()
    const stoppedReply = this.options.notLeader(role === 'leader' ? null : leader)
    this.stoppedReply = stoppedReply
    this.admission?.rejectAll(stoppedReply)
    for (const input of this.inputs) {
      if (input.type === 'request') this.waiters.take(input.id)?.(stoppedReply)
    }
  }

  private feed(input: Input<Request>): void {
    if (this.isOver) return
    this.inputs.push(input)
    this.schedule()
  }

  /** Schedules a step. A running step checks for more work itself when it ends. */
  private schedule(): void {
    if (this.isStepDue || this.isStepping || this.isOver) return
    this.isStepDue = true
    this.turns.schedule(this.stepper)
  }

  private stepIfDue(isShared: boolean): void {
    if (!this.isStepDue) return
    this.isStepDue = false
    try {
      assert(!this.isOver, 'no step is due after the driver has ended')
      assert(!this.isStepping, 'steps do not nest')
      assert(this.held === null && !this.isUnwritten, 'a step follows the writes of the last one')
      if (isShared) this.held = { isAwaited: false }
      this.step()
    } catch (error) {
      this.fail(error)
    }
  }

  private writeHeld(): void {
    const { held } = this
    this.held = null
    if (held === null || this.isOver) return
    this.options.transport.flush()
    this.writeLog(held.isAwaited)
  }

  /**
   * Runs `work` and treats any exception as fatal, since it leaves the core in an unknown state.
   */
  private guarded(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * Steps the core until it has nothing urgent left. A leader thus sends its next batch before it
   * applies and answers the previous one, and writes its own log last, since a quorum may decide
   * without it. If a peer waits for a write that completes at once, the acknowledgement leaves in
   * the same turn.
   */
  private step(): void {
    if (this.onReplayed !== null) return this.replaySlice()
    const { clock, replica } = this.options
    const now = clock.now()
    this.isStepping = true
    this.requestsSinceStep = 0
    this.options.pacer?.watchThread(now.micros)
    this.admission?.beforeStep(now.micros)
    let output = this.stepCore(now, this.takeInputs())
    while (!this.isOver && (output.isAwaited ? this.hasNewlyDurable : output.hasMore)) {
      const next = clock.now()
      output = this.stepCore(next, output.isAwaited ? this.takeInputs() : [])
    }
    if (!this.isOver && this.isUnwritten) this.writeLog(false)
    this.isStepping = false
    if (this.isOver) return
    if (this.admission?.isBusy) this.admission.afterStep(clock.micros(), replica.backlog())
    if (this.admissionWakeAt === 0) this.schedule()
    const isDurableDue = this.isDurableAwaited && this.hasNewlyDurable
    const shouldContinue = output.hasMore || output.isGathering
    if (shouldContinue || this.inputs.length > 0 || isDurableDue) this.schedule()
    this.considerFlush(now.micros)
    this.arm(now.micros)
    if (this.onQuiet !== null) this.considerQuiet()
  }

  /**
   * Replays one slice of the log. The first step gets a turn of its own, so that whoever awaits
   * `replayed` can still refuse the start before anything is logged or sent.
   */
  private replaySlice(): void {
    const { replica, clock } = this.options
    const progress = replica.replay?.()
    if (progress === 'paused') {
      const now = clock.micros()
      return this.turns.wakeAt(this.stepper, now + STORE_POLL_MS * 1000, now)
    }
    this.schedule()
    if (progress === 'more') return
    this.onReplayed?.()
    this.onReplayed = null
  }

  private get admissionWakeAt(): number {
    return this.admission?.wakeAt ?? Number.POSITIVE_INFINITY
  }

  private get hasNewlyDurable(): boolean {
    return this.durable > this.announced
  }

  private stepCore(now: Now, inputs: Input<Request>[]): Output<Reply> {
    const { replica, clock } = this.options
    assert(this.onReplayed === null, 'the core steps only once its log is replayed')
    const stalledMicros = this.counters.steps === 0 ? 0 : now.micros - this.wakeAt
    if (stalledMicros >= 0) inputs.push({ type: 'tick', stalledMicros })
    const output = replica.step(now, inputs)
    if (isStrict) assert(!Number.isNaN(output.wakeAt), 'the next tick has a time')
    this.counters.steps += 1
    this.counters.inputs += inputs.length
    this.counters.stepMicros += clock.micros() - now.micros
    this.wakeAt = Math.max(output.wakeAt, now.micros)
    this.isDurableAwaited = output.isDurableAwaited
    this.perform(output, now)
    return output
  }

  /** Takes the inputs for a step. The `durable` input comes first, to release withheld replies. */
  private takeInputs(): Input<Request>[] {
    const inputs = this.inputs
    this.inputs = []
    if (this.hasNewlyDurable) {
      this.announced = this.durable
      inputs.unshift({ type: 'durable', upTo: this.durable, at: this.durableAt })
    }
    return inputs
  }

  private perform(output: Output<Reply>, now: Now): void {
    const { transport, log, onEvents } = this.options
    if (output.records.length > 0) this.append(output.records)
    for (const { to, message } of output.sends) transport.send(to, message)
    if (this.held === null) transport.flush()
    if (output.isAwaited) this.writeLog(true)
    // This precedes the replies, so that rejected requests can wait for the next leader.
    if (output.events.length > 0) this.succession.onEvents(output.events)
    if (output.replies.length > 0) this.answer(output.replies)
    this.admission?.onEvents(output.events, this.options.notLeader)
    this.isCutOff = output.cutOffReply !== undefined
    if (output.cutOffReply !== undefined) {
      this.admission?.rejectAll(this.options.notLeader(null))
      this.waiters.answerEarly(output.cutOffReply)
    }
    if (output.events.length > 0) onEvents(output.events, now)
    if (output.trimBelow <= this.trimmedBelow) return
    this.trimmedBelow = output.trimBelow
    log?.trimBelow(output.trimBelow)
  }

  private writeLog(isAwaited: boolean): void {
    if (!this.isUnwritten) return
    if (this.held !== null) {
      this.held.isAwaited ||= isAwaited
      return
    }
    this.isUnwritten = false
    this.options.log?.flush(isAwaited)
  }

  private append(records: readonly LogRecord[]): void {
    const { log, encodeHead, tailOf, slotOf } = this.options
    this.isUnwritten = true
    this.counters.records += records.length
    if (log === null) {
      this.onDurable(this.counters.records)
      return
    }
    for (const record of records) {
      const head = encodeHead(record)
      const value = tailOf(record)
      log.append(head, slotOf(record), value)
      const bytes = head.length + (value?.length ?? 0)
      this.counters.recordBytes += bytes
      this.unflushedLogBytes += bytes
      // Flush an installed snapshot at once: a learner is not promoted until it is durable.
      if (record.type === 'installed') this.flushAt = 0
    }
  }

  private answer(replies: Output<Reply>['replies']): void {
    for (const { id, reply } of replies) {
      const done = this.waiters.take(id)
      if (isStrict) assert(done !== undefined || this.isOver, 'a reply has its request', id)
      done?.(reply)
    }
  }

  /** Sets the alarm for the core's next tick or the next store flush, whichever is earlier. */
  private arm(now: number): void {
    // No flush alarm is needed during a flush: its completion triggers a step.
    const flushAt = this.flushing === null ? this.flushAt : Number.POSITIVE_INFINITY
    this.turns.wakeAt(this.stepper, Math.min(this.wakeAt, this.admissionWakeAt, flushAt), now)
  }

  private onAlarm(): void {
    const now = this.options.clock.micros()
    if (now >= Math.min(this.wakeAt, this.admissionWakeAt)) {
      this.schedule()
      return
    }
    this.guarded(() => this.considerFlush(now))
    this.arm(now)
  }

  /** Flushes the store by age or by log size. The log holds everything that is not flushed yet. */
  private considerFlush(now: number): void {
    if (this.flushing !== null) return
    if (this.flushAt === Number.POSITIVE_INFINITY) {
      if (this.options.appliedSlot() <= this.flushedSlot) return
      this.flushAt = now + STORE_FLUSH_MS * 1000
    }
    if (now < this.flushAt && this.unflushedLogBytes < STORE_FLUSH_LOG_BYTES) return
    this.flushAt = Number.POSITIVE_INFINITY
    this.unflushedLogBytes = 0
    this.counters.storeFlushes += 1
    this.flushing = this.flushStore(this.options.appliedSlot())
  }

  /**
   * Flushes the store and reports that to the core. `slot` was applied before the flush began, so
   * the store is then durable up to at least that slot.
   */
  private async flushStore(slot: Slot): Promise<void> {
    try {
      assert(this.flushing === null, 'the store has one flush at a time')
      if (isStrict) assert(slot >= this.flushedSlot, 'the flushed slot never falls', slot)
      await this.options.store.flush()
      this.flushing = null
      this.flushedSlot = slot
      this.feed({ type: 'flushed', slot })
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * Lets `stop` continue once this replica no longer leads and has no pending requests. Those still
   * pending after STOP_FINISH_MS are long polls, for example for a new configuration.
   */
  private considerQuiet(): void {
    if (this.onQuiet === null || this.inputs.length > 0) return
    if (this.options.replica.status(this.options.clock.now()).role === 'leader') return
    if (this.waiting === 0) this.onQuiet()
    else this.finishing ??= setTimeout(() => this.onQuiet?.(), STOP_FINISH_MS)
  }

  /** Resolves when `considerQuiet` lets `stop` continue, or after `graceMs`. */
  private quiet(graceMs: number): Promise<void> {
    return new Promise(resolve => {
      const finish = () => {
        clearTimeout(timer)
        if (this.finishing !== null) clearTimeout(this.finishing)
        this.onQuiet = null
        resolve()
      }
      const timer = setTimeout(finish, graceMs)
      this.onQuiet = finish
    })
  }

  private halt(): void {
    assert(this.isOver, 'a driver that halts takes no more input')
    this.isStepDue = false
    this.onReplayed?.()
    this.turns.leave(this.stepper)
    this.options.onHalt?.()
    this.waiters.clear()
    this.inputs = []
  }
}

function inTurn<Reply>(...listeners: readonly ((reply: Reply) => void)[]): (reply: Reply) => void {
  return reply => {
    for (const listener of listeners) listener(reply)
  }
}
