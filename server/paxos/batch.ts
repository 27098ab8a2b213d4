// Encodes the value of a slot. A value is a batch of commands with the leader's timestamp and
// ballot, a new cluster version for all later slots, a membership change, or empty (a noop). A value
// is encoded once; the same bytes go to the log and to all followers.

import { ByteReader, ByteWriter, DecodeError } from '../base/bytes.ts'
import type { Address } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { type Ballot, readBallot, writeBallot } from './ballot.ts'
import type { Member } from './message.ts'

export type Batch = {
  readonly wallMs: number
  /** The ballot of the leader that made the batch, from cluster version 6 on (batch-order.ts). */
  readonly ballot?: Ballot | null
  readonly commands: readonly Uint8Array[]
}

/**
 * A change to the cluster version `rules`. `without` lists the replicas, of any group, that the
 * operator has excluded: the upgrade does not wait for them.
 */
export type VersionChange = { readonly rules: number; readonly without: readonly Address[] }

/** A membership change. `number` counts the group's changes, from 1. */
export type NewMembers = {
  readonly number: number
  readonly before: readonly Member[]
  readonly members: readonly Member[]
}

const BATCH = 1
const RULES = 2
const MEMBERS = 3
const BATCH_WITH_BALLOT = 4

export function encodeBatch({ wallMs, ballot = null, commands }: Batch): Uint8Array {
  let size = ballot === null ? 24 : 32 + ballot.incarnation.length
  for (const command of commands) size += command.length + 5
  const writer = new ByteWriter(size)
  if (ballot === null) writer.u8(BATCH)
  else writeBallot(writer.u8(BATCH_WITH_BALLOT), ballot)
  writer.uint(wallMs).uint(commands.length)
  for (const command of commands) writer.bytes(command)
  return writer.doneUnpooled()
}

/**
 * Opens a value for reading its commands without copying. Call `reader.enter()` and
 * `reader.leave()` around each of the `count` commands, and `reader.end()` after the last. A value
 * that is not a batch has no commands.
 */
export function openBatch(value: Uint8Array): {
  readonly wallMs: number
  readonly ballot: Ballot | null
  readonly count: number
  readonly reader: ByteReader
} {
  const reader = new ByteReader(value)
  if (value.length === 0 || value[0] === RULES || value[0] === MEMBERS)
    return { wallMs: 0, ballot: null, count: 0, reader }
  const kind = reader.u8()
  if (kind !== BATCH && kind !== BATCH_WITH_BALLOT)
    throw new DecodeError(`value of an unknown kind ${kind}`)
  const ballot = kind === BATCH ? null : readBallot(reader)
  return { wallMs: reader.uint(), ballot, count: reader.uint(), reader }
}

export function encodeNewMembers(members: NewMembers): Uint8Array {
  return new ByteWriter().u8(MEMBERS).json(members).done()
}

/** Returns null if the value is not a membership change. */
export function newMembersIn(value: Uint8Array): NewMembers | null {
  if (value[0] !== MEMBERS) return null
  const reader = new ByteReader(value)
  reader.u8()
  return readNewMembers(reader)
}

export function readNewMembers(reader: ByteReader): NewMembers {
  const found = reader.json()
  reader.end()
  if (isRecord(found) && typeof found.number === 'number') {
    const { number, before, members } = found
    return { number, before: readMembers(before), members: readMembers(members) }
  }
  throw new DecodeError('members')
}

export function readMembers(value: unknown): readonly Member[] {
  if (!Array.isArray(value)) throw new DecodeError('members')
  return value.map(member => {
    if (!isRecord(member)) throw new DecodeError('member')
    const { replica, incarnation } = member
    if (typeof replica === 'number' && typeof incarnation === 'string')
      return { replica, incarnation }
    throw new DecodeError('member')
  })
}

export function encodeVersionChange({ rules, without }: VersionChange): Uint8Array {
  return writeVersionChange(new ByteWriter().u8(RULES), { rules, without }).done()
}

/** Returns null if the value is not a change of the cluster version. */
export function versionChangeIn(value: Uint8Array): VersionChange | null {
  if (value[0] !== RULES) return null
  const reader = new ByteReader(value)
  reader.u8()
  const found = readVersionChange(reader)
  reader.end()
  return found
}

/** The cluster version that the value introduces; 0 for every other kind of value. */
export function versionIn(value: Uint8Array): number {
  return value[0] === RULES ? (versionChangeIn(value)?.rules ?? 0) : 0
}

export function writeVersionChange(
  writer: ByteWriter,
  { rules, without }: VersionChange,
): ByteWriter {
  writer.uint(rules).uint(without.length)
  for (const { gid, replica } of without) writer.uint(gid).uint(replica)
  return writer
}

export function readVersionChange(reader: ByteReader): VersionChange {
  const rules = reader.uint()
  const without: Address[] = []
  for (let left = reader.uint(); left > 0; left--) {
    without.push({ gid: reader.uint(), replica: reader.uint() })
  }
  return { rules, without }
}
