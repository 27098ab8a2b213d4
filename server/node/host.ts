// The one shell around a replica's core: feeds it inputs and does what it says, in the order that
// contract.ts promises. All inputs of one turn of the event loop go into one step, so that what
// arrives together is proposed, written and sent together.
// A stall of this process needs no detector: `now` is taken right before each step, and a tick goes
// behind the messages that waited in the sockets, so the core itself sees how late it is.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Backend, NodeStatus } from '../base/backend.ts'
import type { Copied, Input, Message, Now, Output, Sender } from '../base/contract.ts'
import {
  STOP_FINISH_MS,
  STORE_FLUSH_LOG_BYTES,
  STORE_FLUSH_MS,
  WAITERS_MAX,
} from '../base/limits.ts'
import { machineProblem } from '../base/machine-problem.ts'
import type { Slot } from '../paxos/message.ts'
import type { LogRecord } from '../paxos/record.ts'
import { Alarm } from './clock.ts'
import type { HostOptions } from './host-options.ts'
import { Succession } from './succession.ts'
import { Waiters } from './waiters.ts'

/** What the host has done, in plain numbers that are read when metrics are scraped. */
export type HostCounters = {
  steps: number
  inputs: number
  requests: number
  records: number
  recordBytes: number
  storeFlushes: number
  /** Time spent in the core, in µs, in all. */
  stepMicros: number
}

/** `stopping`: the grace of `stop`; `stopped`: no more steps; `failed`: none, and nothing is closed. */
type Life = 'running' | 'stopping' | 'stopped' | 'failed'

/** Starts the replica when it is made: its first step comes in the next turn. */
export class Host<Request, Reply> implements Backend<Request, Reply> {
  readonly counters: HostCounters = {
    steps: 0,
    inputs: 0,
    requests: 0,
    records: 0,
    recordBytes: 0,
    storeFlushes: 0,
    stepMicros: 0,
  }
  private readonly options: HostOptions<Request, Reply>
  private readonly startedAt: number
  private readonly waiters = new Waiters<Reply>()
  private readonly succession = new Succession()
  /** What all requests are told once it has stopped. */
  private farewell: Reply | null = null
  private inputs: Input<Request>[] = []
  private life: Life = 'running'
  private turn: NodeJS.Immediate | null = null
  private isStepping = false
  private isDurableAwaited = true

  /** Records made durable, and how many of them the core knows of. */
  private durable = 0
  private durableAt = 0
  /** Records were appended to the log that it was not yet asked to write. */
  private isUnwritten = false
  private announced = 0

  /** µs of the clock; Infinity for never. */
  private wakeAt = 0
  private flushAt = Number.POSITIVE_INFINITY
  private readonly alarm = new Alarm(() => this.onAlarm())

  private flushing: Promise<void> | null = null
  private flushedSlot: Slot = 0
  private unflushedLogBytes = 0
  /** Set while `stop` waits for the core to be done. */
  private onQuiet: (() => void) | null = null
  private finishing: NodeJS.Timeout | null = null

  constructor(options: HostOptions<Request, Reply>) {
    this.options = options
    this.startedAt = options.clock.now().micros
    this.schedule()
  }

  /** Requests that wait for their reply. */
  get waiting(): number {
    return this.waiters.size
  }

  get nextLeader(): Promise<void> | null {
    return this.succession.awaited
  }

  submit(request: Request, done: (reply: Reply) => void): void {
    if (this.life === 'stopped' || this.waiters.size >= WAITERS_MAX) {
      queueMicrotask(() => done(this.farewell ?? this.options.overloaded))
      return
    }
    this.counters.requests += 1
    this.feed({ type: 'request', id: this.waiters.add(done), request })
  }

  redirect(request: Request): Reply | null {
    if (this.life !== 'running') return null
    return this.options.replica.redirect?.(request) ?? null
  }

  /** For the transport's `onMessage`. */
  deliver(from: Sender, message: Message): void {
    this.feed({ type: 'message', from, message })
  }

