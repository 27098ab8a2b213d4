// Dispatches the core's events to the classes that make spans. The switches are exhaustive, so a
// new event does not compile until it is traced or explicitly ignored.

import { unreachable } from '../../base/assert.ts'
import type { Event, Now } from '../../base/contract.ts'
import type { PaxosEvent } from '../../paxos/event.ts'
import { Acceptances } from './acceptances.ts'
import { AuditSpans } from './audit-spans.ts'
import { CatchingUp } from './catching-up.ts'
import { Configurations } from './configurations.ts'
import { Elections } from './elections.ts'
import { FleetSteps } from './fleet-steps.ts'
import { Handoffs } from './handoffs.ts'
import { HeldSpans } from './held-spans.ts'
import { Instances } from './instances.ts'
import { OwnershipReports } from './ownership-reports.ts'
import type { SpanContext } from './span-context.ts'
import { TransactionSpans } from './transactions.ts'

/**
 * The events that occur for single slots. They are dispatched first, and skipped during a pause.
 */
type Frequent =
  | 'acceptAnswered'
  | 'applied'
  | 'slotDecided'
  | 'acceptedLate'
  | 'slotAbandoned'
  | 'refused'
  | 'rejected'

export class EventSpans {
  readonly instances: Instances
  readonly acceptances: Acceptances
  readonly ownership: OwnershipReports
  /** Until this time in µs of the core's clock, the events of single slots are not traced. */
  pausedUntil = Number.NEGATIVE_INFINITY
  /** The number of instances that ended while tracing was paused. */
  missed = 0
  private readonly context: SpanContext
  private readonly elections: Elections
  private readonly catchingUp: CatchingUp
  private readonly handoffs: Handoffs
  private readonly configurations: Configurations
  private readonly fleet: FleetSteps
  private readonly transactions: TransactionSpans
  private readonly audit: AuditSpans
  private readonly held: HeldSpans

  /** `startedAt` is the start of the process, in monotonic µs. */
  constructor(context: SpanContext, startedAt: number) {
    this.context = context
    this.held = new HeldSpans(context)
    this.acceptances = new Acceptances(context)
    this.instances = new Instances(context, this.acceptances)
    this.audit = new AuditSpans(context)
    this.ownership = new OwnershipReports(context)
    this.elections = new Elections(context)
    this.catchingUp = new CatchingUp(context, startedAt)
    this.handoffs = new Handoffs(context, this.held)
    this.configurations = new Configurations(context, this.held, this.instances)
    this.fleet = new FleetSteps(context, this.held, this.instances)
    this.transactions = new TransactionSpans(context, this.instances)
  }

  onEvents(events: readonly Event[], now: Now): void {
    const { context } = this
    context.time.note(now)
    context.now = now.micros
    context.wallMs = now.wallMs
    if (now.micros < this.pausedUntil) for (const event of events) this.onPaused(event)
    else for (const event of events) this.on(event)
    context.isReplay = false
    this.instances.settle()
    this.catchingUp.settle()
  }

  /** Emits the open spans as they are. */
  stop(): void {
    this.instances.stop()
    this.handoffs.stop()
  }

  private on(event: Event): void {
    switch (event.type) {
      case 'acceptAnswered':
        return this.acceptances.onAnswered(event)
      case 'applied':
        return this.instances.onApplied(event)
      case 'slotDecided':
        return this.instances.onDecided(event)
      case 'acceptedLate':
        return this.instances.onLate(event)
      case 'slotAbandoned':
        return this.instances.onAbandoned(event)
      case 'refused':
        return this.acceptances.onRefused(event)
      case 'rejected':
        return this.instances.onRejected(event)
      default:
        return this.onRare(event)
    }
  }

  private onPaused(event: Event): void {
    switch (event.type) {
      case 'slotDecided':
      case 'slotAbandoned':
        this.missed += 1
        return
      case 'acceptAnswered':
      case 'applied':
      case 'acceptedLate':
      case 'refused':
      case 'rejected':
        return
      default:
        return this.onRare(event)
    }
  }

