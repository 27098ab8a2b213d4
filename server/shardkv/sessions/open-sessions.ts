// A write-back cache of the sessions that writes use. Without it, each request would read and write
// its client's session in the store. Changed sessions are written when the store must be complete,
// and when too many have accumulated.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'
import { OPEN_SESSIONS_BYTES_MAX, OPEN_SESSIONS_CHANGED_MAX } from '../../base/limits.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { decodeSession, OpenSession } from '../../replica/session.ts'
import { labelOf, scopeOf, withoutLabel } from '../../replica/session-label.ts'
import { sessionKey } from '../layout.ts'
import { RUN_REPLIES, type RunReply } from '../wire/reply.ts'

/** A session in the cache. `isChanged` is true while it differs from its copy in the store. */
export type CachedSession = {
  /** The name under which its shard stores it. */
  readonly name: string
  readonly storeKey: ByteString
  readonly session: OpenSession<RunReply>
  isChanged: boolean
}

export class OpenSessions {
  /** shard → client → session. The maps are replaced, not cleared: node/waiters.ts explains why. */
  private shards = new Map<number, Map<string, CachedSession>>()
  private changed: CachedSession[] = []
  /** The memory that all cached sessions take. */
  private bytes = 0

  /** The client's session, which is read from the store and cached if necessary. */
  at(shard: number, client: string, transaction: StoreTransaction): CachedSession {
    const name = this.nameOf(shard, client, transaction)
    const known = this.shards.get(shard)?.get(name)
    if (known !== undefined) return known
    if (this.bytes > OPEN_SESSIONS_BYTES_MAX) this.close(transaction)
    const storeKey = sessionKey(shard, name)
    const session = readSession(storeKey, transaction)
    const cached = { name, storeKey, session, isChanged: false }
    const ofShard = this.shards.get(shard) ?? new Map<string, CachedSession>()
    this.shards.set(shard, ofShard.set(name, cached))
    this.bytes += session.size
    return cached
  }

  /** Like `at`, but read-only: the session is not added to the cache. */
  peek(shard: number, client: string, store: Pick<StoreReader, 'get'>): OpenSession<RunReply> {
    return this.named(shard, this.nameOf(shard, client, store), store)
  }

  private named(
    shard: number,
    name: string,
    store: Pick<StoreReader, 'get'>,
  ): OpenSession<RunReply> {
    const known = this.shards.get(shard)?.get(name)
    return known?.session ?? readSession(sessionKey(shard, name), store)
  }

  /**
   * The name under which a labelled client's session is stored. A label includes a scope
   * (replica/session-label.ts), which keeps apart callers that use the same client name. The first
   * scope to use a client name gets the plain name, so that attempts with and without a label share
   * a session during an upgrade. Further scopes get their own sessions. A session without a label
   * may belong to any scope, and stays shared.
   */
  private nameOf(shard: number, client: string, store: Pick<StoreReader, 'get'>): string {
    const plain = withoutLabel(client)
    if (plain === client) return client
    const scope = scopeOf(labelOf(client))
    const owner = scopeOf(this.named(shard, plain, store).label)
    if (owner === scope) return plain
    // The scope's own session may have outlived the plain one.
    return owner === '' && this.named(shard, plain + scope, store).isNew ? plain : plain + scope
  }

  /** Marks the session for writing. `before` is its size in bytes before the change. */
  markChanged(cached: CachedSession, before: number, transaction: StoreTransaction): void {
    this.bytes += cached.session.size - before
    if (isStrict)
      assert(this.bytes >= cached.session.size, 'a session changes only while it is cached')
    if (cached.isChanged) return
    cached.isChanged = true
    this.changed.push(cached)
    if (this.changed.length >= OPEN_SESSIONS_CHANGED_MAX) this.write(transaction)
  }

  /** Writes the changed sessions to the store. They stay cached. */
  write(transaction: StoreTransaction): void {
    for (const cached of this.changed) {
      assert(cached.isChanged, 'a changed session is listed once')
      cached.isChanged = false
      transaction.put(cached.storeKey, cached.session.encode())
    }
    this.changed = []
  }

  /** Writes and empties the cache. Must precede any other access to sessions in the store. */
  close(transaction: StoreTransaction): void {
    this.write(transaction)
    this.clear()
  }

  clear(): void {
    this.shards = new Map()
    this.changed = []
    this.bytes = 0
  }
}

function readSession(storeKey: ByteString, store: Pick<StoreReader, 'get'>): OpenSession<RunReply> {
  const stored = store.get(storeKey)
  return new OpenSession(stored === undefined ? null : decodeSession(stored), RUN_REPLIES)
}
