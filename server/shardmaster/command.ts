// The encoding of the shardmasters' log commands, and of a change's outcome in a session. A command
// carries everything that its effect depends on, even the time limits of an expiry, so replicas of
// different releases apply it alike.

import { unreachable } from '../base/assert.ts'
import { ByteReader, ByteWriter, DecodeError, fnv1aBytes } from '../base/bytes.ts'
import type { RequestId } from '../replica/session.ts'
import type { CancelReport } from './changes/cancel.ts'
import type { RefusalKind } from './changes/change.ts'
import type { Config, Partitioner } from './config/config.ts'
import { decodeChange, decodeConfig, encodeConfig, record, text } from './config/decode.ts'
import { type ClusterIdentity, identitySchema } from './config/identity.ts'
import { cancelledHandoffs, fromJson, partitioner } from './config/schema.ts'
import { type FleetCommand, fleetCommand } from './fleet/command.ts'
import { type JobReport, readExtent, writeExtent } from './last-backup.ts'
import type { AnyChange } from './operation.ts'
import type { GroupLoss } from './recovery/rollback.ts'
import { type TokenAction, tokenAction } from './tokens.ts'

export type Command =
  /** Creates configuration 0. Only the first such command has an effect. */
  | { readonly type: 'init'; readonly shardCount: number; readonly partitioner: Partitioner }
  | {
      readonly type: 'change'
      readonly change: AnyChange
      readonly actor: string
      readonly reason: string
      /** If not null, the change applies only while this is the latest configuration's number. */
      readonly ifConfig: number | null
      /**
       * The keys in the cluster, as reported to the leader: the last group may not leave with any.
       */
      readonly lastLeaveKeys: number | null
      /** Whether all shards were at their owners, as reported to the leader. */
      readonly isSettled: boolean
      readonly session: RequestId
      /**
       * The identity to give the cluster in the resulting configuration, unless it has one by then.
       */
      readonly identity?: ClusterIdentity
    }
  | { readonly type: 'tokens'; readonly action: TokenAction }
  | { readonly type: 'fleet'; readonly command: FleetCommand }
  | { readonly type: 'backupMade'; readonly alertAfterMs: number }
  | ({ readonly type: 'backupJob' } & JobReport)
  /** Expires the idle sessions among the `limit` that follow client `after` ('' to start). */
  | {
      readonly type: 'expire'
      readonly after: string
      readonly limit: number
      readonly idleMs: number
      readonly forgetMs: number
    }

  /**
   * Records `life` as the group's incarnation, provided that the recorded one is still `before` (''
   * for none). See incarnations.ts.
   */
  | {
      readonly type: 'meet'
      readonly gid: number
      readonly before: string
      readonly life: string
    }
  | ({ readonly type: 'cancelled' } & CancelReport)
  /** Raises the epoch, unless that was done for this loss. See recovery/rollback.ts. */
  | ({ readonly type: 'rollback' } & GroupLoss)
  /**
   * Lets a group that lost its data start empty as incarnation `life`, provided that the recorded
   * one is still `before`. If the two are equal, the command only marks the group's `--begin-empty`
   * flag as used. See empty-start.ts.
   */
  | {
      readonly type: 'beginEmpty'
      readonly gid: number
      readonly before: string
      readonly life: string
      /** The group runs with `--begin-empty`. */
      readonly hasFlag: boolean
    }
  /**
   * Appends the configurations with which the history continues after the shardmasters lost data.
   */
  | {
      readonly type: 'rebuild'
      readonly configs: readonly Config[]
      /** Gid → the incarnation to record. */
      readonly formations: ReadonlyMap<number, string>
    }

export type ChangeCommand = Extract<Command, { type: 'change' }>
export type ExpireCommand = Extract<Command, { type: 'expire' }>

/** The outcome of a change: the part of the reply that a session keeps for retries. */
export type Outcome =
  | { readonly type: 'config'; readonly num: number; readonly isNew: boolean }
  | {
      readonly type: 'refused'
      readonly kind: RefusalKind
      readonly detail: string
      readonly latest: number
    }
  | { readonly type: 'conditionFailed'; readonly latest: number }

