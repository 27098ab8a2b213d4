// Snapshot transfer, on both sides. The source opens a view of its store at one applied slot and
// sends it in chunks while it keeps running. The receiver fills a replacement store, swaps it in
// atomically, and then fetches the log after that slot.
//
// An interrupted transfer resumes at its cursor if the source still holds the view, and otherwise
// restarts with a newer one. The source retains its log from the view's slot until the receiver has
// fetched it; otherwise a large store under steady writes would be sent again and again.

import { assert, isStrict } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import type { Copied, CopiedFrom, Sender } from '../base/contract.ts'
import type { BulkWork } from '../base/pacer.ts'
import type { StoreEntry, StoreReplacement, StoreSnapshot } from '../base/store.ts'
import { decodeChunk, encodeChunk } from './chunk.ts'
import { stepDown } from './leadership.ts'
import { isRetained } from './log-stream.ts'
import { readChange, updateMembership } from './members.ts'
import type { PaxosMessage, Slot } from './message.ts'
import type { PeerState } from './state.ts'
import { noteDecided, randomPeerExcept } from './state.ts'
import { fetchTimeout } from './timeouts.ts'
import { ensureMarkerFor, versionInChunk } from './version-marker.ts'

/** The view that this replica serves. There is at most one, shared by all receivers. */
export type SnapshotSource = {
  readonly slot: Slot
  readonly view: StoreSnapshot
  usedAt: number
  /** The transfer to each receiver, by replica id. */
  readonly transfers: Map<number, Transfer>
}

type Transfer = Progress & {
  readonly startedAt: number
  /** The last key sent. The iterator stays open, because a seek costs as much as several chunks. */
  cursor: ByteString
  readonly iterator: Iterator<StoreEntry>
  /** The next entry to send, already read from the iterator. */
  next: IteratorResult<StoreEntry>
  /** The last chunk read, kept in case the receiver requests it again. */
  last: Chunk | null
  /** When the pacer lets `last` go out, µs; Infinity once it has. */
  sendAt: number
}

/** How much has been transferred, including repeated chunks. */
type Progress = { chunks: number; keys: number; bytes: number }

/** The snapshot that this replica is receiving. `slot` is 0 until the first chunk arrives. */
export type SnapshotTarget = {
  readonly source: number
  slot: Slot
  cursor: ByteString
  replacement: StoreReplacement | null
  /**
   * Whether the source is known to support packed chunks, as its cluster version is above 0. The
   * first release would reject a request with `takesPacked`.
   */
  canSourcePack: boolean
  requestedAt: number
  tries: number
  readonly startedAt: number
  readonly received: Progress
}

type Chunk = Extract<PaxosMessage, { type: 'snapshotChunk' }>

/** An upper bound for all keys: none begins with the byte 0xff. */
const ALL_KEYS_END = '\xff'
/** After this many unanswered requests (two seconds), the receiver tries another source. */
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
  const known = source.transfers.get(replica)
  // A slow read makes the receiver retry, so resend the cached chunk instead of reading it again. A
  // receiver that has restarted, perhaps as an older release, may not accept a packed chunk.
  const isPacked = message.takesPacked === true
  if (known?.last?.after === after && (isPacked || known.last.packed === undefined)) {
    // A retry ends the pacer's pause, since the receiver would soon give up on this source.
    return sendChunk(state, replica, known)
  }
  const transfer = transferAt(source, replica, { after, now: state.now })
  const entries = readEntries(transfer, state.settings.snapshotChunkBytes)
  const isLast = transfer.next.done === true
  const content = encodeChunk(entries, isPacked)
  transfer.last = { type: 'snapshotChunk', slot, after, isLast, ...content }
  transfer.sendAt = state.pacer.spend('repair', addProgress(transfer, entries), state.now)
  if (transfer.sendAt <= state.now) sendChunk(state, replica, transfer)
  if (!isLast) return
  const { chunks, keys, bytes, startedAt } = transfer
  state.effects.event({ type: 'snapshotSent', slot, to: replica, chunks, keys, bytes, startedAt })
}

function sendChunk(state: PeerState, replica: number, transfer: Transfer): void {
  assert(transfer.last !== null, 'a chunk is read before it is sent')
  transfer.sendAt = Number.POSITIVE_INFINITY
  state.effects.send(replica, transfer.last)
}

/** Returns the replica's transfer positioned just past the key `after`, seeking if necessary. */
function transferAt(
  source: SnapshotSource,
  replica: number,
  { after, now }: { readonly after: ByteString; readonly now: number },
): Transfer {
  const known = after === '' ? undefined : source.transfers.get(replica)
  if (known !== undefined && known.cursor === after) return known
  const from = after === '' ? '' : `${after}\0`
  const iterator = source.view.range({ from, to: ALL_KEYS_END })[Symbol.iterator]()
  const progress = known ?? { chunks: 0, keys: 0, bytes: 0, startedAt: now }
  const unread = { last: null, sendAt: Number.POSITIVE_INFINITY }
  const transfer = { ...progress, ...unread, cursor: after, iterator, next: iterator.next() }
  source.transfers.set(replica, transfer)
  return transfer
}

