// The shardmaster's replicated state and what each command of the log does to it. A change is run
// at most once per request number; its outcome, refusals included, is kept with the session, so a
// late duplicate cannot succeed after its client was told that it failed.

import { assert, unreachable } from '../base/assert.ts'
import type { Applied } from '../base/machine.ts'
import type { Rules } from '../base/rules.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { lookUp, remember } from '../replica/session.ts'
import { applyChange, type ChangeResult, recordCancelled } from './change.ts'
import {
  type ChangeCommand,
  type Command,
  decodeOutcome,
  type ExpireCommand,
  encodeOutcome,
  fingerprintOf,
  type Outcome,
} from './command.ts'
import { type Config, initialConfig } from './config.ts'
import { digestOf } from './config-digest.ts'
import { isFlagUsed, setFlagUsed } from './empty-start.ts'
import type { ShardmasterEvent } from './event.ts'
import { ConfigHistory } from './history.ts'
import { applyMeet, forgetLife, readLife, replaceLife, restoreLife } from './incarnations.ts'
import {
  applyJobReport,
  type JobReport,
  type LastBackup,
  readLastBackup,
  writeLastBackup,
} from './last-backup.ts'
import type { ShardmasterReply } from './operation.ts'
import { countMoves } from './rebalance.ts'
import { countSessions, expireSessions, readSession, writeSession } from './sessions.ts'
import { type TokenAction, TokenTable } from './tokens.ts'

/** Where a command stands and what it may write to and tell. */
export type Place = {
  readonly applied: Applied
  readonly transaction: StoreTransaction
  readonly isLeader: boolean
  readonly tell: (event: ShardmasterEvent) => void
}

export class ShardmasterState {
  readonly history = new ConfigHistory()
  readonly tokens = new TokenTable()
  lastBackup: LastBackup | null = null
  private sessions = 0

  get sessionCount(): number {
    return this.sessions
  }

  load(store: StoreReader): void {
    this.history.load(store)
    this.lastBackup = readLastBackup(store)
    this.tokens.load(store)
    this.sessions = countSessions(store)
  }

  /** What its waiter is to be told; null for commands that nobody waits for. */
  apply(command: Command, place: Place): ShardmasterReply | null {
    switch (command.type) {
      case 'init':
        this.init(initialConfig(command.shardCount, command.partitioner), place)
        return null
      case 'change':
        return this.change(command, place)
      case 'expire':
        this.expire(command, place)
        return null
      case 'backupMade':
        writeLastBackup(place.transaction, { at: place.applied.wallMs, ...command })
        return this.backupRecorded(place)
      case 'backupJob':
        return this.reportJob(command, place)
      case 'tokens':
        return this.changeTokens(command.action, place)
      case 'cancelled': {
        const { latest } = this.history
        if (latest?.num !== command.base) return null
        this.append(recordCancelled(latest, command, place.applied.wallMs), place)
        return null
      }
      case 'rebuild':
        this.rebuild(command, place)
        return null
      case 'beginEmpty':
        this.beginEmpty(command, place)
        return null
      case 'meet':
        applyMeet(place.transaction, command, this.history.latestNum)
        return null
      default:
        return unreachable(command)
    }
  }

  private reportJob(report: JobReport, place: Place): ShardmasterReply {
    const { wallMs, rules } = place.applied
    const detail = applyJobReport(place.transaction, report, {
      wallMs,
      jobsMax: rules.backupJobsMax,
    })
    if (detail === null) return this.backupRecorded(place)
    return { type: 'refused', kind: 'bad-request', detail, latest: this.history.latest?.num ?? 0 }
  }

  private backupRecorded({ transaction, applied }: Place): ShardmasterReply {
    this.lastBackup = readLastBackup(transaction)
    return { type: 'backupRecorded', at: applied.wallMs }
  }

  /** Two leaders may each have proposed it, with different options: the first one counts. */
  private init(config: Config, place: Place): void {
    if (this.history.latest === null) this.append(config, place)
  }

  private beginEmpty(command: Extract<Command, { type: 'beginEmpty' }>, place: Place): void {
    const { gid, before, life, hasFlag } = command
    const { latest } = this.history
    const { transaction } = place
    if (latest === null || readLife(transaction, gid).id !== before) return
    if (hasFlag && isFlagUsed(transaction, gid)) return
    if (hasFlag) setFlagUsed(transaction, gid, true)
    if (before === life) return
    const change = { op: 'recover', gid, replica: null, formation: life } as const
    const reason = `began empty: ${hasFlag ? '--begin-empty' : '--storage memory'}`
    const facts = { actor: `group-${gid}`, reason, lastLeaveKeys: null, isSettled: false }
    const result = this.applyTo(latest, { change, ...facts }, place)
    if (result.type === 'config') this.append(result.config, place)
  }