const KINDS = [
  'init',
  'change',
  'expire',
  'meet',
  'tokens',
  'cancelled',
  'rebuild',
  'backupMade',
  'beginEmpty',
  'backupJob',
  'fleet',
  'rollback',
] as const
const OUTCOMES = ['config', 'refused', 'conditionFailed'] as const
const REFUSALS = ['unknown-group', 'conflict', 'bad-request'] as const

export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter(128).u8(KINDS.indexOf(command.type))
  switch (command.type) {
    case 'init':
      return writer.uint(command.shardCount).text(command.partitioner).done()
    case 'change': {
      const { session, change, actor, reason, isSettled, identity } = command
      writer.byteString(session.client).uint(session.number).uint(session.acked)
      writeMaybe(writer, command.ifConfig)
      writeMaybe(writer, command.lastLeaveKeys)
      const optional = { ...(isSettled && { isSettled }), ...(identity && { identity }) }
      return writer.json({ change, actor, reason, ...optional }).done()
    }
    case 'expire':
      writer.byteString(command.after).uint(command.limit)
      return writer.uint(command.idleMs).uint(command.forgetMs).done()
    case 'tokens':
      return writer.json(command.action).done()
    case 'fleet':
      return writer.json(command.command).done()
    case 'cancelled':
      return writer.uint(command.gid).uint(command.base).json(command.handoffs).done()
    case 'rebuild':
      writer.uint(command.configs.length)
      for (const config of command.configs) writer.bytes(encodeConfig(config))
      writer.uint(command.formations.size)
      for (const [gid, formation] of command.formations) writer.uint(gid).text(formation)
      return writer.done()
    case 'backupMade':
      return writer.uint(command.alertAfterMs).done()
    case 'backupJob':
      writeMaybe(writer.text(command.job), command.alertAfterMs)
      if (command.extent !== undefined) writeExtent(writer, command.extent)
      return (command.isHousekeepingFailing ? writer.u8(1) : writer).done()
    case 'beginEmpty':
      writer.uint(command.gid).text(command.before).text(command.life)
      return writer.u8(Number(command.hasFlag)).done()
    case 'rollback':
      writer.uint(command.gid).text(command.id)
      return writer.uint(command.replica).text(command.formation).done()
    case 'meet':
      return writer.uint(command.gid).text(command.before).text(command.life).done()
    default:
      return unreachable(command)
  }
}

/** Decodes a log command. Throws a DecodeError unless the bytes are exactly one command. */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes)
  const kind = KINDS[reader.u8()]
  if (kind === undefined) throw new DecodeError('kind of command')
  const command = readCommand(reader, kind)
  reader.end()
  return command
}

/**
 * A hash of the requested change, to detect a request number that is reused for another change.
 * Omits actor and reason, which may differ between retries.
 */
export function fingerprintOf(command: Pick<ChangeCommand, 'change' | 'ifConfig'>): number {
  const { change, ifConfig } = command
  const content = JSON.stringify(contentOf(change, ifConfig))
  return fnv1aBytes(Buffer.from(content, 'utf8'))
}

function contentOf(change: AnyChange, ifConfig: number | null): readonly unknown[] {
  switch (change.op) {
    case 'join':
    case 'address':
      return [change.op, change.gid, ifConfig, ...change.servers, ...(change.seats ?? [])]
    case 'cancel':
      return [change.op, change.gid, ifConfig, change.force, change.shards]
    case 'recover':
      return [change.op, change.gid, ifConfig, change.replica, change.formation]
    case 'reopen':
      return [change.op, ifConfig, change.shards]
    case 'abandon':
    case 'leave':
      return [change.op, change.gid, ifConfig]
    case 'restore':
      return [change.op, change.step, ifConfig, change.backup]
    case 'move':
      return [change.op, change.gid, ifConfig, change.shard]
    case 'moves':
      return [change.op, change.pin, ifConfig, change.moves.map(({ shard, gid }) => [shard, gid])]
    default:
      return unreachable(change)
  }
}

