// One replica of a group: a Paxos peer, and a state machine that applies its log. A step handles
// the inputs one at a time, runs timers, proposes queued commands, applies a slice of the decided
// slots in one store transaction, answers reads, and proposes the commands that applying produced.
// Below the floor (floor.ts), the state machine only applies the log.

import { assert, isStrict } from '../base/assert.ts'
import { nextMultiple } from '../base/cadence.ts'
import type {
  Address,
  Backlog,
  Input,
  Message,
  Now,
  Output,
  Replica,
  Send,
  Sender,
  Voucher,
} from '../base/contract.ts'
import { APPLY_BEHIND_STEPS } from '../base/limits.ts'
import type { GroupReply, Machine, MachineContext, Taken } from '../base/machine.ts'
import type { Attestation } from '../base/ownership.ts'
import { RULES, type Rules } from '../base/rules.ts'
import type { ReplicaStatus } from '../base/status.ts'
import type { StoreTransaction } from '../base/store.ts'
import { noteApplyLag } from '../paxos/apply-lag.ts'
import { encodeBatch, openBatch } from '../paxos/batch.ts'
import { admitBatch, loadAppliedBallot } from '../paxos/batch-order.ts'
import { batchInterval } from '../paxos/batching.ts'
import { handOver } from '../paxos/hand-over.ts'
import { assertPeer } from '../paxos/invariants.ts'
import { isCutOff } from '../paxos/leader-duties.ts'
import { canPropose, type Leadership } from '../paxos/leadership.ts'
import type { LogEntry } from '../paxos/log.ts'
import { onLogRead } from '../paxos/log-stream.ts'
import { setDesiredVoters } from '../paxos/members.ts'
import { isPaxosMessage, type Slot } from '../paxos/message.ts'
import {
  createPeer,
  durableState,
  isDurableAwaited,
  onDurable,
  onPaxosMessage,
  type PeerOptions,
  peerWakeAt,
  shouldSendBeforeApplying,
  tickPeer,
  trimLog,
} from '../paxos/peer.ts'
import { leaderOf, noteReady, peerStatus } from '../paxos/peer-status.ts'
import { proposeAt } from '../paxos/proposer.ts'
import { addRead, newReads, type Reads, readAhead, readsReady } from '../paxos/reads.ts'
import type { LogRecord } from '../paxos/record.ts'
import { onStoreCopyServed } from '../paxos/snapshot.ts'
import type { PeerState } from '../paxos/state.ts'
import { installCopyIfReady, onStoreCopied } from '../paxos/store-copy.ts'
import { excuseStall } from '../paxos/timeouts.ts'
import { issueVoucher } from '../paxos/voucher.ts'
import { attest } from './attestation.ts'
import { ClientDelays } from './client-delays.ts'
import { CommandQueue } from './command-queue.ts'
import { Comparison } from './compare.ts'
import { createContext } from './context.ts'
import { DiskSpace } from './disk-space.ts'
import { GroupRules } from './group-rules.ts'
import { type LogTime, restoreLogTime } from './log-time.ts'
import { isCompareMessage, isRulesMessage } from './message.ts'
import { readApplied, writeApplied } from './store-meta.ts'

export type ReplicaOptions<Request, Reply> = Omit<PeerOptions, 'applied'> & {
  readonly machine: Machine<Request, Reply>
  /** The rules of every cluster version that this build supports, indexed by version. */
  readonly rules?: readonly Rules[]
  /** Leave the decided slots of the log to `replay`, instead of applying them on construction. */
  readonly defersReplay?: boolean
}

type SliceLimits = Pick<PeerState['settings'], 'applyCommands' | 'applyBytes'>

const WHOLE_LOG: SliceLimits = {
  applyCommands: Number.POSITIVE_INFINITY,
  applyBytes: Number.POSITIVE_INFINITY,
}

const UNKNOWN: GroupReply = { type: 'unknown' }

export function createReplica<Request, Reply>(
  options: ReplicaOptions<Request, Reply>,
): GroupReplica<Request, Reply> {
  return new GroupReplica(options)
}

