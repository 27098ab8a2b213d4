// The commands of a shardkv group's log, and their encoding. A command that cannot be decoded is
// damaged or comes from a newer release. Either breaks an invariant, since every replica must run
// the same commands.
//
// A handoff logs `beginCopy`, `freeze`, `release`, perhaps `retain`, and `sweep` at the source. At
// the destination it logs `storeCopyChunk` or `storeChunk`, and `discardCopy` before a copy starts
// again.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../../base/bytes.ts'
import type { StoreEntry } from '../../base/store.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import { decodeConfig, encodeConfig } from '../../shardmaster/config/decode.ts'
import {
  type Finished,
  readFinished,
  readTask,
  type Task,
  writeFinished,
  writeTask,
} from '../atomic/task.ts'
import { type BackupCommand, readBackupCommand, writeBackupCommand } from '../backup/command.ts'
import { type RebaseStep, readRebaseStep, writeRebaseStep } from '../handoff/rebase.ts'
import { type KeyspaceCommand, keyspaceCommandForm } from '../keyspaces/command.ts'
import {
  type LoggedWrite,
  type MultiKeyRequest,
  readPlainWrite,
  readWriteRequest,
  readWrites,
  sizeOf,
  type WriteRequest,
  writeWriteRequest,
  writeWrites,
} from '../kv/operation.ts'
import { LEGACY_SAMPLE } from '../kv/shard-counts.ts'
import { type RecoveryStep, readRecoveryStep } from '../recovery/step.ts'
import { type RestoreCommand, readBatch, writeBatch } from '../restore/batch.ts'
import type { CopyPosition, ShardTotal } from './message.ts'

export type Command =
  /** Runs a write. `time` is the group's time as the leader measured it (kv/group-time.ts). */
  | { readonly type: 'write'; readonly request: WriteRequest; readonly time?: number }
  | {
      readonly type: 'writes'
      readonly request: Extract<MultiKeyRequest, { type: 'writes' }>
      readonly time?: number
    }
  /** Adopts the configuration, if it is the next one and `canAdopt` holds. */
  | { readonly type: 'config'; readonly config: Config }
  /**
   * Like `config`, without the moves of the `skipped` shards, which a later configuration voided.
   */
  | { readonly type: 'configExcept'; readonly config: Config; readonly skipped: readonly number[] }
  /** Like `configExcept`, with only the difference from the adopted configuration. */
  | {
      readonly type: 'configDelta'
      readonly delta: Uint8Array
      readonly skipped: readonly number[]
    }
  /** Takes seats and addresses from a configuration that cannot be adopted yet. */
  | { readonly type: 'membersConfig'; readonly config: Config }
  /** Like `membersConfig`, with only the difference from the present members configuration. */
  | { readonly type: 'membersDelta'; readonly delta: Uint8Array }
  /**
   * The source will never hand the shard over in this move. `isForced`: even if the shard is
   * frozen.
   */
  | {
      readonly type: 'cancel'
      readonly config: number
      readonly shard: number
      readonly isRequested: boolean
      readonly isForced: boolean
    }
  /** Destination: stores the chunk of a frozen shard that follows `after`. The last has `total`. */
  | {
      readonly type: 'storeChunk'
      readonly config: number
      readonly shard: number
      readonly after: ByteString
      readonly entries: readonly StoreEntry[]
      readonly total: LoggedTotal | null
    }
  /** Source: gives the shard up, because the destination has installed it. */
  | { readonly type: 'release'; readonly config: number; readonly shard: number }
  /** Source: keeps the data of a released shard, because the destination's copy may differ. */
  | { readonly type: 'retain'; readonly config: number; readonly shard: number }
  /** Source: deletes the next keys of a released shard. */
  | { readonly type: 'sweep'; readonly shard: number; readonly steps?: number }
  /** Scans a shard's sessions after client `after`, and expires the idle ones. */
  | { readonly type: 'expire'; readonly shard: number; readonly after: ByteString }
  /** Source: starts or restarts the copy of a shard, and keeps serving the shard. */
  | { readonly type: 'beginCopy'; readonly config: number; readonly shard: number }
  /**
   * Source: freezes the shard, because the copy that began in slot `copy` is nearly complete.
   * `copy` is 0 if nothing was copied: the shard is small, or the destination needs it frozen
   * first.
   */
  | {
      readonly type: 'freeze'
      readonly config: number
      readonly shard: number
      readonly copy: number
    }
  /** Destination: deletes the data of an outdated copy. */
  | {
      readonly type: 'discardCopy'
      readonly config: number
      readonly shard: number
      readonly copy: number
    }
  | StoreCopyChunkCommand
  | RestoreCommand
  | BackupCommand
  | KeyspaceCommand
  | { readonly type: 'rebase'; readonly step: RebaseStep }
  | { readonly type: 'recovery'; readonly step: RecoveryStep }
  /** A step of a transaction. `time`: the group's time as the leader measured it. */
  | { readonly type: 'task'; readonly task: Task; readonly time: number }
  /**
   * Coordinator: records that participants have applied a commit, so its decision can be deleted.
   */
  | { readonly type: 'forget'; readonly finished: readonly Finished[] }
  /** Advances the group's time, and deletes the keys of these shards that have expired. */
  | { readonly type: 'lapse'; readonly time: number; readonly shards: readonly number[] }

