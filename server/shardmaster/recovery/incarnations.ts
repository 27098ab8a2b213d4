// Records the incarnation of each group: the id that its log got at bootstrap, called `life` or
// `formation` in messages and commands. A group whose disks were all emptied, or are not mounted,
// bootstraps again under a new id. The configurations still assign it shards, which it would serve
// as empty. So it gets no configurations until an operator allows that (empty-start.ts).
//
// Store: `f` + gid (4 bytes, big-endian) → the id, and the configuration in which the group started
// empty, or 0. Deleted by a join, since the group may rejoin with new disks.

import { ByteReader, type ByteString, ByteWriter } from '../../base/bytes.ts'
import type { Message } from '../../base/contract.ts'
import { GROUP_SILENT_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { isSupersededBy } from '../../paxos/forced-recovery.ts'
import { isPresent } from '../changes/change.ts'
import { type Command, encodeCommand } from '../command.ts'
import type { Config } from '../config/config.ts'
import type { ShardmasterReply } from '../operation.ts'

type Poll = Pick<Extract<Message, { type: 'configPoll' }>, 'after' | 'life' | 'isNew'>

/**
 * The incarnation recorded for a group that holds shards but did not report when the shardmasters
 * were rebuilt. Any incarnation that has data matches it.
 */
export const UNKNOWN_INCARNATION = '?'

/** When each group last polled as its recorded incarnation, µs. Local to this replica. */
export class LastContacts {
  private readonly polledAt = new Map<number, number>()

  record(gid: number, micros: number): void {
    this.polledAt.set(gid, micros)
  }

  /** Whether the group has polled recently enough to count as alive. */
  has(gid: number, micros: number): boolean {
    const at = this.polledAt.get(gid)
    return at !== undefined && micros - at < GROUP_SILENT_MS * 1000
  }
}

type Context = MachineContext<ShardmasterReply>
type PollContext = Pick<Context, 'rules' | 'store' | 'isLeader' | 'now' | 'propose'> & {
  readonly lastContacts: LastContacts
}

/**
 * Whether the polling group is an incarnation other than the recorded one. A leader also proposes
 * to record an incarnation that is acceptable.
 */
export function isOtherIncarnation(
  gid: number,
  { after, life }: Poll,
  latest: Config | null,
  { lastContacts, ...context }: PollContext,
): boolean {
  if (latest === null || !isPresent(latest, gid)) return false
  const { id: before } = readIncarnation(context.store, gid)
  // A poll at cluster version 0 names no incarnation. If it also shows that the group has no
  // configuration although one is on record, the group has just bootstrapped again.
  if (life === undefined) return before !== '' && after < (before === UNKNOWN_INCARNATION ? 1 : 0)
  const { micros } = context.now
  if (before === life) {
    lastContacts.record(gid, micros)
    return false
  }
  if (before === UNKNOWN_INCARNATION && after > 0) {
    if (context.isLeader) context.propose(encodeCommand({ type: 'meet', gid, before, life }), null)
    return false
  }
  // Accept an incarnation that a forced recovery made from the recorded one, unless the recorded
  // one still polls: then the recovery was a mistake.
  const isSurvivor = isSupersededBy(before, life) && !lastContacts.has(gid, micros)
  if (context.isLeader && (before === '' || isSurvivor)) {
    context.propose(encodeCommand({ type: 'meet', gid, before, life }), null)
  }
  return before !== '' && !isSurvivor
}

/**
 * Applies a `meet` command, which records a group's incarnation. Has no effect if the record has
 * changed since the command was proposed.
 */
export function applyMeet(
  transaction: StoreTransaction,
  { gid, before, life }: Extract<Command, { type: 'meet' }>,
  latest: number,
): void {
  if (readIncarnation(transaction, gid).id !== before) return
  const from = before === '' ? 0 : latest
  transaction.put(incarnationKey(gid), new ByteWriter().text(life).uint(from).done())
}

/**
 * Records the incarnation that a recovery decided on. `beginsIn` is the configuration in which the
 * group may start empty, or null to keep the recorded one.
 */
export function replaceIncarnation(
  transaction: StoreTransaction,
  gid: number,
  life: string,
  beginsIn: number | null,
): void {
  const from = beginsIn ?? readIncarnation(transaction, gid).from
  transaction.put(incarnationKey(gid), new ByteWriter().text(life).uint(from).done())
}

/**
 * Records an incarnation after a rebuild. A group that did not report keeps its existing record.
 */
export function restoreIncarnation(transaction: StoreTransaction, gid: number, life: string): void {
  const isKnown = readIncarnation(transaction, gid).id !== ''
  if (life === '' || (life === UNKNOWN_INCARNATION && isKnown)) return
  transaction.put(incarnationKey(gid), new ByteWriter().text(life).uint(0).done())
}

export function forgetIncarnation(transaction: StoreTransaction, gid: number): void {
  if (readIncarnation(transaction, gid).id !== '') transaction.delete(incarnationKey(gid))
}

/**
 * Reads a group's record. `id` is its incarnation, or '' if none is recorded. `from` is the
 * configuration in which the group started empty, or 0.
 */
export function readIncarnation(
  store: StoreReader,
  gid: number,
): { readonly id: string; readonly from: number } {
  const value = store.get(incarnationKey(gid))
  if (value === undefined) return { id: '', from: 0 }
  const reader = new ByteReader(value)
  return { id: reader.text(), from: reader.uint() }
}

function incarnationKey(gid: number): ByteString {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(gid)
  return `f${bytes.toString('latin1')}`
}
