// Transactions use two-phase commit. The lowest shard, home, is the coordinator: the other shards lock their keys
// (prepare.ts), home decides for all, and the others finish what it has decided.
//
// This is what is asked of each shard, and how it stands in a group's log. Each task may come again, late, or from
// somebody else: the outcome is the same.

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

/** The request of a client, by its number. */
export type Txn = Omit<RequestId, 'label'> & {
  /** Of all its items. */
  readonly fingerprint: number
  readonly home: number
}

export type Task = { readonly txn: Txn; readonly shard: number } & (
  | { readonly type: 'hold'; readonly items: readonly Item[] }
  /**
   * At home, with all that the same group serves. `others`: shards that hold their keys. `failure`: why it will not
   * happen; `slot` is that of this command then.
   */
  | {
      readonly type: 'decide'
      readonly items: readonly Item[]
      readonly others: readonly number[]
      readonly failure: RunReply | null
    }
  | { readonly type: 'finish'; readonly isDone: boolean }
  /** At home: whoever holds for too long asks what was decided. What was not is given up. */
  | { readonly type: 'settle' }
  /** After the commit: the results of this shard's writes (results.ts). Changes nothing. */
  | { readonly type: 'report' }
)

/** Run in the leader's memory and never logged (lock-queue.ts). From cluster version 3. */
type QueueTask = { readonly txn: Txn; readonly shard: number } & (
  | { readonly type: 'reserve'; readonly keys: readonly ByteString[] }
  | { readonly type: 'withdraw' }
)

export type AnyTask = Task | QueueTask
export type TaskOf<Type extends AnyTask['type']> = Extract<AnyTask, { type: Type }>

/** A transaction's items in one shard. */
export type Part = { readonly shard: number; readonly items: readonly Item[] }

export type TaskResult =
  /** For `reserve`: an earlier attempt has locked the keys, or is about to. */
  | { readonly type: 'held' }
  | { readonly type: 'reserved' }
  /** What home has decided, now or before; for `report`, what the shard has recorded. */
  | { readonly type: 'decided'; readonly reply: RunReply }
  | { readonly type: 'finished' }
  | { readonly type: 'settled'; readonly isDone: boolean }
  /** It cannot happen: home is to say so. */
  | { readonly type: 'failed'; readonly reply: RunReply }
  /** Its client used the number for something else, or goes on without the answer. */
  | { readonly type: 'refused'; readonly reply: RefusedReply }
  /** Somebody else holds one of the keys, or is ahead in its queue. */
  | { readonly type: 'busy' }
  /** The shard is served elsewhere, or on its way. */
  | { readonly type: 'elsewhere'; readonly gid: number | null }
  | { readonly type: 'notLeader'; readonly leader: number | null }

/** What asks for the same has the same name; a number that was used for something else has another one. */
export function nameOf({ type, txn, shard }: AnyTask): string {
  return `${type} ${shard} ${txn.client}/${txn.number} ${txn.fingerprint}`
}

export function isSame(one: Txn, other: Txn): boolean {
  const isNamedSo = one.client === other.client && one.number === other.number
  return isNamedSo && one.fingerprint === other.fingerprint
}

/** In lock order: from the highest shard down. */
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

/** Shard `other` has finished what `home` has decided. */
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

const TYPES = ['hold', 'decide', 'finish', 'settle', 'report'] as const
const OPS = namesByCode('transactionCode')
/** Flags on an item's operation, from cluster version 3. Older releases fail to decode them. */
const KEEPS_TTL = 8
const HAS_RESULT = 16

export function fingerprintOfItems(items: readonly Item[]): number {
  return fnv1aBytes(writeItems(new ByteWriter(), items).done())
}

export function writeTask(writer: ByteWriter, task: Task): ByteWriter {
  const { type, txn, shard } = task
  writer.u8(TYPES.indexOf(type)).uint(shard)
  writeTxn(writer, txn)
  switch (task.type) {
    case 'hold':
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
  const of = { shard: reader.uint(), txn: readTxn(reader) }
  switch (type) {
    case 'hold':
      return { type, ...of, items: readItems(reader) }
    case 'decide': {
      const items = readItems(reader)
      const others = Array.from({ length: reader.uint() }, () => reader.uint())
      return {
        type,
        ...of,
        items,
        others,
        failure: reader.u8() === 0 ? null : readRunReply(reader),
      }
    }
    case 'finish':
      return { type, ...of, isDone: reader.u8() === 1 }
    case 'settle':
    case 'report':
      return { type, ...of }
    default:
      throw new DecodeError('task of an unknown type')
  }
}

function writeTxn(writer: ByteWriter, { client, number, acked, fingerprint, home }: Txn): void {
  writer.byteString(client).uint(number).uint(acked).u32(fingerprint).uint(home)
}

function readTxn(reader: ByteReader): Txn {
  const id = { client: reader.byteString(), number: reader.uint(), acked: reader.uint() }
  return { ...id, fingerprint: reader.u32(), home: reader.uint() }
}

function writeItems(writer: ByteWriter, items: readonly Item[]): ByteWriter {
  writer.uint(items.length)
  for (const item of items) writeItem(writer, item)
  return writer
}

function readItems(reader: ByteReader): readonly Item[] {
  return Array.from({ length: reader.uint() }, () => readItem(reader))
}

/** The place of its operation is 0 where a key is only checked. */
function writeItem(writer: ByteWriter, { key, condition, write, resultIndex }: Item): void {
  writer.byteString(key).u8(CONDITIONS.indexOf(condition.type))
  writer.uint(condition.type === 'ifVersion' ? condition.version : 0)
  if (write === null) return void writer.u8(0)
  const flags = (keepsTtl(write) ? KEEPS_TTL : 0) + (resultIndex === undefined ? 0 : HAS_RESULT)
  writer.u8(OPERATIONS[write.op].transactionCode + flags)
  writer.bytes(bytesOf(write)).uint(ttlOf(write))
  if (resultIndex !== undefined) writer.uint(resultIndex)
}

function readItem(reader: ByteReader): Item {
  const key = reader.byteString()
  const type = CONDITIONS[reader.u8()]
  const version = reader.uint()
  const place = reader.u8()
  if (type === undefined) throw new DecodeError('condition')
  const condition = conditionOf(type, version)
  if (place === 0) return { key, condition, write: null }
  const item = { key, condition, write: readWrite(reader, place) }
  return place >= HAS_RESULT ? { ...item, resultIndex: reader.uint() } : item
}

function readWrite(reader: ByteReader, kind: number): Item['write'] {
  const op = OPS[kind % KEEPS_TTL]
  const value = reader.bytes()
  const ttlMs = reader.uint()
  if (op === undefined || kind >= 2 * HAS_RESULT) throw new DecodeError('operation')
  if (op === 'delete') return { op }
  if (op === 'put' && kind % HAS_RESULT >= KEEPS_TTL) return { op, value, keepTtl: true }
  return ttlMs > 0 ? { op, value, ttlMs } : { op, value }
}

/** A key that is held: by whom, and what is to become of it. */
export type Hold = { readonly txn: Txn; readonly item: Item }

export function encodeHold({ txn, item }: Hold): Uint8Array {
  const writer = new ByteWriter()
  writeTxn(writer, txn)
  writeItem(writer, item)
  return writer.done()
}

export function decodeHold(bytes: Uint8Array): Hold {
  const reader = new ByteReader(bytes)
  return { txn: readTxn(reader), item: readItem(reader) }
}

/** What home has decided, and which shards have not finished it. */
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