/**
 * A shard's totals as they are logged. `now` is the destination's time on arrival, from which the
 * shard's `timeOffset` is computed.
 */
export type LoggedTotal = ShardTotal & { readonly now?: number }

/**
 * Destination: stores a chunk, which advances the copy from position `at` to `next`. `total` is set
 * on the last chunk, which the source sends after it has frozen the shard.
 */
export type StoreCopyChunkCommand = {
  readonly type: 'storeCopyChunk'
  readonly config: number
  readonly shard: number
  readonly copy: number
  readonly at: CopyPosition
  readonly next: CopyPosition
  readonly entries: readonly StoreEntry[]
  readonly deleted: readonly ByteString[]
  readonly total: LoggedTotal | null
}

/** A command as it is applied. */
export type LoggedCommand =
  | LoggedWrite
  | { readonly type: 'writes'; readonly writes: readonly LoggedWrite[] }
  | Exclude<Command, { readonly type: 'write' | 'writes' }>

/**
 * A command's first byte is its index here. `plainWrite`, the old form of a write without a
 * fingerprint, is only decoded.
 */
const KINDS = [
  'plainWrite',
  'config',
  'storeChunk',
  'release',
  'sweep',
  'expire',
  'write',
  'writes',
  'beginCopy',
  'freeze',
  'discardCopy',
  'storeCopyChunk',
  'retain',
  'lapse',
  'task',
  'forget',
  'configExcept',
  'cancel',
  'recovery',
  'rebase',
  'backup',
  'restore',
  'discardRestore',
  'configDelta',
  'membersConfig',
  'membersDelta',
  'keyspaceCalls',
  'keyspaceUpkeep',
] as const

/** The initial buffer size for a large command, which avoids copying as the buffer grows. */
function estimatedBytes(command: Command): number {
  if (command.type === 'writes') return sizeOf(command.request)
  if (command.type === 'keyspaceCalls') return command.calls.length + 256
  if (command.type !== 'storeCopyChunk' && command.type !== 'storeChunk') return 0
  return command.entries.reduce((sum, [key, value]) => sum + key.length + value.length + 8, 256)
}

export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter(estimatedBytes(command)).u8(KINDS.indexOf(command.type))
  switch (command.type) {
    case 'write':
      return writeWriteRequest(writer, command.request, command.time).done()
    case 'writes':
      return writeWrites(writer, command.request, command.time).done()
    case 'rebase':
      return writeRebaseStep(writer, command.step).done()
    case 'membersDelta':
      return writer.bytes(command.delta).done()
    case 'membersConfig':
    case 'config':
      return writer.bytes(encodeConfig(command.config)).done()
    case 'configExcept':
      return writeShards(writer.bytes(encodeConfig(command.config)), command.skipped).done()
    case 'configDelta':
      return writeShards(writer.bytes(command.delta), command.skipped).done()
    case 'cancel':
      writer.uint(command.config).uint(command.shard)
      return writer.u8(Number(command.isRequested)).u8(Number(command.isForced)).done()
    case 'storeChunk':
      writer.uint(command.config).uint(command.shard).byteString(command.after)
      writeEntries(writer, command.entries)
      return writeTotal(writer, command.total).done()
    case 'storeCopyChunk': {
      writer.uint(command.config).uint(command.shard).uint(command.copy)
      for (const { cursor, upTo } of [command.at, command.next])
        writer.byteString(cursor).uint(upTo)
      writeEntries(writer, command.entries).uint(command.deleted.length)
      for (const key of command.deleted) writer.byteString(key)
      return writeTotal(writer, command.total).done()
    }
    case 'freeze':
    case 'discardCopy':
      return writer.uint(command.config).uint(command.shard).uint(command.copy).done()
    case 'beginCopy':
    case 'retain':
    case 'release':
      return writer.uint(command.config).uint(command.shard).done()
    case 'recovery':
      return writer.json(command.step).done()
    case 'sweep':
      writer.uint(command.shard)
      return (command.steps === undefined ? writer : writer.uint(command.steps)).done()
    case 'expire':
      return writer.uint(command.shard).byteString(command.after).done()
    case 'task':
      return writeTask(writer, command.task).uint(command.time).done()
    case 'backup':
      return writeBackupCommand(writer, command).done()
    case 'restore':
      return writeBatch(writer.uint(command.time), command.batch).done()
    case 'discardRestore':
      return writer.done()
    case 'forget':
      return writeFinished(writer, command.finished).done()
    case 'keyspaceCalls':
    case 'keyspaceUpkeep':
      keyspaceCommandForm.write(writer, command)
      return writer.done()
    case 'lapse':
      return writeShards(writer.uint(command.time), command.shards).done()
  }
}

export function decodeCommand(bytes: Uint8Array): LoggedCommand {
  const reader = new ByteReader(bytes)
  const command = readCommand(reader)
  reader.end()
  return command
}