export class GroupReplica<Request, Reply> implements Replica<Request, Reply | GroupReply> {
  private readonly peer: PeerState
  private readonly machine: Machine<Request, Reply>
  private readonly context: MachineContext<Reply>
  private readonly rules: GroupRules
  private readonly queue = new CommandQueue()
  /** Whether this step's inputs added commands, which suggests that the next step will add more. */
  private isGrowing = false
  /** Whether the next batch is delayed for one more event-loop turn. */
  private isGathering = false
  /** When the next batch has waited for its interval, µs; Infinity if none waits for that. */
  private batchAt = Number.POSITIVE_INFINITY
  /** The steps in a row that have sent before applying. */
  private postponedSteps = 0
  private reads: Reads<Reply> = newReads()
  private replies: { id: number; reply: Reply | GroupReply }[] = []
  private sends: Send[] = []
  private now: Now
  private readonly logTime: LogTime
  private readonly comparison: Comparison
  private readonly disks: DiskSpace
  private readonly delays: ClientDelays
  /** The leadership that the state machine was last notified of. */
  private leading: Leadership | null = null
  private isApplying = false
  /** The requests that have no reply yet. Kept only with strict assertions. */
  private readonly unanswered = new Set<number>()

  constructor(options: ReplicaOptions<Request, Reply>) {
    this.machine = options.machine
    this.now = { micros: options.nowMicros, wallMs: 0 }
    this.peer = createPeer({ ...options, applied: readApplied(options.store) })
    this.comparison = new Comparison(this.peer, this.machine)
    this.disks = new DiskSpace(this.peer)
    this.delays = new ClientDelays(this.peer)
    this.rules = new GroupRules(this.peer, options.rules ?? RULES)
    this.context = this.makeContext({ gid: options.gid, replica: options.self.replica })
    options.store.completeBy(transaction => this.writeDeferredState(transaction))
    this.load()
    this.logTime = restoreLogTime(this.peer)
    // The slots of a forced recovery are not durable yet, so no flush may hold only some of them.
    const isDeferred = options.defersReplay && !options.isForcedRecovery
    if (!isDeferred && this.peer.applied < this.peer.log.decided) this.applySlice(WHOLE_LOG)
  }

  replay(): 'done' | 'more' | 'paused' {
    this.applyDecided()
    const { applied, log, store } = this.peer
    if (applied === log.decided) return 'done'
    return store.isBacklogged ? 'paused' : 'more'
  }

  private load(): void {
    const { peer, machine } = this
    if (isStrict)
      assert(readApplied(peer.store) === peer.applied, 'a loaded store is at the applied slot')
    this.rules.load(peer.store)
    loadAppliedBallot(peer)
    machine.load(peer.store)
    this.followConfiguration()
  }

  /** Tells the peer what the applied state asks of it: its voters, their machines, its batches. */
  private followConfiguration(): void {
    const { peer, machine } = this
    setDesiredVoters(peer, machine.replicas?.() ?? null)
    peer.seats = machine.seats?.() ?? null
    peer.ordersBatches = this.rules.current.ordersBatches
  }

  step(now: Now, inputs: readonly Input<Request>[]): Output<Reply | GroupReply> {
    this.now = { micros: now.micros, wallMs: this.logTime.at(now) }
    if (isStrict) assert(now.micros >= this.peer.now, 'the monotonic clock never goes back')
    this.peer.now = now.micros
    const { length } = this.queue
    for (const input of inputs) this.onInput(input)
    if (installCopyIfReady(this.peer)) this.load()
    this.isGrowing = this.queue.length > length
    tickPeer(this.peer)
    this.dispatchRequests()
    this.disks.tick(this.queue.length)
    const mayPostpone = inputs.length > 0 && this.postponedSteps < APPLY_BEHIND_STEPS
    const isPostponed = mayPostpone && shouldSendBeforeApplying(this.peer)
    this.postponedSteps = isPostponed ? this.postponedSteps + 1 : 0
    if (isPostponed) return this.takeOutput(true)
    this.makeProgress()
    if (now.micros >= this.machineWakeAt()) {
      this.machine.onTick(this.context)
      this.dispatchRequests()
      this.makeProgress()
    }
    trimLog(this.peer)
    if (!this.rules.isBelowFloor && noteReady(this.peer, this.leading !== null))
      this.peer.effects.event({ type: 'ready' })
    return this.takeOutput(this.reads.needsReadAhead)
  }

