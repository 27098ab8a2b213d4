// The shardmasters' replicated state, and the effect of each log command on it. A change runs at
// most once per request number. The session keeps its outcome, even a rejection, so a late
// duplicate cannot succeed after its client was told that it failed.

import { assert, isStrict, unreachable } from '../base/assert.ts'
import type { Applied } from '../base/machine.ts'
import type { Rules } from '../base/rules.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { lookUp, remember } from '../replica/session.ts'
import { applyChange, type ChangeResult, recordCancelled } from './changes/change.ts'
import { countMoves } from './changes/rebalance.ts'
import {
  type ChangeCommand,
  type Command,
  decodeOutcome,
  type ExpireCommand,
  encodeOutcome,
  fingerprintOf,
  type Outcome,
} from './command.ts'
import { type Config, initialConfig } from './config/config.ts'
import { digestOf } from './config/digest.ts'
import { ConfigHistory } from './config/history.ts'
import type { ShardmasterEvent } from './event.ts'
import { applyChosenSize, applyFleetCommand, applyRebuild } from './fleet/apply.ts'
import { SCHEDULED_JOB } from './fleet/backup-schedule.ts'
import { FleetState } from './fleet/state.ts'
import { assertSuccessor } from './invariants.ts'
import {
  applyJobReport,
  type JobReport,
  type LastBackup,
  readLastBackup,
  writeLastBackup,
} from './last-backup.ts'
import type { ShardmasterReply } from './operation.ts'
import { isFlagUsed, setFlagUsed } from './recovery/empty-start.ts'
import {
  applyMeet,
  forgetIncarnation,
  readIncarnation,
  replaceIncarnation,
  restoreIncarnation,
} from './recovery/incarnations.ts'
import { applyRollback, type GroupLoss } from './recovery/rollback.ts'
import { countSessions, expireSessions, readSession, writeSession } from './sessions.ts'
import { type TokenAction, TokenTable } from './tokens.ts'

/** What a command is applied with: its slot and time, the store transaction, and the event sink. */
export type ApplyContext = {
  readonly applied: Applied
  readonly transaction: StoreTransaction
  readonly isLeader: boolean
  readonly emit: (event: ShardmasterEvent) => void
}

export class ShardmasterState {
  readonly history = new ConfigHistory()
  readonly tokens = new TokenTable()
  readonly fleet = new FleetState()
  lastBackup: LastBackup | null = null
  private sessions = 0

  get sessionCount(): number {
    return this.sessions
  }

  load(store: StoreReader): void {
    this.history.load(store)
    this.lastBackup = readLastBackup(store)
    this.tokens.load(store)
    this.fleet.load(store)
    this.sessions = countSessions(store)
  }

  /** Returns the reply to the command's request; null for commands that have no requester. */
  apply(command: Command, context: ApplyContext): ShardmasterReply | null {
    switch (command.type) {
      case 'init':
        this.init(initialConfig(command.shardCount, command.partitioner), context)
        return null
      case 'change':
        return this.change(command, context)
      case 'expire':
        this.expire(command, context)
        return null
      case 'backupMade':
        writeLastBackup(context.transaction, { at: context.applied.wallMs, ...command })
        return this.backupRecorded(context)
      case 'backupJob':
        return this.reportJob(command, context)
      case 'tokens':
        return this.changeTokens(command.action, context)
      case 'fleet': {
        const detail = applyFleetCommand(command.command, this.forFleet(context))
        this.retireUnscheduled(context)
        if (detail === null) return null
        return { type: 'refused', kind: 'conflict', detail, latest: this.history.latestNum }
      }
      case 'cancelled': {
        const { latest } = this.history
        if (latest?.num !== command.base) return null
        this.append(recordCancelled(latest, command, context.applied.wallMs), context)
        return null
      }
      case 'rebuild':
        this.rebuild(command, context)
        return null
      case 'beginEmpty':
        this.beginEmpty(command, context)
        return null
      case 'rollback':
        this.rollback(command, context)
        return null
      case 'meet':
        applyMeet(context.transaction, command, this.history.latestNum)
        return null
      default:
        return unreachable(command)
    }
  }

  private reportJob(report: JobReport, context: ApplyContext): ShardmasterReply {
    const { wallMs, rules } = context.applied
    // The last cut of a removed schedule must not bring its job back, which would then be overdue.
    const detail =
      report.job === SCHEDULED_JOB && this.fleet.settings.backup === null
        ? `the job "${SCHEDULED_JOB}" belongs to shardctl backup schedule, which was removed`
        : applyJobReport(context.transaction, report, { wallMs, jobsMax: rules.backupJobsMax })
    if (detail === null) return this.backupRecorded(context)
    return { type: 'refused', kind: 'bad-request', detail, latest: this.history.latest?.num ?? 0 }
  }