  private rebuild(
    { configs, formations }: Extract<Command, { type: 'rebuild' }>,
    place: Place,
  ): void {
    // Proposed twice.
    if ((configs[0]?.num ?? 0) <= this.history.latestNum) return
    for (const config of configs) this.append(config, place)
    for (const [gid, formation] of formations) restoreLife(place.transaction, gid, formation)
  }

  private change(command: ChangeCommand, place: Place): ShardmasterReply {
    const latest = this.history.latest
    // The first leader proposes configuration 0 before it takes any change.
    if (latest === null) return { type: 'notLeader', leader: null }
    const { transaction, applied } = place
    const { session: id } = command
    const session = readSession(transaction, id.client)
    const fingerprint = fingerprintOf(command)
    const found = lookUp(session, id, fingerprint)
    if (found.type === 'mismatch') return { type: 'requestMismatch' }
    if (found.type === 'expired') return { type: 'sessionExpired' }
    if (found.type === 'repeated') return this.repeat(decodeOutcome(found.reply), command, place)
    const outcome = this.run(command, latest, place)
    if (session === null) this.sessions += 1
    const reply = encodeOutcome(kept(outcome, applied.rules))
    const run = { id, fingerprint, reply, at: applied.wallMs }
    const next = remember(session, run, applied.rules.session)
    writeSession(transaction, id.client, next)
    return this.replyOf(outcome, transaction)
  }

  private run(command: ChangeCommand, latest: Config, place: Place): Outcome {
    const { ifConfig } = command
    if (ifConfig !== null && ifConfig !== latest.num) {
      tellRefused(command, 'condition-failed', latest, place)
      return { type: 'conditionFailed', latest: latest.num }
    }
    const result = this.applyTo(latest, command, place)
    if (result.type === 'refused') {
      tellRefused(command, result.kind, latest, place)
      return { ...result, latest: latest.num }
    }
    const identity = latest.identity ?? command.identity
    if (result.type === 'config')
      this.append({ ...result.config, ...(identity && { identity }) }, place)
    return { type: 'config', num: result.config.num, isNew: result.type === 'config' }
  }

  private applyTo(
    latest: Config,
    command: Omit<ChangeCommand, 'type' | 'ifConfig' | 'session'>,
    place: Place,
  ): ChangeResult {
    const { change, actor, reason, lastLeaveKeys, isSettled } = command
    const formerServers = (gid: number) => this.history.formerServers(place.transaction, gid)
    const { wallMs: at, rules } = place.applied
    const facts = { actor, reason, at, formerServers, lastLeaveKeys, isSettled, rules }
    return applyChange(latest, change, facts)
  }

  private append(config: Config, { transaction, applied, isLeader, tell }: Place): void {
    const before = this.history.latest
    this.history.append(transaction, config)
    if (config.cause.op === 'join') forgetLife(transaction, config.cause.gid)
    const movedShards =
      before === null || config.cause.op === 'rebuild'
        ? 0
        : countMoves(before.shards, config.shards)
    const { num, cause } = config
    if (cause.op === 'join') setFlagUsed(transaction, cause.gid, false)
    if (cause.op === 'recover') {
      replaceLife(transaction, cause.gid, cause.formation, cause.replica === null ? num : null)
    }
    const groups = Object.keys(config.groups).length
    const { slot, wallMs: loggedMs } = applied
    tell({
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

  private changeTokens(action: TokenAction, place: Place): ShardmasterReply {
    const changed = this.tokens.apply(action, place.transaction, place.applied)
    if (typeof changed === 'string') {
      return { type: 'refused', kind: 'conflict', detail: changed, latest: this.history.latestNum }
    }
    for (const { name, created, revoked } of changed) {
      const by = { actor: (revoked ?? created)?.by ?? '', isLeader: place.isLeader }
      place.tell({ type: 'tokenChanged', name, isRevoked: revoked !== undefined, ...by })
    }
    return { type: 'tokens', revision: this.tokens.revision }
  }

  private expire(command: ExpireCommand, { transaction, applied }: Place): void {
    this.sessions -= expireSessions(transaction, command, applied.wallMs)
  }

  /** A refusal whose words were not kept has them from the configuration that it was about. */
  private repeat(outcome: Outcome, command: ChangeCommand, place: Place): ShardmasterReply {
    const { transaction } = place
    if (outcome.type !== 'refused' || outcome.detail !== '')
      return this.replyOf(outcome, transaction)
    const config = this.history.read(transaction, outcome.latest)
    const again = config === null ? null : this.applyTo(config, command, place)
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

function kept(outcome: Outcome, { keepsRefusalWords }: Rules): Outcome {
  return outcome.type === 'refused' && !keepsRefusalWords ? { ...outcome, detail: '' } : outcome
}

function tellRefused(
  { change, actor, reason }: ChangeCommand,
  kind: string,
  latest: Config,
  { tell, applied, isLeader }: Place,
): void {
  const { slot, wallMs: loggedMs } = applied
  const config = latest.num
  const by = { actor, reason, isLeader }
  tell({ type: 'changeRefused', op: change.op, kind, config, slot, loggedMs, ...by })
}