  /**
   * The last applied slot, from memory. Reading it from LMDB would keep a read transaction open for
   * an event-loop turn.
   */
  get applied(): Slot {
    return this.peer.applied
  }

  redirect(request: Request): Reply | null {
    if (this.rules.isBelowFloor) return null
    return this.machine.redirect?.(request, this.context) ?? null
  }

  vouchFor(request: Request): Request {
    if (this.rules.isBelowFloor) return request
    return this.machine.withVoucher?.(request, this.issueVoucher) ?? request
  }

  private readonly issueVoucher = (): Voucher | null => issueVoucher(this.peer)

  backlog(): Backlog {
    const { leadership, log } = this.peer
    const { confirmed, confirming, waiting } = this.reads
    const proposedSince =
      leadership?.inFlight.get(log.decided + 1)?.queuedAt ?? Number.POSITIVE_INFINITY
    return {
      writesSince: Math.min(proposedSince, this.queue.oldestAt),
      readsSince: Math.min(
        confirmed[0]?.at ?? Number.POSITIVE_INFINITY,
        (confirming[0] ?? waiting[0])?.at ?? Number.POSITIVE_INFINITY,
      ),
    }
  }

  private onInput(input: Input<Request>): void {
    switch (input.type) {
      case 'message':
        return this.onMessage(input.from, input.message)
      case 'request':
        if (isStrict) this.unanswered.add(input.id)
        return this.onRequest(input.id, input.request, input.tokenName)
      case 'durable':
        return onDurable(this.peer, input.upTo, input.at ?? this.now.micros)
      case 'flushed':
        this.peer.flushed = Math.max(this.peer.flushed, input.slot)
        return
      case 'disk':
        return this.disks.onOwnDisk(input)
      case 'handOver':
        return handOver(this.peer, input.to)
      case 'lent':
        return onStoreCopyServed(this.peer, input.replica, input.copied)
      case 'logRead':
        return onLogRead(this.peer, input)
      case 'storeCopied':
        return onStoreCopied(this.peer, input)
      case 'tick':
        return excuseStall(this.peer, input.stalledMicros ?? 0)
    }
  }

  /** Below the floor, a request goes on to the leader, which serves it once it can. */
  private onRequest(id: number, request: Request, tokenName?: string): void {
    if (!this.rules.isBelowFloor)
      return this.machine.onRequest(id, request, this.context, tokenName)
    const leader = this.peer.leadership === null ? leaderOf(this.peer) : null
    this.replies.push({ id, reply: { type: 'notLeader', leader } })
  }

  private onMessage(from: Sender, message: Message): void {
    const isFromGroup = from.gid === this.peer.gid && from.replica !== this.peer.self.replica
    if (isPaxosMessage(message)) {
      if (isFromGroup && onPaxosMessage(this.peer, from, message)) this.load()
    } else if (isCompareMessage(message)) {
      if (isFromGroup) this.comparison.onMessage(from, message)
    } else if (isRulesMessage(message)) {
      if (isFromGroup) this.rules.onMessage(from, message)
    } else if (message.type === 'diskSpace') {
      if (isFromGroup) this.disks.onReport(from, message)
    } else if (!this.rules.isBelowFloor) this.machine.onMessage(from, message, this.context)
  }

  /** Makes all the progress that is possible without new input. */
  private makeProgress(): void {
    this.applyDecided()
    this.comparison.tick()
    this.rules.tick()
    this.noteLeadership()
    if (this.reads.size > 0) this.answerReads()
    if (this.queue.length > 0) this.proposeQueued()
  }

  /** Proposes the queued commands, or fails the requests if this replica no longer leads. */
  private dispatchRequests(): void {
    const { peer, queue, reads } = this
    this.isGathering = false
    this.batchAt = Number.POSITIVE_INFINITY
    if (peer.lostWaiters.length + queue.length + reads.size === 0) return
    this.failLostRequests()
    this.proposeQueued()
  }

