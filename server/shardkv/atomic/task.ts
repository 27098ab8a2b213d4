// The tasks of two-phase commit (transactions.ts describes the protocol), and the encodings of
// tasks, locks and decisions. A task is one step that a shard is asked to perform. Tasks are
// idempotent: a duplicate, a late one, or one from another leader has the same outcome.
//
// The names of tasks, results and their fields are on the wire. Among them, `home` is the
// coordinator shard, `hold` takes locks, and `isDone` means committed.

import {
  ByteReader,
  type ByteString,
  ByteWriter,
  DecodeError,
  fnv1aBytes,
} from '../../base/bytes.ts'
import { namesByCode, OPERATIONS } from '../../base/operations.ts'
import type { RequestId } from '../../replica/session.ts'
import { bytesOf, CONDITIONS, conditionOf, type Item, keepsTtl, ttlOf } from '../kv/operation.ts'
import { type RefusedReply, type RunReply, readRunReply, writeRunReply } from '../wire/reply.ts'

/** Identifies a transaction by its client's request. */
export type Txn = Omit<RequestId, 'label'> & {
  /** A hash of all the transaction's items. */
  readonly fingerprint: number
  /** The coordinator: the lowest shard that the transaction touches. */
  readonly home: number
}

export type Task = {
  readonly txn: Txn
  readonly shard: number
} /** Prepare, on a participant: checks the items' conditions and locks their keys. */ & (
  | {
      readonly type: 'hold'
      readonly items: readonly Item[]
      /** The transaction has locks in higher shards, so it goes first in the queue. Not logged. */
      readonly hasLocks?: boolean
    }
  /**
   * On the coordinator, from cluster version 4 on: aborts if a condition of `items` fails. It is
   * logged only if the leader expects that, and without the `keys` that it reserves (precheck.ts).
   */
  | {
      readonly type: 'precheck'
      readonly items: readonly Item[]
      readonly keys: readonly ByteString[]
    }
  /**
   * On the coordinator: commits or aborts. `items` are those of the coordinator's own group, which
   * need no locks. `others` are the participant shards. A `failure` makes it an abort with that
   * reply, whose `slot` is set to this command's.
   */
  | {
      readonly type: 'decide'
      readonly items: readonly Item[]
      readonly others: readonly number[]
      readonly failure: RunReply | null
    }
  /** On a participant: releases the locks, and applies their writes if `isDone`. */
  | { readonly type: 'finish'; readonly isDone: boolean }
  /** On the coordinator: a participant's query for the decision. Aborts if there is none yet. */
  | { readonly type: 'settle' }
  /** After the commit: fetches the results of this shard's writes (results.ts). Changes nothing. */
  | { readonly type: 'report' }
)

/**
 * Tasks that run in the leader's memory and are never logged (lock-queue.ts). They exist from
 * cluster version 3 on.
 */
type QueueTask = { readonly txn: Txn; readonly shard: number } & (
  | { readonly type: 'reserve'; readonly keys: readonly ByteString[] }
  | { readonly type: 'withdraw' }
)

export type AnyTask = Task | QueueTask
export type TaskOf<Type extends AnyTask['type']> = Extract<AnyTask, { type: Type }>

/** A transaction's items in one shard. */
export type Part = { readonly shard: number; readonly items: readonly Item[] }

export type TaskResult =
  /** The keys are locked. For `reserve`: an earlier attempt has locked them, or is about to. */
  | { readonly type: 'held' }
  | { readonly type: 'reserved' }
  /** The coordinator's decision, new or repeated; for `report`, the shard's stored reply. */
  | { readonly type: 'decided'; readonly reply: RunReply }
  | { readonly type: 'finished' }
  | { readonly type: 'settled'; readonly isDone: boolean }
  /** A check failed on a participant, so the coordinator must abort. */
  | { readonly type: 'failed'; readonly reply: RunReply }
  /** The request is rejected, for example because its number was reused or its session expired. */
  | { readonly type: 'refused'; readonly reply: RefusedReply }
  /** Another transaction has locked one of the keys, or is ahead in its queue. */
  | { readonly type: 'busy' }
  /** The task waits for its keys, and its result will follow unasked. */
  | { readonly type: 'queued' }
  /** The shard is served by another group (`gid`, if known), or is being handed off. */
  | { readonly type: 'elsewhere'; readonly gid: number | null }
  | { readonly type: 'notLeader'; readonly leader: number | null }