/** Counts a chunk, and returns its size. */
function addProgress(progress: Progress, entries: readonly StoreEntry[]): BulkWork {
  const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
  progress.chunks += 1
  progress.keys += entries.length
  progress.bytes += bytes
  return { bytes, keys: entries.length }
}

/** The slot of the open view; null if there is none, or if the log after it was trimmed. */
export function retainedSnapshotSlot(state: PeerState): Slot | null {
  const slot = state.snapshotSource?.slot
  if (slot === undefined) return null
  return slot + 1 >= state.log.first || isRetained(state, slot + 1) ? slot : null
}

/**
 * Keeps the view, and so the log after it, while one of its receivers is still fetching that log.
 */
export function onLogFetched(state: PeerState, replica: number): void {
  const current = state.snapshotSource
  if (current?.transfers.has(replica) === true && retainedSnapshotSlot(state) !== null)
    current.usedAt = state.now
}

/**
 * Called while a replica copies the store as a file (runtime/store-copy/). Opens a view only so
 * that the log is retained, as for a snapshot.
 */
export function onStoreCopyServed(state: PeerState, replica: number, copied?: Copied): void {
  const source = viewFor(state, 0)
  if (source === null) return
  source.usedAt = state.now
  if (!source.transfers.has(replica)) transferAt(source, replica, { after: '', now: state.now })
  if (copied === undefined) return
  state.effects.event({ type: 'snapshotSent', slot: source.slot, to: replica, ...copied })
}

/** Called when this replica starts on a store file copied from a peer. */
export function onStoreCopyInstalled(
  state: PeerState,
  { from, decided, ...copied }: CopiedFrom,
): void {
  noteDecided(state, from, decided)
  state.catchUp.preferredSource = from
  state.effects.event({ type: 'snapshotInstalled', slot: state.applied, replica: from, ...copied })
}

/** Returns the requested view, or opens a new one if that view or the log after it is gone. */
function viewFor(state: PeerState, slot: Slot): SnapshotSource | null {
  const current = state.snapshotSource
  const isUseful = retainedSnapshotSlot(state) !== null
  if (current !== null && (current.slot === slot || (slot === 0 && isUseful))) return current
  if (state.applied === 0) return null
  assert(state.applied + 1 >= state.log.first, 'the log continues a new view', state.applied)
  current?.view.close()
  state.snapshotSource = {
    slot: state.applied,
    view: state.store.snapshot(),
    usedAt: state.now,
    transfers: new Map(),
  }
  return state.snapshotSource
}

/** Reads entries until their size reaches `bytesMax`. */
function readEntries(transfer: Transfer, bytesMax: number): readonly StoreEntry[] {
  const entries: StoreEntry[] = []
  let bytes = 0
  while (transfer.next.done !== true && bytes < bytesMax) {
    const [key, value] = transfer.next.value
    entries.push([key, value])
    bytes += key.length + value.length
    transfer.cursor = key
    transfer.next = transfer.iterator.next()
  }
  return entries
}

/** Sends the chunks that are due, and closes the view if it was not used for `snapshotIdle`. */
export function tickSnapshotSource(state: PeerState, current: SnapshotSource): void {
  for (const [replica, transfer] of current.transfers)
    if (state.now >= transfer.sendAt) sendChunk(state, replica, transfer)
  if (state.now - current.usedAt < state.settings.snapshotIdle) return
  current.view.close()
  state.snapshotSource = null
}

/** When `tickSnapshotSource` has something to do next, µs. */
export function snapshotSourceWakeAt({ settings }: PeerState, current: SnapshotSource): number {
  let at = current.usedAt + settings.snapshotIdle
  for (const { sendAt } of current.transfers.values()) at = Math.min(at, sendAt)
  return at
}

export function beginSnapshot(state: PeerState, source: number): void {
  state.catchUp.snapshot = {
    source,
    slot: 0,
    cursor: '',
    replacement: null,
    canSourcePack: false,
    requestedAt: Number.NEGATIVE_INFINITY,
    tries: 0,
    startedAt: state.now,
    received: { chunks: 0, keys: 0, bytes: 0 },
  }
  requestSnapshot(state, state.catchUp.snapshot)
}

/** Requests the next chunk after a timeout, and gives up on the source after `TRIES_MAX` tries. */
export function requestSnapshot(state: PeerState, target: SnapshotTarget): void {
  if (state.now - target.requestedAt < fetchTimeout(state)) return
  target.tries += 1
  if (target.tries > TRIES_MAX) {
    endFetching(state)
    state.catchUp.source = randomPeerExcept(state, target.source)
    return
  }
  sendSnapshotFetch(state, target)
}