  /**
   * Fails the requests that a lost leadership leaves behind. Proposed commands may still be
   * decided, so their outcome is `unknown`. Queued commands and reads had no effect.
   */
  private failLostRequests(): void {
    const { peer } = this
    if (peer.lostWaiters.length > 0) {
      for (const waiter of peer.lostWaiters) {
        if (waiter !== null) this.replies.push({ id: waiter, reply: { type: 'unknown' } })
      }
      peer.lostWaiters = []
    }
    if (peer.leadership !== null || this.queue.length + this.reads.size === 0) return
    const reply: GroupReply = { type: 'notLeader', leader: leaderOf(peer) }
    for (const { waiter } of this.queue.takeAll()) {
      if (waiter !== null) this.replies.push({ id: waiter, reply })
    }
    const { waiting, confirming, confirmed } = this.reads
    for (const { id } of [...waiting, ...confirming, ...confirmed]) this.replies.push({ id, reply })
    this.reads = newReads()
  }

  /** Proposes the queued commands in batches, while the pipeline has room. */
  private proposeQueued(): void {
    const { peer } = this
    const { leadership, settings } = peer
    this.isGathering = false
    this.batchAt = Number.POSITIVE_INFINITY
    if (leadership === null || this.queue.length === 0) return
    assert(!this.rules.isBelowFloor, 'no command is proposed below the floor')
    if (peer.applyLag !== null || this.awaitsMore(leadership)) return
    while (this.queue.length > 0 && canPropose(peer, leadership)) {
      const batch = this.queue.takeBatch(settings)
      const value = encodeBatch({
        wallMs: this.now.wallMs,
        ballot: peer.ordersBatches ? leadership.ballot : null,
        commands: batch.map(queued => queued.command),
      })
      proposeAt(peer, leadership.nextSlot, {
        value,
        origin: 'own',
        waiters: batch.map(queued => queued.waiter),
        queuedAt: batch[0]?.at ?? this.now.micros,
      })
    }
  }

  /** Whether to delay the next batch because more commands are expected: see command-queue.ts. */
  private awaitsMore(leadership: Leadership): boolean {
    const { inFlight, nextSlot, roundTrip } = leadership
    const { settings, applied, log } = this.peer
    if (settings.batchWaitRoundTrip === 0) return false
    let commandsInFlight = 0
    for (let slot = log.decided + 1; slot < nextSlot; slot++) {
      const proposal = inFlight.get(slot)
      if (proposal?.decidedAt === 0) commandsInFlight += proposal.waiters.length
    }
    if (this.queue.isComplete(commandsInFlight, settings)) return false
    if (commandsInFlight > 0 && roundTrip.isKnown && roundTrip.floor <= settings.batchWaitRoundTrip)
      return true
    if (this.awaitsInterval(leadership)) return true
    const isAnswering = applied < log.decided || this.replies.length > 0
    this.isGathering = isAnswering || this.isGrowing
    return this.isGathering
  }

  private awaitsInterval(leadership: Leadership): boolean {
    const { settings, now } = this.peer
    const interval = batchInterval(this.peer, leadership)
    if (interval === 0) return false
    const at = nextMultiple(leadership.proposedAt, interval)
    if (isStrict)
      assert(at <= now + settings.batchIntervalMax, 'a batch waits for one interval at most')
    if (at <= now || !this.queue.mayFill(leadership.wasBatchShared)) return false
    this.batchAt = at
    return true
  }

  /** Applies as many decided slots as one step may (paxos/apply-lag.ts). */
  private applyDecided(): void {
    const { peer } = this
    if (peer.applied < peer.log.decided && !peer.store.isBacklogged) this.applySlice(peer.settings)
    noteApplyLag(peer)
  }

