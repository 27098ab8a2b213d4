// The watches of this node's lock waiters, each on one key: the entry ahead, or the lock itself.
//
// A handover is two writes, the release and the next holder's put. If both pass through this node,
// the waiter is woken when the release is submitted, and the two share one round of the log. Waking
// too early is harmless: the put is conditional.

import { keyBytes } from '../../client/calls/operation.ts'
import type { KeyEvent } from '../../client/watch/watch-keys.ts'
import type { Watches } from '../routes/kv-watch.ts'
import type { EncodedChange } from '../watch/event-text.ts'
import type { GatewayKeys } from './gateway-keys.ts'

const RESET: KeyEvent = { type: 'reset', cursor: '', reason: 'start', detail: '' }
const CURRENT: KeyEvent = { type: 'current', cursor: '' }

export class LockWatches {
  private readonly watches: Watches
  /** key → callbacks that take the version being deleted. */
  private readonly onDeleting = new Map<string, Set<(version: number) => void>>()

  constructor(watches: Watches) {
    this.watches = watches
  }

  /** Deletes a holder's lock or queue entry, and wakes the local waiter behind it at once. */
  handOver(keys: GatewayKeys, key: string, version: number): Promise<boolean> {
    const deleted = keys.delete(key, version)
    for (const callback of this.onDeleting.get(key) ?? []) callback(version)
    return deleted
  }

  /** Yields the key's state and then its changes, like a Clerk's watch. */
  async *events(keys: GatewayKeys, key: string, signal: AbortSignal): AsyncGenerator<KeyEvent> {
    const listener = this.watches.listen(keys.options, keyBytes(key), signal)
    let deleting = 0
    const unsubscribe = this.subscribe(key, version => {
      deleting = version
      listener.interrupt()
    })
    try {
      while (!signal.aborted) {
        const entry = await keys.get(key)
        const version = entry?.version ?? 0
        yield RESET
        if (entry !== null) yield { ...entry, type: 'put', key, cursor: null }
        yield CURRENT
        for (let all = await listener.next(); all !== null; all = await listener.next()) {
          yield* all.filter(change => change.version > version).map(keyEventOf)
        }
        if (deleting === version)
          yield { type: 'delete', key, version, isExpired: false, cursor: null }
      }
    } finally {
      unsubscribe()
      listener.close()
    }
  }

  private subscribe(key: string, callback: (version: number) => void): () => void {
    const callbacks = this.onDeleting.get(key) ?? new Set()
    this.onDeleting.set(key, callbacks.add(callback))
    return () => {
      callbacks.delete(callback)
      if (callbacks.size === 0) this.onDeleting.delete(key)
    }
  }
}

function keyEventOf({ text, version, isDeleted }: EncodedChange): KeyEvent {
  const { key, value, expired } = JSON.parse(text.toString())
  if (isDeleted) return { type: 'delete', key, version, isExpired: expired === true, cursor: null }
  const bytes = typeof value === 'string' ? Buffer.from(value) : Buffer.from(value.base64, 'base64')
  return { type: 'put', key, version, value: bytes, cursor: null }
}