function sendSnapshotFetch(state: PeerState, target: SnapshotTarget): void {
  target.requestedAt = state.now
  const { slot, cursor, canSourcePack } = target
  const fetch = { type: 'snapshotFetch', slot, cursor } as const
  state.effects.send(target.source, canSourcePack ? { ...fetch, takesPacked: true } : fetch)
}

/**
 * Abandons the fetch, snapshot or copy in progress. A leftover one would keep its files and limit
 * accepts forever (`isTooFarAhead` in acceptor.ts).
 */
export function endFetching({ catchUp }: PeerState): void {
  catchUp.snapshot?.replacement?.abort()
  catchUp.copy?.copy.abort()
  catchUp.copy = null
  catchUp.asked = []
  catchUp.preferredSource = null
  catchUp.snapshot = null
  catchUp.fetch = null
}

/** Returns true if the store was replaced, in which case the state machine must reload. */
export function onSnapshotChunk(state: PeerState, from: Sender, chunk: Chunk): boolean {
  const target = state.catchUp.snapshot
  if (target === null || from.replica !== target.source) return false
  const entries = decodeChunk(chunk)
  if (entries === null) return false
  if (state.log.decided >= chunk.slot) {
    // The log has overtaken the snapshot, so installing it would be a step back.
    endFetching(state)
    return false
  }
  if (!ensureMarkerFor(state, entries)) return false // the chunk is requested again
  if (chunk.slot !== target.slot) {
    if (chunk.after !== '' || chunk.slot < target.slot) return false
    target.replacement?.abort()
    target.slot = chunk.slot
    target.cursor = ''
    target.replacement = state.store.beginReplacement()
  } else if (chunk.after !== target.cursor) return false
  if (isStrict)
    assert((entries[0]?.[0] ?? ALL_KEYS_END) >= target.cursor, 'a snapshot arrives in key order')
  target.replacement?.put(entries)
  addProgress(target.received, entries)
  target.cursor = entries.at(-1)?.[0] ?? target.cursor
  target.tries = 0
  target.canSourcePack ||= versionInChunk(entries) > 0
  if (chunk.isLast) return install(state, target)
  // `requestSnapshot` continues as soon as the backlog has ended.
  if (state.applyLag !== null) target.requestedAt = Number.NEGATIVE_INFINITY
  else sendSnapshotFetch(state, target)
  return false
}

function install(state: PeerState, target: SnapshotTarget): boolean {
  assert(target.replacement !== null, 'a snapshot is installed from its chunks')
  installStore(state, target.replacement, target)
  return true
}

/** A snapshot or a copied store that has arrived whole. */
type Arrived = Pick<SnapshotTarget, 'slot' | 'source' | 'startedAt'> & {
  readonly received: Omit<Progress, 'keys'>
}

/** Replaces the store. The promise and the entries above its slot stay. */
export function installStore(
  state: PeerState,
  replacement: Pick<StoreReplacement, 'commit'>,
  target: Arrived,
): void {
  assert(target.slot > state.applied, 'no applied slot is undone', target.slot)
  const from = state.log.decided + 1
  const behindSince = state.catchUp.behindSince ?? target.startedAt
  // Any slots in flight here were decided elsewhere, perhaps with other values.
  stepDown(state, 'ballot')
  abandonDecidedWaiters(state)
  replacement.commit()
  state.catchUp.snapshot = null
  state.catchUp.fetch = null
  state.catchUp.preferredSource = target.source
  state.log.resetTo(target.slot)
  state.effects.record({ type: 'installed', slot: target.slot })
  state.applied = target.slot
  state.installed = target.slot
  state.change = readChange(state.store) ?? state.change
  updateMembership(state)
  emitInstalled(state, target, { from, behindSince })
}

function emitInstalled(
  state: PeerState,
  target: Arrived,
  before: { readonly from: Slot; readonly behindSince: number },
): void {
  const { slot, source: replica, startedAt, received } = target
  const { bytes } = received
  const isLevel = slot >= state.catchUp.knownDecided
  const part = { source: 'snapshot', to: slot, replica, bytes, isLevel } as const
  state.effects.event({ type: 'snapshotInstalled', slot, replica, startedAt, ...received })
  state.effects.event({ type: 'caughtUp', ...before, ...part })
}

/**
 * Gives up on the requests that wait for decided but unapplied slots. The snapshot skips those
 * slots, so their results are unknown.
 */
function abandonDecidedWaiters(state: PeerState): void {
  for (const [slot, waiters] of state.decidedWaiters) {
    state.lostWaiters.push(...waiters)
    state.decidedWaiters.delete(slot)
  }
}