/**
 * The task's name, which matches it with its duplicates and its result. The fingerprint
 * distinguishes transactions that reuse a request number.
 */
export function nameOf({ type, txn, shard }: AnyTask): string {
  return `${type} ${shard} ${txn.client}/${txn.number} ${txn.fingerprint}`
}

export function isSameTxn(one: Txn, other: Txn): boolean {
  const isSameRequest = one.client === other.client && one.number === other.number
  return isSameRequest && one.fingerprint === other.fingerprint
}

/** Groups the items by shard, in lock order: from the highest shard down. */
export function partsOf(
  items: readonly Item[],
  placement: { shardOfKey(key: ByteString): number | null },
): readonly Part[] {
  const parts = new Map<number, { shard: number; items: Item[] }>()
  for (const item of items) {
    const shard = placement.shardOfKey(item.key) ?? 0
    const part = parts.get(shard) ?? { shard, items: [] }
    part.items.push(item)
    parts.set(shard, part)
  }
  return [...parts.values()].sort((one, other) => other.shard - one.shard)
}

/** Participant shard `other` has applied the commit that coordinator shard `home` decided. */
export type Finished = Pick<Txn, 'client' | 'number' | 'home'> & { readonly other: number }

export function writeFinished(writer: ByteWriter, finished: readonly Finished[]): ByteWriter {
  writer.uint(finished.length)
  for (const { client, number, home, other } of finished) {
    writer.byteString(client).uint(number).uint(home).uint(other)
  }
  return writer
}

export function readFinished(reader: ByteReader): readonly Finished[] {
  return Array.from({ length: reader.uint() }, () => ({
    client: reader.byteString(),
    number: reader.uint(),
    home: reader.uint(),
    other: reader.uint(),
  }))
}

const TYPES = ['hold', 'decide', 'finish', 'settle', 'report', 'precheck'] as const
const OPS = namesByCode('transactionCode')
/** Flags on an item's operation, from cluster version 3. Older releases fail to decode them. */
const KEEPS_TTL = 8
const HAS_RESULT = 16
/** A flag on an item's condition, from cluster version 4. */
const HAS_GET = 8

export function fingerprintOfItems(items: readonly Item[]): number {
  return fnv1aBytes(writeItems(new ByteWriter(), items).done())
}

export function writeTask(writer: ByteWriter, task: Task): ByteWriter {
  const { type, txn, shard } = task
  writer.u8(TYPES.indexOf(type)).uint(shard)
  writeTxn(writer, txn)
  switch (task.type) {
    case 'hold':
    case 'precheck':
      return writeItems(writer, task.items)
    case 'decide':
      writeItems(writer, task.items).uint(task.others.length)
      for (const other of task.others) writer.uint(other)
      writer.u8(task.failure === null ? 0 : 1)
      if (task.failure !== null) writeRunReply(writer, task.failure)
      return writer
    case 'finish':
      return writer.u8(task.isDone ? 1 : 0)
    case 'settle':
    case 'report':
      return writer
  }
}

export function readTask(reader: ByteReader): Task {
  const type = TYPES[reader.u8()]
  const common = { shard: reader.uint(), txn: readTxn(reader) }
  switch (type) {
    case 'hold':
      return { type, ...common, items: readItems(reader) }
    case 'precheck':
      return { type, ...common, items: readItems(reader), keys: [] }
    case 'decide': {
      const items = readItems(reader)
      const others = Array.from({ length: reader.uint() }, () => reader.uint())
      return {
        type,
        ...common,
        items,
        others,
        failure: reader.u8() === 0 ? null : readRunReply(reader),
      }
    }
    case 'finish':
      return { type, ...common, isDone: reader.u8() === 1 }
    case 'settle':
    case 'report':
      return { type, ...common }
    default:
      throw new DecodeError('task of an unknown type')
  }
}

