// The records of the write-ahead log, and their encoding. An acceptor makes a record durable before
// it replies. recovery.ts rebuilds the acceptor's state from them.

import { ByteReader, ByteWriter, DecodeError } from '../base/bytes.ts'
import { isRecord } from '../base/json.ts'
import { type Ballot, readBallot, writeBallot } from './ballot.ts'
import { readMembers } from './batch.ts'
import type { Membership, Slot } from './message.ts'

export type LogRecord =
  /** The membership at bootstrap, or after a forced recovery. */
  | { readonly type: 'formed'; readonly formation: Membership }
  | { readonly type: 'promise'; readonly ballot: Ballot }
  /**
   * A value accepted under `ballot`. `decided` is the acceptor's last decided slot at that time.
   */
  | {
      readonly type: 'accept'
      readonly slot: Slot
      readonly ballot: Ballot
      readonly value: Uint8Array
      readonly decided: Slot
    }
  /** A value that is known to be decided, usually from catch-up. */
  | { readonly type: 'learn'; readonly slot: Slot; readonly value: Uint8Array }
  /**
   * The store reached this slot without the log, as by a snapshot. Earlier entries up to this slot
   * that were not known to be decided may hold values that never were.
   */
  | { readonly type: 'installed'; readonly slot: Slot }
  /**
   * The version marker: only releases that support cluster version `rules` may start on this log.
   */
  | { readonly type: 'marked'; readonly rules: number }

const FORMED = 1
const PROMISE = 2
const ACCEPT = 3
const LEARN = 4
const INSTALLED = 5
const MARKED = 6

/** The slot that a record belongs to; 0 if it has none. */
export function slotOf(record: LogRecord): Slot {
  return 'slot' in record ? record.slot : 0
}

export function encodeRecord(record: LogRecord): Uint8Array {
  const head = encodeHead(record)
  const value = tailOf(record)
  return value === null ? head : Buffer.concat([head, value])
}

/**
 * Encodes the record without its trailing value, so that the log copies a large value only once.
 */
export function encodeHead(record: LogRecord): Uint8Array {
  switch (record.type) {
    case 'formed':
      return new ByteWriter().u8(FORMED).json(record.formation).done()
    case 'promise':
      return writeBallot(new ByteWriter().u8(PROMISE), record.ballot).done()
    case 'accept': {
      const writer = writeBallot(new ByteWriter().u8(ACCEPT).uint(record.slot), record.ballot)
      return writer.uint(record.decided).uint(record.value.length).done()
    }
    case 'learn':
      return new ByteWriter().u8(LEARN).uint(record.slot).uint(record.value.length).done()
    case 'installed':
      return new ByteWriter().u8(INSTALLED).uint(record.slot).done()
    case 'marked':
      return new ByteWriter().u8(MARKED).uint(record.rules).done()
  }
}

/** The value that follows the record's head; null if the record has none. */
export function tailOf(record: LogRecord): Uint8Array | null {
  return record.type === 'accept' || record.type === 'learn' ? record.value : null
}

/** Throws DecodeError on anything that `encodeRecord` does not write, newer kinds included. */
export function decodeRecord(bytes: Uint8Array): LogRecord {
  const reader = new ByteReader(bytes)
  const record = readRecord(reader)
  reader.end()
  return record
}

function readRecord(reader: ByteReader): LogRecord {
  const kind = reader.u8()
  if (kind === FORMED) return { type: 'formed', formation: readMembership(reader.json()) }
  if (kind === PROMISE) return { type: 'promise', ballot: readBallot(reader) }
  if (kind === ACCEPT) {
    const slot = reader.uint()
    const ballot = readBallot(reader)
    const decided = reader.uint()
    return { type: 'accept', slot, ballot, decided, value: reader.bytes() }
  }
  if (kind === LEARN) return { type: 'learn', slot: reader.uint(), value: reader.bytes() }
  if (kind === INSTALLED) return { type: 'installed', slot: reader.uint() }
  if (kind === MARKED) return { type: 'marked', rules: reader.uint() }
  throw new DecodeError(`record of an unknown kind ${kind}: written by a newer version?`)
}

function readMembership(value: unknown): Membership {
  if (!isRecord(value) || typeof value.id !== 'string') throw new DecodeError('formation')
  const { id, members, number } = value
  const formation = { id, members: readMembers(members) }
  return typeof number === 'number' ? { ...formation, number } : formation
}

declare module '../base/contract.ts' {
  interface Records {
    readonly paxos: LogRecord
  }
}