  private onRare(event: Exclude<Event, { type: Frequent }>): void {
    switch (event.type) {
      case 'suspected':
        return this.elections.onSuspected(event)
      case 'electionWon':
        this.instances.onWon(event)
        return this.elections.onWon(event)
      case 'electionLost':
        return this.elections.onLost(event)
      case 'leaderChanged':
        this.elections.onLeaderChanged(event)
        if (this.context.leading === null) return
        this.ownership.onChange()
        this.audit.onLeading()
        this.held.release()
        return this.transactions.release()
      case 'steppedDown':
        return this.elections.onSteppedDown(event)
      case 'formed':
        return this.context.formed(event.formation)
      case 'recovered':
        // The rest of this step's events come from replaying the log.
        this.context.isReplay = true
        if (event.formation !== null) this.context.formed(event.formation)
        return this.catchingUp.onRecovered(event)
      case 'ready':
        return this.catchingUp.onReady()
      case 'caughtUp':
        return this.catchingUp.onCaughtUp(event)
      case 'snapshotSent':
        return this.catchingUp.onSent(event)
      case 'snapshotInstalled':
        return this.catchingUp.onInstalled(event)
      case 'membersChanged':
        this.context.onMembers(event)
        return this.elections.onMembers(event)
      // These are part of an election's or an instance's span, or only for metrics.
      case 'electionStarted':
      case 'outdated':
      case 'learnerRefused':
      case 'resent':
      case 'readsConfirmed':
      case 'trimmed':
        return
      default:
        return this.onMachine(event)
    }
  }

  private onMachine(event: Exclude<Event, PaxosEvent>): void {
    switch (event.type) {
      case 'configHeard':
        return this.configurations.onHeard(event)
      case 'membersConfigLogged':
        return this.configurations.onMembersLogged(event)
      case 'configAdopted':
        this.ownership.onChange()
        this.audit.onConfig(event.config, event)
        return this.configurations.onAdopted(event)
      case 'configSettled':
        return this.configurations.onSettled(event)
      case 'configDecided':
        this.audit.onConfig(event.num, event)
        this.fleet.onDecided(event)
        return this.configurations.onDecided(event)
      case 'fleetChanged':
        return this.fleet.onChanged(event)
      case 'changeRefused':
        return this.configurations.onRefused(event)
      case 'atomicBegun':
        return this.transactions.onBegun(event)
      case 'atomicHeld':
        return this.transactions.onHeld(event)
      case 'atomicDecided':
        return this.transactions.onDecided(event)
      case 'atomicFinished':
        return this.transactions.onFinished(event)
      case 'lockWaited':
        return this.transactions.onWaited(event)
      case 'statesCompared':
        return this.audit.onStatesCompared(event)
      case 'shardCompared':
        return this.audit.onShardCompared(event)
      // These events get only metrics or log lines.
      case 'keySampled':
      case 'keyConflicted':
      case 'requestRepeated':
      case 'sessionsRetired':
      case 'keysExpired':
      case 'writesPaused':
      case 'stateDiffers':
      case 'rulesChanged':
      case 'batchSkipped':
      case 'copyDiffers':
      case 'shardsReconciled':
      case 'transactionResolved':
      case 'dataMissing':
      case 'tokenChanged':
      case 'historyMissing':
        return
      default:
        return this.onHandoff(event)
    }
  }

  private onHandoff(event: Extract<Event, { type: `handoff${string}` | 'shardSwept' }>): void {
    switch (event.type) {
      case 'handoffPlanned':
        return this.handoffs.onPlanned(event)
      case 'handoffFrozen':
        return this.handoffs.onFrozen(event)
      case 'handoffAwaited':
        return this.handoffs.onAwaited(event)
      case 'handoffChunk':
        return this.handoffs.onChunk(event)
      case 'handoffInstalled':
        this.ownership.onChange()
        return this.handoffs.onInstalled(event)
      case 'handoffAcknowledged':
        return this.handoffs.onAcknowledged(event)
      case 'handoffCancelled':
        return this.handoffs.onCancelled(event)
      case 'handoffReleased':
        return this.handoffs.onReleased(event)
      case 'shardSwept':
        return this.handoffs.onSwept(event)
      default:
        return unreachable(event)
    }
  }
}