function writeTxn(writer: ByteWriter, { client, number, acked, fingerprint, home }: Txn): void {
  writer.byteString(client).uint(number).uint(acked).u32(fingerprint).uint(home)
}

function readTxn(reader: ByteReader): Txn {
  return {
    client: reader.byteString(),
    number: reader.uint(),
    acked: reader.uint(),
    fingerprint: reader.u32(),
    home: reader.uint(),
  }
}

function writeItems(writer: ByteWriter, items: readonly Item[]): ByteWriter {
  writer.uint(items.length)
  for (const item of items) writeItem(writer, item)
  return writer
}

function readItems(reader: ByteReader): readonly Item[] {
  return Array.from({ length: reader.uint() }, () => readItem(reader))
}

/** Encodes one item. The operation's code is 0 for an item that only checks its key. */
function writeItem(writer: ByteWriter, { key, condition, write, resultIndex, get }: Item): void {
  writer.byteString(key).u8(CONDITIONS.indexOf(condition.type) + (get === undefined ? 0 : HAS_GET))
  if (get !== undefined) writer.uint(get.index).uint(get.bytesMax)
  writer.uint(condition.type === 'ifVersion' ? condition.version : 0)
  if (write === null) return void writer.u8(0)
  const flags = (keepsTtl(write) ? KEEPS_TTL : 0) + (resultIndex === undefined ? 0 : HAS_RESULT)
  writer.u8(OPERATIONS[write.op].transactionCode + flags)
  writer.bytes(bytesOf(write)).uint(ttlOf(write))
  if (resultIndex !== undefined) writer.uint(resultIndex)
}

function readItem(reader: ByteReader): Item {
  const key = reader.byteString()
  const kind = reader.u8()
  const type = CONDITIONS[kind & ~HAS_GET]
  const get = kind >= HAS_GET && { get: { index: reader.uint(), bytesMax: reader.uint() } }
  const version = reader.uint()
  const code = reader.u8()
  if (type === undefined) throw new DecodeError('condition')
  const condition = conditionOf(type, version)
  if (code === 0) return { key, condition, write: null, ...get }
  const item = { key, condition, write: readWrite(reader, code), ...get }
  return code >= HAS_RESULT ? { ...item, resultIndex: reader.uint() } : item
}

function readWrite(reader: ByteReader, kind: number): Item['write'] {
  const op = OPS[kind % KEEPS_TTL]
  const value = reader.bytes()
  const ttlMs = reader.uint()
  if (op === undefined || kind >= 2 * HAS_RESULT) throw new DecodeError('operation')
  if (op === 'delete') return { op }
  if (op === 'touch') return { op, ttlMs }
  if (op === 'put' && kind % HAS_RESULT >= KEEPS_TTL) return { op, value, keepTtl: true }
  return ttlMs > 0 ? { op, value, ttlMs } : { op, value }
}

/** A lock as it is stored: the transaction that holds it, and the item to apply on commit. */
export type StoredLock = { readonly txn: Txn; readonly item: Item }

export function encodeLock({ txn, item }: StoredLock): Uint8Array {
  const writer = new ByteWriter()
  writeTxn(writer, txn)
  writeItem(writer, item)
  return writer.done()
}

export function decodeLock(bytes: Uint8Array): StoredLock {
  const reader = new ByteReader(bytes)
  return { txn: readTxn(reader), item: readItem(reader) }
}

/** A stored commit decision, with the participant shards that have not applied it yet. */
export type Decision = { readonly txn: Txn; readonly others: readonly number[] }

export function encodeDecision({ txn, others }: Decision): Uint8Array {
  const writer = new ByteWriter()
  writeTxn(writer, txn)
  writer.uint(others.length)
  for (const other of others) writer.uint(other)
  return writer.done()
}

export function decodeDecision(bytes: Uint8Array): Decision {
  const reader = new ByteReader(bytes)
  const txn = readTxn(reader)
  return { txn, others: Array.from({ length: reader.uint() }, () => reader.uint()) }
}
