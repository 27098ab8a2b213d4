// Decides whether a call, a stream or a watcher may begin: by its keyspace's share of the front, and by
// the limits that an operator has set.

import type { Meter } from '../../http/gate/meters.ts'
import type { Connection } from '../access.ts'
import { ERRORS, EtcdError } from '../errors.ts'
import { type Claim, onHeap } from './claim.ts'

export class LimitError extends EtcdError {
  constructor(refusal: string) {
    super('resourceExhausted', `shardglass: ${refusal}`)
  }
}

/** The memory of a call or a stream, beside its messages. */
export const CALL_BYTES = onHeap(4096)
const WATCHER_BYTES = onHeap(1024)
/** A connection beyond a limit stays this long, so that its client reads the refusal. */
const REFUSED_CONNECTION_MS = 1_000
const refusedConnections = new WeakSet<Connection>()

export function checkConnection(meters: readonly Meter[], connection: Connection): void {
  for (const meter of meters) {
    const refusal = meter.connectionRefusal(connection.socket)
    if (refusal === null) continue
    // A proxy's connection may carry the calls of others too.
    if (!connection.isShared && !refusedConnections.has(connection))
      setTimeout(() => connection.socket.destroy(), REFUSED_CONNECTION_MS).unref()
    refusedConnections.add(connection)
    throw new LimitError(refusal)
  }
}

/** Counts the call, unless it throws. The token's meter comes first. */
export function checkRates(meters: readonly Meter[], nowMs: number): void {
  const [token] = meters
  for (const meter of meters) {
    const refusal = meter.rateRefusal(nowMs, token)
    if (refusal !== null) throw new LimitError(refusal)
  }
  for (const meter of meters) meter.onCall(token)
}

/** The watchers of one stream or call. `keyBytes` is the size of the keys that a watcher keeps. */
export class WatcherRoom {
  private readonly claim: Claim
  private readonly meters: readonly Meter[]

  constructor(claim: Claim, meters: readonly Meter[]) {
    this.claim = claim
    this.meters = meters
  }

  /** Returns the refusal, or counts the watcher. */
  take(keyBytes: number): EtcdError | null {
    for (const meter of this.meters) {
      const refusal = meter.watcherRefusal()
      if (refusal !== null) return new LimitError(refusal)
    }
    if (!this.claim.share.admits('watchers')) return ERRORS.tooManyRequests
    this.count(1, keyBytes)
    return null
  }

  give(keyBytes: number): void {
    this.count(-1, keyBytes)
  }

  private count(sign: 1 | -1, keyBytes: number): void {
    for (const meter of this.meters) meter.watchers += sign
    this.claim.add(sign * (WATCHER_BYTES + onHeap(2 * keyBytes)))
  }
}