  /** Applies decided slots in order, in one transaction, until one of them reaches a limit. */
  private applySlice({ applyCommands, applyBytes }: SliceLimits): void {
    const { peer } = this
    const from = peer.applied + 1
    this.isApplying = true
    peer.store.transact(transaction => {
      let commands = 0
      let bytes = 0
      while (peer.applied < peer.log.decided && commands < applyCommands && bytes < applyBytes) {
        const slot = peer.applied + 1
        const entry = peer.log.get(slot)
        assert(entry !== undefined, 'a decided slot is held until it is applied', slot)
        commands += Math.max(1, this.applySlot(slot, entry, transaction))
        commands += this.machine.takeExtraCommands?.() ?? 0
        bytes += entry.value.length
        peer.applied += 1
        if (this.comparison.isDue) this.comparison.reportChecksum(transaction)
      }
      this.isApplying = false
    })
    const unapplied = peer.log.decided - peer.applied
    assert(peer.decidedWaiters.size <= unapplied, 'every request of an applied slot has its reply')
    peer.effects.event({ type: 'applied', from, to: peer.applied })
    this.machine.onApplied(this.context, peer.applied)
    this.followConfiguration()
  }

  /**
   * Writes state that changes too often to be stored with each transaction. The store calls this
   * when it needs the whole state, as for a flush or a snapshot.
   */
  private writeDeferredState(transaction: StoreTransaction): void {
    assert(!this.isApplying, 'a state is kept only with all of its last slot')
    this.machine.finish?.(transaction)
    writeApplied(transaction, this.peer.applied)
  }

  /** Returns the number of the state machine's commands in the slot. */
  private applySlot(slot: Slot, entry: LogEntry, transaction: StoreTransaction): number {
    const { peer } = this
    const { wallMs, ballot, count, reader } = openBatch(entry.value)
    const position = { slot, wallMs, rules: this.rules.current }
    if (this.rules.apply(slot, entry.value, transaction)) return 0
    if (!admitBatch(peer, ballot, transaction) && count > 0) return this.skipBatch(slot, count)
    this.logTime.observe(wallMs, this.now.micros)
    const waiters = peer.decidedWaiters.get(slot)
    assert(waiters === undefined || waiters.length === count, 'waiters match their commands', slot)
    let index = 0
    while (index < count) {
      const waiter = waiters?.[index] ?? null
      reader.enter()
      const reply = this.machine.apply(reader, position, transaction, this.context, waiter)
      reader.leave()
      index += 1
      if (waiter === null) continue
      assert(reply !== null, 'a command with a waiter has a reply')
      this.replies.push({ id: waiter, reply })
    }
    reader.end()
    if (waiters !== undefined) peer.decidedWaiters.delete(slot)
    return count
  }

  /**
   * Passes over a batch that comes after a later leader's. A request that still waits for it had no
   * effect.
   */
  private skipBatch(slot: Slot, commands: number): number {
    const { peer } = this
    const reply: GroupReply = { type: 'notLeader', leader: leaderOf(peer) }
    for (const id of peer.decidedWaiters.get(slot) ?? []) {
      if (id !== null) this.replies.push({ id, reply })
    }
    peer.decidedWaiters.delete(slot)
    peer.effects.event({ type: 'batchSkipped', slot, commands, isLeader: peer.leadership !== null })
    return 0
  }

  /**
   * For the state machine, a leadership begins once the slots of earlier leaders are applied, and
   * the group has reached the floor.
   */
  private get machineLeadership(): Leadership | null {
    const { leadership, applied } = this.peer
    if (leadership === null || this.rules.isBelowFloor) return null
    return applied >= leadership.barrier ? leadership : null
  }

  /**
   * Notifies the state machine when leadership changes. Leadership objects are compared because a
   * replica can step down and be re-elected between two calls, losing its proposals.
   */
  private noteLeadership(): void {
    const leading = this.machineLeadership
    if (leading === this.leading) return
    this.leading = leading
    this.machine.onLeadership(this.context)
  }

  private answerReads(): void {
    const { leadership } = this.peer
    if (leadership === null) return
    if (this.reads.needsReadAhead)
      readAhead(this.peer, this.reads, request => this.machine.read(request, this.context))
    for (const { id, request, reply } of readsReady(this.peer, leadership, this.reads)) {
      const result = reply ?? this.machine.read(request, this.context)
      if (this.machine.defersRead?.(id, request, result, this.context)) continue
      this.replies.push({ id, reply: result })
    }
  }

  private machineWakeAt(): number {
    return this.rules.isBelowFloor ? Number.POSITIVE_INFINITY : this.machine.wakeAt()
  }

