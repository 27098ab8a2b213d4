// A watch whose events stay in the front, for the calls that wait for a change.

import type { ByteString } from '../../base/bytes.ts'
import type { Outlet } from '../stream.ts'
import { type KeyValue, WATCH_CREATE, type WatchEvent } from '../wire/messages.ts'
import type { Feed } from './feed.ts'
import { type Owner, Watcher } from './watcher.ts'

export type Following = {
  readonly keys: { readonly key: ByteString; readonly range_end: ByteString }
  /** A revision that the keyspace has reached. The watch begins after it. */
  readonly after: number
  readonly signal: AbortSignal
  /** While this is congested, no events are delivered. */
  readonly outlet?: Pick<Outlet<never>, 'isCongested' | 'drained'>
  /** Gets the changes of whole revisions, and returns whether to go on. A deletion has version 0. */
  onChanges(changes: readonly KeyValue[]): boolean
  onLeaderless(): void
}

/**
 * Resolves once `onChanges` has had enough, or else to false if the next changes cannot be read, as
 * after a compaction. Rejects with the signal's reason.
 */
export async function follow(feed: Feed, following: Following): Promise<boolean> {
  const { keys, after, signal, outlet, onChanges, onLeaderless } = following
  signal.throwIfAborted()
  const { promise, resolve, reject } = Promise.withResolvers<boolean>()
  const owner: Owner = {
    get isCongested() {
      return outlet?.isCongested ?? false
    },
    drained: async () => outlet?.drained(),
    send({ events = [] }) {
      const changes = (events as readonly WatchEvent[]).flatMap(({ kv }) => kv ?? [])
      if (watcher.state !== 'ended' && !onChanges(changes)) end(true)
    },
    onAdvanced: () => undefined,
    onLeaderless,
    end: () => end(false),
    fail: reject,
  }
  const request = { ...WATCH_CREATE.create(), ...keys }
  const watcher = new Watcher(owner, request, { id: 0n, next: after + 1, compacted: 0 })
  const end = (isWhole: boolean): void => {
    feed.remove(watcher)
    resolve(isWhole)
  }
  const onAbort = (): void => reject(signal.reason)
  signal.addEventListener('abort', onAbort)
  feed.add(watcher, after)
  try {
    return await promise
  } finally {
    signal.removeEventListener('abort', onAbort)
    feed.remove(watcher)
  }
}