export function encodeOutcome(outcome: Outcome): Uint8Array {
  const writer = new ByteWriter(16).u8(OUTCOMES.indexOf(outcome.type))
  switch (outcome.type) {
    case 'config':
      return writer
        .uint(outcome.num)
        .u8(outcome.isNew ? 1 : 0)
        .done()
    case 'refused':
      writer.uint(outcome.latest).u8(REFUSALS.indexOf(outcome.kind))
      return writer.text(outcome.detail).done()
    case 'conditionFailed':
      return writer.uint(outcome.latest).done()
    default:
      return unreachable(outcome)
  }
}

export function decodeOutcome(bytes: Uint8Array): Outcome {
  const reader = new ByteReader(bytes)
  const outcome = readOutcome(reader, OUTCOMES[reader.u8()])
  reader.end()
  return outcome
}

function readOutcome(reader: ByteReader, type: Outcome['type'] | undefined): Outcome {
  if (type === undefined) throw new DecodeError('type of outcome')
  const num = reader.uint()
  if (type === 'config') return { type, num, isNew: reader.u8() === 1 }
  if (type === 'conditionFailed') return { type, latest: num }
  const kind = REFUSALS[reader.u8()]
  if (kind === undefined) throw new DecodeError('kind of outcome')
  return { type, kind, detail: reader.text(), latest: num }
}

function readCommand(reader: ByteReader, type: Command['type']): Command {
  switch (type) {
    case 'init':
      return { type, shardCount: reader.uint(), partitioner: fromJson(partitioner, reader.text()) }
    case 'change': {
      const session = { client: reader.byteString(), number: reader.uint(), acked: reader.uint() }
      const ifConfig = readMaybe(reader)
      const lastLeaveKeys = readMaybe(reader)
      const json = record(reader.json())
      const isSettled = json.isSettled === true
      const identity =
        json.identity === undefined ? {} : { identity: fromJson(identitySchema, json.identity) }
      const asked = { actor: text(json.actor), reason: text(json.reason), isSettled, ...identity }
      return { type, change: decodeChange(json.change), ...asked, ifConfig, lastLeaveKeys, session }
    }
    case 'expire': {
      const step = { after: reader.byteString(), limit: reader.uint() }
      return { type, ...step, idleMs: reader.uint(), forgetMs: reader.uint() }
    }
    case 'tokens':
      return { type, action: fromJson(tokenAction, reader.json()) }
    case 'fleet':
      return { type, command: fromJson(fleetCommand, reader.json()) }
    case 'cancelled': {
      const report = { gid: reader.uint(), base: reader.uint() }
      return { type, ...report, handoffs: fromJson(cancelledHandoffs, reader.json()) }
    }
    case 'rebuild': {
      const configs = Array.from({ length: reader.uint() }, () => decodeConfig(reader.bytes()))
      const formations = new Map<number, string>()
      for (let left = reader.uint(); left > 0; left--) formations.set(reader.uint(), reader.text())
      return { type, configs, formations }
    }
    case 'backupMade':
      return { type, alertAfterMs: reader.uint() }
    case 'backupJob':
      return { type, ...readJobReport(reader) }
    case 'beginEmpty': {
      const lives = { gid: reader.uint(), before: reader.text(), life: reader.text() }
      return { type, ...lives, hasFlag: reader.u8() === 1 }
    }
    case 'rollback': {
      const loss = { gid: reader.uint(), id: reader.text() }
      return { type, ...loss, replica: reader.uint(), formation: reader.text() }
    }
    case 'meet':
      return { type, gid: reader.uint(), before: reader.text(), life: reader.text() }
    default:
      return unreachable(type)
  }
}

/** Encodes null as 0, and a number n as n + 1. */
function writeMaybe(writer: ByteWriter, value: number | null): void {
  writer.uint(value === null ? 0 : value + 1)
}

function readMaybe(reader: ByteReader): number | null {
  const value = reader.uint()
  return value === 0 ? null : value - 1
}

function readJobReport(reader: ByteReader): JobReport {
  const report = { job: reader.text(), alertAfterMs: readMaybe(reader) }
  // Both of the rest are optional. An extent has at least three bytes, and the flag has one.
  const extent = reader.remaining > 1 && { extent: readExtent(reader) }
  const failing = reader.remaining > 0 && { isHousekeepingFailing: reader.u8() === 1 }
  return { ...report, ...extent, ...failing }
}
