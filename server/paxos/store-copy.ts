// A running replica whose missing slots no peer retains replaces its store by a copy of a peer's
// file, which its driver fetches (runtime/store-copy/). The copy is installed like a snapshot: the
// write-ahead log stays, and with it the promise and the accepted values. If no copy can be made,
// as of a small store, the replica fetches a snapshot.

import type { CopiedStore, StoreCopied, StoreCopy } from '../base/contract.ts'
import { beginSnapshot, endFetching, installStore } from './snapshot.ts'
import { noteDecided, type PeerState } from './state.ts'
import { isMarkerDurable, writeMarker } from './version-marker.ts'

export type CopyTarget = {
  readonly copy: StoreCopy
  /** The peer to fetch a snapshot from if the copy fails. */
  readonly source: number
  /** The complete copy, while it waits for its version marker. */
  store: CopiedStore | null
}

/** Starts to fetch the whole state. */
export function beginStateTransfer(state: PeerState, source: number): void {
  const { io, membership, role, applied } = state
  // An empty learner has had its chance of a copy at startup.
  const isEmptyLearner = role === 'stranger' && applied === 0
  if (io === null || membership === null || isEmptyLearner) return beginSnapshot(state, source)
  state.catchUp.copy = { copy: io.copyStore(membership.id), source, store: null }
}

export function onStoreCopied(state: PeerState, { copy, store }: StoreCopied): void {
  const target = state.catchUp.copy
  if (target?.copy !== copy) return
  target.store = store
  if (store !== null) return writeMarker(state, store.rules)
  endFetching(state)
  beginSnapshot(state, target.source)
}

/** Returns true if the store was replaced, in which case the state machine must reload. */
export function installCopyIfReady(state: PeerState): boolean {
  const store = state.catchUp.copy?.store ?? null
  if (store === null || !isMarkerDurable(state, store.rules)) return false
  const { slot, from: source, decided, startedAt, chunks, bytes } = store
  if (slot <= state.log.decided) {
    endFetching(state)
    return false
  }
  state.catchUp.copy = null
  noteDecided(state, source, decided)
  installStore(state, store, { slot, source, startedAt, received: { chunks, bytes } })
  return true
}