  /** For the log's `onDurable`. Records count from 1 since the log was opened. */
  onDurable(upTo: number): void {
    this.durable = Math.max(this.durable, upTo)
    this.durableAt = this.options.clock.now().micros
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

  /** Gives the leadership to another replica, if this one has it; it goes on as a follower. */
  handOver(to?: number): void {
    if (this.life === 'running') this.feed({ type: 'handOver', to })
  }

  setDiskFull(isFull: boolean): void {
    this.feed({ type: 'disk', isFull })
  }

  /** Another replica copies the store's file, or has. Resolves when the core knows: its step is due before. */
  async lend(replica: number, copied?: Copied): Promise<void> {
    this.feed({ type: 'lent', replica, ...(copied && { copied }) })
    await nextTurn()
  }

  /** For the log's `onFailure`, and all else without which the replica cannot go on. */
  fail(error: unknown): void {
    if (this.life === 'failed') return
    this.life = 'failed'
    this.halt()
    this.onQuiet?.()
    this.options.onFatal(error)
  }

  /**
   * Gives the leadership away and finishes requests, for up to `graceMs` in all, helps to elect its successor, then
   * makes store and log durable and closes them. The transport must still run; the caller closes it afterwards.
   */
  async stop({ graceMs }: { readonly graceMs: number }): Promise<void> {
    if (this.life !== 'running') return
    this.life = 'stopping'
    this.feed({ type: 'handOver' })
    await this.quiet(graceMs)
    await this.nextLeader
    if (this.isOver) return
    this.life = 'stopped'
    this.sendAway()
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

  /** The store may take seconds to close. Clients would stay that long with a node that is merely overloaded. */
  private sendAway(): void {
    const { role, leader } = this.status()
    const farewell = this.options.notLeader(role === 'leader' ? null : leader)
    this.farewell = farewell
    for (const input of this.inputs) {
      if (input.type === 'request') this.waiters.take(input.id)?.(farewell)
    }
  }

  private get isOver(): boolean {
    return this.life === 'failed' || this.life === 'stopped'
  }

  private feed(input: Input<Request>): void {
    if (this.isOver) return
    this.inputs.push(input)
    this.schedule()
  }

  /** A step under way looks itself, at its end, whether there is more to do. */
  private schedule(): void {
    if (this.turn !== null || this.isStepping || this.isOver) return
    this.turn = setImmediate(() => {
      this.turn = null
      this.guarded(() => this.step())
    })
  }

  /** Whatever goes wrong in here leaves a state that must not be built upon. */
  private guarded(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * The leader's next batch leaves before the last one is applied and answered, and its own disk
   * comes last, since a quorum may well decide without it. Where others wait for the disk and it has
   * written at once, they are answered in the same turn.
   */
  private step(): void {
    const { clock } = this.options
    const now = clock.now()
    this.isStepping = true
    let output = this.stepCore(now, this.takeInputs(now))
    while (!this.isOver && (output.isAwaited ? this.hasNewlyDurable : output.hasMore)) {
      const next = clock.now()
      output = this.stepCore(next, output.isAwaited ? this.takeInputs(next) : [])
    }
    if (!this.isOver) this.writeLog(false)
    this.isStepping = false
    if (this.isOver) return
    const isDurableDue = this.isDurableAwaited && this.hasNewlyDurable
    const isGoingOn = output.hasMore || output.isGathering
    if (isGoingOn || this.inputs.length > 0 || isDurableDue) this.schedule()
    this.considerFlush(now.micros)
    this.arm(now.micros)
    this.considerQuiet()
  }

  private get hasNewlyDurable(): boolean {
    return this.durable > this.announced
  }

  private stepCore(now: Now, inputs: readonly Input<Request>[]): Output<Reply> {
    const { replica, clock } = this.options
    const output = replica.step(now, inputs)
    this.counters.steps += 1
    this.counters.inputs += inputs.length
    this.counters.stepMicros += clock.now().micros - now.micros
    this.wakeAt = output.wakeAt
    this.isDurableAwaited = output.isDurableAwaited
    this.perform(output, now)
    return output
  }

  /** Durability first: what it allows to be said need not wait. The tick last: see above. */
  private takeInputs(now: Now): readonly Input<Request>[] {
    const inputs = this.inputs
    this.inputs = []
    if (this.hasNewlyDurable) {
      this.announced = this.durable
      inputs.unshift({ type: 'durable', upTo: this.durable, at: this.durableAt })
    }
    if (now.micros >= this.wakeAt) inputs.push({ type: 'tick' })
    return inputs
  }

  private perform(output: Output<Reply>, now: Now): void {
    const { transport, log, onEvents } = this.options
    this.append(output.records)
    for (const { to, message } of output.sends) transport.send(to, message)
    transport.flush()
    if (output.isAwaited) this.writeLog(true)
    this.succession.onEvents(output.events) // before those who are refused look at it
    if (output.replies.length > 0) this.answer(output.replies)
    if (output.events.length > 0) onEvents(output.events, now)
    if (output.trimBelow > 0) log?.trimBelow(output.trimBelow)
  }

  private writeLog(isAwaited: boolean): void {
    if (!this.isUnwritten) return
    this.isUnwritten = false
    this.options.log?.flush(isAwaited)
  }

  private append(records: readonly LogRecord[]): void {
    const { log, encodeHead, tailOf, slotOf } = this.options
    this.isUnwritten ||= records.length > 0
    this.counters.records += records.length
    if (log === null) {
      if (records.length > 0) this.onDurable(this.counters.records)
      return
    }
    for (const record of records) {
      const head = encodeHead(record)
      const value = tailOf(record)
      log.append(head, slotOf(record), value)
      const bytes = head.length + (value?.length ?? 0)
      this.counters.recordBytes += bytes
      this.unflushedLogBytes += bytes
      // Another replica's whole state: nobody counts on this one before it is durable.
      if (record.type === 'installed') this.flushAt = 0
    }
  }

  private answer(replies: Output<Reply>['replies']): void {
    for (const { id, reply } of replies) this.waiters.take(id)?.(reply)
  }

  private arm(now: number): void {
    // The end of a flush is an input of its own, and the next one follows from that.
    const flushAt = this.flushing === null ? this.flushAt : Number.POSITIVE_INFINITY
    this.alarm.set(Math.min(this.wakeAt, flushAt), now)
  }

  private onAlarm(): void {
    const now = this.options.clock.now().micros
    if (now >= this.wakeAt) {
      this.schedule()
      return
    }
    this.guarded(() => this.considerFlush(now))
    this.arm(now)
  }

  /** Not at each change: a flush costs the disk, and the log holds what is not flushed yet. */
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

  /** `slot` was read before the flush began: at least so much is durable when it ends. */
  private async flushStore(slot: Slot): Promise<void> {
    try {
      await this.options.store.flush()
      this.flushing = null
      this.flushedSlot = slot
      this.feed({ type: 'flushed', slot })
    } catch (error) {
      this.fail(error)
    }
  }

  /**
   * Looks whether `stop` may go on: the core has seen `handOver`, leads no more, and owes nobody an
   * answer. Who still waits a while after that waits for something else, such as a new config.
   */
  private considerQuiet(): void {
    if (this.onQuiet === null || this.inputs.length > 0) return
    if (this.options.replica.status(this.options.clock.now()).role === 'leader') return
    if (this.waiters.size === 0) this.onQuiet()
    else this.finishing ??= setTimeout(() => this.onQuiet?.(), STOP_FINISH_MS)
  }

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
    if (this.turn !== null) clearImmediate(this.turn)
    this.turn = null
    this.alarm.clear()
    this.waiters.clear()
    this.inputs = []
  }
}