  /** Stops expecting backups of a schedule that was removed. */
  private retireUnscheduled({ transaction, applied }: ApplyContext): void {
    if (this.fleet.settings.backup !== null) return
    if (!this.lastBackup?.jobs.some(({ name }) => name === SCHEDULED_JOB)) return
    const limits = { wallMs: applied.wallMs, jobsMax: applied.rules.backupJobsMax }
    applyJobReport(transaction, { job: SCHEDULED_JOB, alertAfterMs: null }, limits)
    this.lastBackup = readLastBackup(transaction)
  }

  private backupRecorded({ transaction, applied }: ApplyContext): ShardmasterReply {
    this.lastBackup = readLastBackup(transaction)
    return { type: 'backupRecorded', at: applied.wallMs }
  }

  /** Appends configuration 0 unless it exists: two leaders may each have proposed their own. */
  private init(config: Config, context: ApplyContext): void {
    if (this.history.latest === null) this.append(config, context)
  }

  private beginEmpty(
    command: Extract<Command, { type: 'beginEmpty' }>,
    context: ApplyContext,
  ): void {
    const { gid, before, life, hasFlag } = command
    const { latest } = this.history
    const { transaction } = context
    if (latest === null || readIncarnation(transaction, gid).id !== before) return
    if (hasFlag && isFlagUsed(transaction, gid)) return
    if (hasFlag) setFlagUsed(transaction, gid, true)
    if (before === life) return
    const change = { op: 'recover', gid, replica: null, formation: life } as const
    const reason = `began empty: ${hasFlag ? '--begin-empty' : '--storage memory'}`
    const inputs = { actor: `group-${gid}`, reason, lastLeaveKeys: null, isSettled: false }
    const result = this.applyTo(latest, { change, ...inputs }, context)
    if (result.type === 'config') this.append(result.config, context)
  }

  private rollback(loss: GroupLoss, context: ApplyContext): void {
    const { transaction, applied } = context
    const { latest } = this.history
    if (latest === null || !applied.rules.recordsRollbacks) return
    const next = applyRollback(transaction, loss, latest, applied.wallMs)
    if (next !== null) this.append(next, context)
  }

  private rebuild(
    { configs, formations }: Extract<Command, { type: 'rebuild' }>,
    context: ApplyContext,
  ): void {
    // Ignore a rebuild that was proposed twice and is already applied.
    if ((configs[0]?.num ?? 0) <= this.history.latestNum) return
    for (const config of configs) this.append(config, context)
    for (const [gid, formation] of formations)
      restoreIncarnation(context.transaction, gid, formation)
    applyRebuild(this.forFleet(context))
  }

  private forFleet(context: ApplyContext) {
    const { fleet, history } = this
    return { ...context, fleet, history, append: (config: Config) => this.append(config, context) }
  }

  private change(command: ChangeCommand, context: ApplyContext): ShardmasterReply {
    const latest = this.history.latest
    // Not expected: the first leader proposes configuration 0 before it accepts any change.
    if (latest === null) return { type: 'notLeader', leader: null }
    const { transaction, applied } = context
    const { session: id } = command
    const session = readSession(transaction, id.client)
    const fingerprint = fingerprintOf(command)
    const found = lookUp(session, id, fingerprint)
    if (found.type === 'mismatch') return { type: 'requestMismatch' }
    if (found.type === 'expired') return { type: 'sessionExpired' }
    if (found.type === 'repeated') return this.repeat(decodeOutcome(found.reply), command, context)
    const outcome = this.run(command, latest, context)
    if (session === null) this.sessions += 1
    const reply = encodeOutcome(storedOutcome(outcome, applied.rules))
    const run = { id, fingerprint, reply, at: applied.wallMs }
    const next = remember(session, run, applied.rules.session)
    writeSession(transaction, id.client, next)
    return this.replyOf(outcome, transaction)
  }

  private run(command: ChangeCommand, latest: Config, context: ApplyContext): Outcome {
    const { ifConfig } = command
    if (ifConfig !== null && ifConfig !== latest.num) {
      emitRefused(command, 'condition-failed', latest, context)
      return { type: 'conditionFailed', latest: latest.num }
    }
    const result = this.applyTo(latest, command, context)
    if (result.type === 'refused') {
      emitRefused(command, result.kind, latest, context)
      return { ...result, latest: latest.num }
    }
    if (isStrict)
      assert(
        result.config.num === latest.num + (result.type === 'config' ? 1 : 0),
        'a change makes at most one configuration',
        latest.num,
      )
    const identity = latest.identity ?? command.identity
    if (result.type === 'config') {
      this.append({ ...result.config, ...(identity && { identity }) }, context)
      applyChosenSize(latest, result.config, this.forFleet(context))
    }
    return { type: 'config', num: result.config.num, isNew: result.type === 'config' }
  }