export function readCommand(reader: ByteReader): LoggedCommand {
  const type = KINDS[reader.u8()]
  switch (type) {
    case 'write':
      return readWriteRequest(reader)
    case 'writes':
      return { type, writes: readWrites(reader) }
    case 'plainWrite':
      return readPlainWrite(reader)
    case 'rebase':
      return { type, step: readRebaseStep(reader) }
    case 'membersDelta':
      return { type, delta: reader.bytes() }
    case 'membersConfig':
    case 'config':
      return { type, config: decodeConfig(reader.bytes()) }
    case 'configExcept':
      return { type, config: decodeConfig(reader.bytes()), skipped: readShards(reader) }
    case 'configDelta':
      return { type, delta: reader.bytes(), skipped: readShards(reader) }
    case 'cancel': {
      const move = { config: reader.uint(), shard: reader.uint() }
      return { type, ...move, isRequested: reader.u8() === 1, isForced: reader.u8() === 1 }
    }
    case 'storeChunk': {
      const config = reader.uint()
      const shard = reader.uint()
      const after = reader.byteString()
      return { type, config, shard, after, entries: readEntries(reader), total: readTotal(reader) }
    }
    case 'storeCopyChunk':
      return readStoreCopyChunk(reader)
    case 'freeze':
    case 'discardCopy':
      return { type, config: reader.uint(), shard: reader.uint(), copy: reader.uint() }
    case 'beginCopy':
    case 'retain':
    case 'release':
      return { type, config: reader.uint(), shard: reader.uint() }
    case 'recovery':
      return { type, step: readRecoveryStep(reader) }
    case 'sweep':
      return { type, shard: reader.uint(), ...(reader.remaining > 0 && { steps: reader.uint() }) }
    case 'expire':
      return { type, shard: reader.uint(), after: reader.byteString() }
    case 'task':
      return { type, task: readTask(reader), time: reader.uint() }
    case 'backup':
      return readBackupCommand(reader)
    case 'restore':
      return { type, time: reader.uint(), batch: readBatch(reader) }
    case 'discardRestore':
      return { type }
    case 'forget':
      return { type, finished: readFinished(reader) }
    case 'keyspaceCalls':
    case 'keyspaceUpkeep':
      return keyspaceCommandForm.read(reader, 0)
    case 'lapse': {
      const time = reader.uint()
      return { type, time, shards: readShards(reader) }
    }
    default:
      throw new DecodeError('command of an unknown kind')
  }
}

function readStoreCopyChunk(reader: ByteReader): StoreCopyChunkCommand {
  const of = { config: reader.uint(), shard: reader.uint(), copy: reader.uint() }
  const at = { cursor: reader.byteString(), upTo: reader.uint() }
  const next = { cursor: reader.byteString(), upTo: reader.uint() }
  const entries = readEntries(reader)
  const deleted: ByteString[] = []
  for (let left = reader.uint(); left > 0; left--) deleted.push(reader.byteString())
  return { type: 'storeCopyChunk', ...of, at, next, entries, deleted, total: readTotal(reader) }
}

function writeShards(writer: ByteWriter, shards: readonly number[]): ByteWriter {
  writer.uint(shards.length)
  for (const shard of shards) writer.uint(shard)
  return writer
}

function readShards(reader: ByteReader): readonly number[] {
  return Array.from({ length: reader.uint() }, () => reader.uint())
}

function writeEntries(writer: ByteWriter, entries: readonly StoreEntry[]): ByteWriter {
  writer.uint(entries.length)
  for (const [key, value] of entries) writer.byteString(key).bytes(value)
  return writer
}

function readEntries(reader: ByteReader): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  for (let left = reader.uint(); left > 0; left--) {
    entries.push([reader.byteString(), reader.bytes()])
  }
  return entries
}

/** Added to the kind of a total that has a time, if an epoch follows. */
const WITH_EPOCH = 2

function writeTotal(writer: ByteWriter, total: LoggedTotal | null): ByteWriter {
  if (total === null) return writer.u8(0)
  const { keys, bytes, version, sample, time, now = 0, epoch } = total
  writer.u8(time === undefined ? 3 : (total.isLost ? 5 : 4) + (epoch ? WITH_EPOCH : 0))
  writer.uint(keys).uint(bytes).uint(version).uint(sample)
  if (time === undefined) return writer
  writer.uint(time).uint(now)
  return epoch ? writer.uint(epoch) : writer
}

function readTotal(reader: ByteReader): LoggedTotal | null {
  const kind = reader.u8()
  if (kind === 0) return null
  const total = { keys: reader.uint(), bytes: reader.uint(), version: reader.uint() }
  // In older logs, kind 1 has exact counts and kind 2 has sampled counts.
  const sample = kind >= 3 ? reader.uint() : kind === 2 ? LEGACY_SAMPLE : 1
  if (kind < 4) return { ...total, sample }
  const timed = { ...total, sample, time: reader.uint(), now: reader.uint() }
  const whole = kind >= 4 + WITH_EPOCH ? { ...timed, epoch: reader.uint() } : timed
  return kind % WITH_EPOCH === 1 ? { ...whole, isLost: true } : whole
}