  private wakeAt(): number {
    const { peer, comparison, rules, disks } = this
    const at = Math.min(peerWakeAt(peer), disks.wakeAt(), this.machineWakeAt())
    if (peer.leadership === null) return at
    return Math.min(at, this.batchAt, comparison.wakeAt(), rules.wakeAt())
  }

  private takeOutput(hasMore: boolean): Output<Reply | GroupReply> {
    if (isStrict) this.assertStep()
    this.delays.onReplies(this.replies)
    const { effects, applyLag, store } = this.peer
    const isSliceDue = applyLag !== null && !store.isBacklogged
    const output = {
      records: effects.records,
      sends: this.sends.length === 0 ? effects.sends : [...effects.sends, ...this.sends],
      replies: this.replies,
      events: effects.events,
      trimBelow: this.peer.trimmedBelow,
      wakeAt: this.wakeAt(),
      isAwaited: effects.records.length > 0 && this.peer.withheldReplies.length > 0,
      isDurableAwaited: isDurableAwaited(this.peer),
      hasMore,
      isGathering: this.isGathering || this.reads.isGathering || isSliceDue,
      cutOffReply: isCutOff(this.peer) ? UNKNOWN : undefined,
    }
    effects.records = []
    effects.sends = []
    effects.events = []
    this.replies = []
    this.sends = []
    return output
  }

  private assertStep(): void {
    assertPeer(this.peer)
    const { waiting, confirming, confirmed, size } = this.reads
    assert(
      !this.rules.isBelowFloor || size + this.sends.length === 0,
      'below the floor, a machine is silent',
    )
    assert(size === waiting.length + confirming.length + confirmed.length, 'reads are counted')
    for (const { id } of this.replies) {
      const wasUnanswered = this.unanswered.delete(id)
      assert(wasUnanswered, 'a request gets one reply', id)
    }
  }

  private makeContext(self: Address): MachineContext<Reply> {
    return createContext(this.peer, {
      self,
      rules: this.rules,
      now: () => this.now,
      isLeader: () => this.machineLeadership !== null,
      space: () => this.disks.space,
      hasTightDisk: () => this.disks.hasTightDisk,
      isShortOfSpace: () => this.disks.isShortOfSpace,
      propose: (command, waiter) => this.enqueue(command, waiter),
      read: (id, request, count, voucher) => this.enqueueRead(id, request, count, voucher),
      timeRequest: (id, rounds) => this.delays.onRequest(id, rounds),
      reply: (id, reply) => this.replies.push({ id, reply }),
      send: (to, message) => this.send({ to, message }),
    })
  }

  /** Below the floor a message is dropped, such as a follower's report after an old slot. */
  private send(send: Send): void {
    if (!this.rules.isBelowFloor) this.sends.push(send)
  }

  private enqueue(command: Uint8Array, waiter: number | null): Taken {
    const { leadership, settings } = this.peer
    if (leadership === null || this.rules.isBelowFloor) return 'notLeader'
    // The group's own commands have no waiter. They are few, and must not starve behind clients.
    if (waiter !== null && this.queue.isFull(settings)) return 'overloaded'
    this.queue.push({ command, waiter, at: this.now.micros })
    return 'taken'
  }

  private enqueueRead(id: number, request: unknown, count = 1, voucher?: Voucher): Taken {
    const { leadership, settings, log, now } = this.peer
    if (leadership === null) return 'notLeader'
    if (this.reads.size - this.reads.confirming.length >= settings.reads) return 'overloaded'
    const read = { id, request, at: now, slot: log.decided, count, reply: null }
    addRead(this.peer, this.reads, read, voucher)
    return 'taken'
  }

  get marked(): number {
    return this.peer.marker.rules
  }

  durableState(): readonly LogRecord[] {
    return durableState(this.peer)
  }

  urlOf(address: Address): string | null {
    return this.machine.urlOf(address)
  }

  attest(): Attestation | null {
    return attest(this.peer, () => this.machine.ownership?.() ?? null)
  }

  status(now: Now): ReplicaStatus {
    return {
      ...peerStatus(this.peer, now),
      ...this.disks.status(),
      waiting: { commands: this.queue.length, reads: this.reads.size },
      rules: { current: this.rules.current.number, newest: this.rules.newest },
      machine: this.machine.status(),
    }
  }
}
