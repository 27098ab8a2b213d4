// By which data each group is known: its formation's id. A group whose disks were all emptied, or are not mounted,
// forms anew. The configurations still give it its shards, and it would serve them as empty. So it is told
// of none, until its operator says that it may (`--begin-empty`): see empty-start.ts.
//
// Store: `f` + gid (4 bytes, big-endian) → the id, and the configuration with which it began empty, or 0. Gone
// when the group joins, for it may come with new disks.

import { ByteReader, type ByteString, ByteWriter } from '../base/bytes.ts'
import type { Message } from '../base/contract.ts'
import { GROUP_SILENT_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../base/store.ts'
import { isSupersededBy } from '../paxos/forced-recovery.ts'
import { isPresent } from './change.ts'
import { type Command, encodeCommand } from './command.ts'
import type { Config } from './config.ts'
import type { ShardmasterReply } from './operation.ts'

type Poll = Pick<Extract<Message, { type: 'configPoll' }>, 'after' | 'life' | 'isNew'>

/** Of a group that holds shards and missed a rebuild: any formation will do, unless it is empty. */
export const UNKNOWN_LIFE = '?'

/** When each group was last heard under the name that it is known by. Of this replica alone. */
export class Callers {
  private readonly heard = new Map<number, number>()

  note(gid: number, micros: number): void {
    this.heard.set(gid, micros)
  }

  has(gid: number, micros: number): boolean {
    const at = this.heard.get(gid)
    return at !== undefined && micros - at < GROUP_SILENT_MS * 1000
  }
}

type Context = MachineContext<ShardmasterReply>
type Asking = Pick<Context, 'rules' | 'store' | 'isLeader' | 'now' | 'propose'> & {
  readonly callers: Callers
}

/** Whether the group that asks is another one than its gid stands for. A leader puts a new one on record. */
export function isOther(
  gid: number,
  { after, life, isNew = false }: Poll,
  latest: Config | null,
  { callers, ...context }: Asking,
): boolean {
  if (!context.rules.current.knowsLives || latest === null || !isPresent(latest, gid)) return false
  const { id: before } = readLife(context.store, gid)
  // A group that has just formed goes by the first rules, and does not name its life yet.
  if (life === undefined) return before !== '' && after < (before === UNKNOWN_LIFE ? 1 : 0)
  const { micros } = context.now
  if (before === life) {
    callers.note(gid, micros)
    return false
  }
  if (before === UNKNOWN_LIFE && after > 0) {
    if (context.isLeader) context.propose(encodeCommand({ type: 'meet', gid, before, life }), null)
    return false
  }
  // One went on without the others; as long as these are heard, it was a mistake.
  const isSurvivor = isSupersededBy(before, life) && !callers.has(gid, micros)
  const mayBegin = isNew && !context.rules.current.recovers
  if (context.isLeader && (before === '' || mayBegin || isSurvivor)) {
    context.propose(encodeCommand({ type: 'meet', gid, before, life }), null)
  }
  return before !== '' && !isSurvivor
}

/** The log has the last word: `before` has to hold still. */
export function applyMeet(
  transaction: StoreTransaction,
  { gid, before, life }: Extract<Command, { type: 'meet' }>,
  latest: number,
): void {
  if (readLife(transaction, gid).id !== before) return
  const from = before === '' ? 0 : latest
  transaction.put(lifeKey(gid), new ByteWriter().text(life).uint(from).done())
}

/** A recovery was decided: from now on the group is known by this log alone. `beginsIn`: if that may be empty. */
export function replaceLife(
  transaction: StoreTransaction,
  gid: number,
  life: string,
  beginsIn: number | null,
): void {
  const from = beginsIn ?? readLife(transaction, gid).from
  transaction.put(lifeKey(gid), new ByteWriter().text(life).uint(from).done())
}

/** After a rebuild. The survivor's own record stays for a group that did not report. */
export function restoreLife(transaction: StoreTransaction, gid: number, life: string): void {
  const isKnown = readLife(transaction, gid).id !== ''
  if (life === '' || (life === UNKNOWN_LIFE && isKnown)) return
  transaction.put(lifeKey(gid), new ByteWriter().text(life).uint(0).done())
}

export function forgetLife(transaction: StoreTransaction, gid: number): void {
  if (readLife(transaction, gid).id !== '') transaction.delete(lifeKey(gid))
}

/** `id`: '' where none is known. `from`: the configuration with which it began empty; 0: it did not. */
export function readLife(
  store: StoreReader,
  gid: number,
): { readonly id: string; readonly from: number } {
  const value = store.get(lifeKey(gid))
  if (value === undefined) return { id: '', from: 0 }
  const reader = new ByteReader(value)
  return { id: reader.text(), from: reader.uint() }
}

function lifeKey(gid: number): ByteString {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(gid)
  return `f${bytes.toString('latin1')}`
}
