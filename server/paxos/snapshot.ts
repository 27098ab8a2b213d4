// A snapshot: the whole store of another replica as of one applied slot, in chunks, while that one
// goes on. The receiver fills a replacement of its own store, puts it in place in one step, and
// continues with the log behind it. A transfer resumes after its cursor as long as the source still
// holds the view; otherwise it begins anew with a newer one. The source keeps its log from the view's slot on
// until the receiver has that too: else a large store under steady writes would be sent again and again.

import type { ByteString } from '../base/bytes.ts'
import type { Copied, CopiedFrom, Sender } from '../base/contract.ts'
import type { StoreEntry, StoreReplacement, StoreSnapshot } from '../base/store.ts'
import { contentOf, entriesIn } from './chunk.ts'
import { stepDown } from './leadership.ts'
import { mayTake, rulesAmong } from './mark.ts'
import { readChange, settleMembers } from './members.ts'
import type { PaxosMessage, Slot } from './message.ts'
import type { PeerState } from './state.ts'
import { noteDecided, otherThan } from './state.ts'

/** The view that is being read from; one at a time, shared by all that ask. */
export type SnapshotSource = {
  readonly slot: Slot
  readonly view: StoreSnapshot
  usedAt: number
  /** replica → what it was sent of it. */
  readonly sent: Map<number, Sent>
}

type Sent = Progress & {
  readonly startedAt: number
  /** The last key that it was sent, and what follows: looking for the place anew costs as much as some chunks. */
  cursor: ByteString
  readonly rest: Iterator<StoreEntry>
  next: IteratorResult<StoreEntry>
  last: Chunk | null
}

/** How much has gone over, repeated parts included. */
type Progress = { chunks: number; keys: number; bytes: number }

/** What is being received. Slot 0: no chunk came yet. */
export type SnapshotTarget = {
  readonly source: number
  slot: Slot
  cursor: ByteString
  replacement: StoreReplacement | null
  /** Its store has rules that the first release does not know: that one refuses a fetch with a field more. */
  isSourceLater: boolean
  askedAt: number
  tries: number
  readonly startedAt: number
  readonly received: Progress
}

type Chunk = Extract<PaxosMessage, { type: 'snapshotChunk' }>

/** All keys: none begins with the byte 0xff. */
const ALL_KEYS_END = '\xff'
/** Two seconds without an answer: the source is gone, and another one holds a newer view anyway. */
const TRIES_MAX = 4

export function onSnapshotFetch(
  state: PeerState,
  from: Sender,
  message: Extract<PaxosMessage, { type: 'snapshotFetch' }>,
): void {
  const source = viewFor(state, message.slot)
  if (source === null) return
  source.usedAt = state.now
  const { slot } = source
  const after = message.slot === slot ? message.cursor : ''
  const { replica } = from
  const known = source.sent.get(replica)
  // Asked again while it was being read, where that took long: reading it once more would take as long.
  // Not a packed one to who has begun anew, perhaps as another release.
  const isPacked = message.takesPacked === true
  if (known?.last?.after === after && (isPacked || known.last.packed === undefined)) {
    return state.effects.send(replica, known.last)
  }
  const sent = sentUpTo(source, replica, { after, now: state.now })
  const entries = readEntries(sent, state.settings.snapshotChunkBytes)
  const isLast = sent.next.done === true
  const content = contentOf(entries, isPacked)
  sent.last = { type: 'snapshotChunk', slot, after, isLast, ...content }
  state.effects.send(replica, sent.last)
  count(sent, entries)
  if (!isLast) return
  const { chunks, keys, bytes, startedAt } = sent
  state.effects.event({ type: 'snapshotSent', slot, to: replica, chunks, keys, bytes, startedAt })
}

/** A chunk that is asked for again, or by somebody new, is looked for. */
function sentUpTo(
  source: SnapshotSource,
  replica: number,
  { after, now }: { readonly after: ByteString; readonly now: number },
): Sent {
  const known = after === '' ? undefined : source.sent.get(replica)
  if (known !== undefined && known.cursor === after) return known
  const from = after === '' ? '' : `${after}\0`
  const rest = source.view.range({ from, to: ALL_KEYS_END })[Symbol.iterator]()
  const begun = known ?? { chunks: 0, keys: 0, bytes: 0, startedAt: now }
  const sent = { ...begun, cursor: after, rest, next: rest.next(), last: null }
  source.sent.set(replica, sent)
  return sent
}

function count(progress: Progress, entries: readonly StoreEntry[]): void {
  progress.chunks += 1
  progress.keys += entries.length
  for (const [key, value] of entries) progress.bytes += key.length + value.length
}

/** The slot of the view that is held, as long as all of the log behind it is; else null. */
export function neededAfter({ snapshotSource: held, log }: PeerState): Slot | null {
  return held !== null && held.slot + 1 >= log.first ? held.slot : null
}

/** The replica fetches the log, and will ask for more of it: if it had the view, that is still in use. */
export function onLogFetched(state: PeerState, replica: number): void {
  const held = state.snapshotSource
  if (held?.sent.has(replica) === true && neededAfter(state) !== null) held.usedAt = state.now
}

/** The replica takes the store as a file, which the shell gives it: the view only stands for the log that is kept. */
export function onLent(state: PeerState, replica: number, copied?: Copied): void {
  const source = viewFor(state, 0)
  if (source === null) return
  source.usedAt = state.now
  if (!source.sent.has(replica)) sentUpTo(source, replica, { after: '', now: state.now })
  if (copied === undefined) return
  state.effects.event({ type: 'snapshotSent', slot: source.slot, to: replica, ...copied })
}