  private applyTo(
    latest: Config,
    command: Omit<ChangeCommand, 'type' | 'ifConfig' | 'session'>,
    context: ApplyContext,
  ): ChangeResult {
    const { change, actor, reason, lastLeaveKeys, isSettled } = command
    const formerServers = (gid: number) => this.history.formerServers(context.transaction, gid)
    const { wallMs: at, rules } = context.applied
    const inputs = { actor, reason, at, formerServers, lastLeaveKeys, isSettled, rules }
    return applyChange(latest, change, inputs)
  }

  private append(config: Config, { transaction, applied, isLeader, emit }: ApplyContext): void {
    const before = this.history.latest
    if (isStrict && before !== null) assertSuccessor(before, config)
    this.history.append(transaction, config)
    if (config.cause.op === 'join') forgetIncarnation(transaction, config.cause.gid)
    const movedShards =
      before === null || config.cause.op === 'rebuild'
        ? 0
        : countMoves(before.shards, config.shards)
    const { num, cause } = config
    if (cause.op === 'join') setFlagUsed(transaction, cause.gid, false)
    if (cause.op === 'recover') {
      replaceIncarnation(
        transaction,
        cause.gid,
        cause.formation,
        cause.replica === null ? num : null,
      )
    }
    const groups = Object.keys(config.groups).length
    const { slot, wallMs: loggedMs } = applied
    emit({
      type: 'configDecided',
      num,
      digest: digestOf(config),
      slot,
      loggedMs,
      cause,
      movedShards,
      groups,
      isLeader,
    })
  }

  private changeTokens(action: TokenAction, context: ApplyContext): ShardmasterReply {
    const changed = this.tokens.apply(action, context.transaction, context.applied)
    if (typeof changed === 'string') {
      return { type: 'refused', kind: 'conflict', detail: changed, latest: this.history.latestNum }
    }
    for (const { name, created, revoked } of changed) {
      const by = { actor: (revoked ?? created)?.by ?? '', isLeader: context.isLeader }
      context.emit({ type: 'tokenChanged', name, isRevoked: revoked !== undefined, ...by })
    }
    return { type: 'tokens', revision: this.tokens.revision }
  }

  private expire(command: ExpireCommand, { transaction, applied }: ApplyContext): void {
    this.sessions -= expireSessions(transaction, command, applied.wallMs)
    if (isStrict)
      assert(this.sessions === countSessions(transaction), 'sessions are counted exactly')
  }

  /**
   * The reply to a retry. If the session did not keep a rejection's text, the text is recomputed
   * from the configuration that the change was tried on.
   */
  private repeat(
    outcome: Outcome,
    command: ChangeCommand,
    context: ApplyContext,
  ): ShardmasterReply {
    const { transaction } = context
    if (outcome.type !== 'refused' || outcome.detail !== '')
      return this.replyOf(outcome, transaction)
    const config = this.history.read(transaction, outcome.latest)
    const again = config === null ? null : this.applyTo(config, command, context)
    return {
      ...outcome,
      detail: again?.type === 'refused' ? again.detail : 'it was refused before',
    }
  }

  private replyOf(outcome: Outcome, store: StoreReader): ShardmasterReply {
    if (outcome.type !== 'config') return outcome
    const config = this.history.read(store, outcome.num)
    assert(config !== null, 'a session names only configurations that were decided')
    return { type: 'config', config, isNew: outcome.isNew }
  }
}

/** The outcome as a session stores it. Only cluster version 0 stores a rejection's text. */
function storedOutcome(outcome: Outcome, { keepsRefusalWords }: Rules): Outcome {
  return outcome.type === 'refused' && !keepsRefusalWords ? { ...outcome, detail: '' } : outcome
}

function emitRefused(
  { change, actor, reason }: ChangeCommand,
  kind: string,
  latest: Config,
  { emit, applied, isLeader }: ApplyContext,
): void {
  const { slot, wallMs: loggedMs } = applied
  const config = latest.num
  const by = { actor, reason, isLeader }
  emit({ type: 'changeRefused', op: change.op, kind, config, slot, loggedMs, ...by })
}