/** It starts on such a file. */
export function onCopied(state: PeerState, { from, decided, ...copied }: CopiedFrom): void {
  noteDecided(state, from, decided)
  state.catchUp.keeper = from
  state.effects.event({ type: 'snapshotInstalled', slot: state.applied, replica: from, ...copied })
}

/** The view asked for; a new one when that is gone, or when its slot's log is gone already. */
function viewFor(state: PeerState, slot: Slot): SnapshotSource | null {
  const held = state.snapshotSource
  const isUseful = neededAfter(state) !== null
  if (held !== null && (held.slot === slot || (slot === 0 && isUseful))) return held
  if (state.applied === 0) return null
  held?.view.close()
  state.snapshotSource = {
    slot: state.applied,
    view: state.store.snapshot(),
    usedAt: state.now,
    sent: new Map(),
  }
  return state.snapshotSource
}

/** So many bytes, or one entry more. */
function readEntries(sent: Sent, bytesMax: number): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  let bytes = 0
  while (sent.next.done !== true && bytes < bytesMax) {
    const [key, value] = sent.next.value
    entries.push([key, value])
    bytes += key.length + value.length
    sent.cursor = key
    sent.next = sent.rest.next()
  }
  return entries
}

/** Lets a view go that nobody has read from for a while. */
export function closeIdleSnapshot(state: PeerState): void {
  const held = state.snapshotSource
  if (held === null || state.now - held.usedAt < state.settings.snapshotIdle) return
  held.view.close()
  state.snapshotSource = null
}

export function beginSnapshot(state: PeerState, source: number): void {
  state.catchUp.snapshot = {
    source,
    slot: 0,
    cursor: '',
    replacement: null,
    isSourceLater: false,
    askedAt: Number.NEGATIVE_INFINITY,
    tries: 0,
    startedAt: state.now,
    received: { chunks: 0, keys: 0, bytes: 0 },
  }
  requestSnapshot(state, state.catchUp.snapshot)
}

/** Asks for the next chunk, again after a time without answer, in the end from another replica. */
export function requestSnapshot(state: PeerState, target: SnapshotTarget): void {
  if (state.now - target.askedAt < state.settings.fetchTimeout) return
  target.tries += 1
  if (target.tries > TRIES_MAX) {
    endFetching(state)
    state.catchUp.source = otherThan(state, target.source)
    return
  }
  ask(state, target)
}

function ask(state: PeerState, target: SnapshotTarget): void {
  target.askedAt = state.now
  const { slot, cursor, isSourceLater } = target
  const fetch = { type: 'snapshotFetch', slot, cursor } as const
  state.effects.send(target.source, isSourceLater ? { ...fetch, takesPacked: true } : fetch)
}

/** Gives up whatever is asked for. A snapshot that stayed would hold its files, and bound what is accepted, for ever. */
export function endFetching({ catchUp }: PeerState): void {
  catchUp.snapshot?.replacement?.abort()
  catchUp.keeper = null
  catchUp.snapshot = null
  catchUp.fetch = null
}

/** Returns whether the store was replaced: the state machine must then load anew. */
export function onSnapshotChunk(state: PeerState, from: Sender, chunk: Chunk): boolean {
  const target = state.catchUp.snapshot
  if (target === null || from.replica !== target.source) return false
  const entries = entriesIn(chunk)
  if (entries === null) return false
  if (state.log.decided >= chunk.slot) {
    // The log has got there on its own: no step back.
    endFetching(state)
    return false
  }
  if (!mayTake(state, entries)) return false // it is asked for again
  if (chunk.slot !== target.slot) {
    if (chunk.after !== '' || chunk.slot < target.slot) return false
    target.replacement?.abort()
    target.slot = chunk.slot
    target.replacement = state.store.beginReplacement()
  } else if (chunk.after !== target.cursor) return false
  target.replacement?.put(entries)
  count(target.received, entries)
  target.cursor = entries.at(-1)?.[0] ?? target.cursor
  target.tries = 0
  target.isSourceLater ||= rulesAmong(entries) > 0
  if (chunk.isLast) return install(state, target)
  ask(state, target)
  return false
}

function install(state: PeerState, target: SnapshotTarget): boolean {
  const from = state.log.decided + 1
  const behindSince = state.catchUp.behindSince ?? target.startedAt
  // What is open here was decided elsewhere, perhaps otherwise.
  stepDown(state, 'ballot')
  loseDecided(state)
  target.replacement?.commit()
  state.catchUp.snapshot = null
  state.catchUp.fetch = null
  state.catchUp.keeper = target.source
  state.log.resetTo(target.slot)
  state.effects.record({ type: 'installed', slot: target.slot })
  state.applied = target.slot
  state.installed = target.slot
  state.change = readChange(state.store) ?? state.change
  settleMembers(state)
  tellInstalled(state, target, { from, behindSince })
  return true
}

function tellInstalled(
  state: PeerState,
  target: SnapshotTarget,
  before: { readonly from: Slot; readonly behindSince: number },
): void {
  const { slot, source: replica, startedAt, received } = target
  const { bytes } = received
  const isLevel = slot >= state.catchUp.known
  const part = { source: 'snapshot', to: slot, replica, bytes, isLevel } as const
  state.effects.event({ type: 'snapshotInstalled', slot, replica, startedAt, ...received })
  state.effects.event({ type: 'caughtUp', ...before, ...part })
}

/** What was decided here and not applied yet is skipped: its replies are in nobody's hands now. */
function loseDecided(state: PeerState): void {
  for (const [slot, waiters] of state.decidedWaiters) {
    state.lostWaiters.push(...waiters)
    state.decidedWaiters.delete(slot)
  }
}
