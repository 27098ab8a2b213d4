// The sessions that writes use, held open from one transaction to the next: a client's next request
// would otherwise read and write its session again. The store is given those that were changed when
// somebody wants the whole state, and whenever they become many.

import type { ByteString } from '../../base/bytes.ts'
import { OPEN_SESSIONS_BYTES_MAX, OPEN_SESSIONS_CHANGED_MAX } from '../../base/limits.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { decodeSession, OpenSession } from '../../replica/session.ts'
import { labelOf, scopeOf, withoutLabel } from '../../replica/session-label.ts'
import { sessionKey } from '../keyspace.ts'
import { RUN_REPLIES, type RunReply } from '../wire/reply.ts'

/** A session with its place in the store, and whether it stands there otherwise. */
export type CachedSession = {
  /** The name under which its shard stores it. */
  readonly name: string
  readonly storeKey: ByteString
  readonly session: OpenSession<RunReply>
  isChanged: boolean
}

export class OpenSessions {
  /** shard → client → session. New maps each time: see host/waiters.ts for why. */
  private shards = new Map<number, Map<string, CachedSession>>()
  private changed: CachedSession[] = []
  /** What all of them take in memory. */
  private bytes = 0

  /** As it is now; read from the store if it is not open. */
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

  /** The same for looking only: it is not kept open. */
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
   * The first scope to use a name gets the session of that plain name, so attempts with and without a label
   * meet there during an upgrade. Further scopes get their own. A session without a label may be anybody's,
   * and stays shared.
   */
  private nameOf(shard: number, client: string, store: Pick<StoreReader, 'get'>): string {
    const plain = withoutLabel(client)
    if (plain === client) return client
    const scope = scopeOf(labelOf(client))
    const owner = scopeOf(this.named(shard, plain, store).label)
    if (owner === scope) return plain
    // Its own session may have outlived the plain one.
    return owner === '' && this.named(shard, plain + scope, store).isNew ? plain : plain + scope
  }

  /** The session was changed, and took `before` bytes until then. */
  markChanged(cached: CachedSession, before: number, transaction: StoreTransaction): void {
    this.bytes += cached.session.size - before
    if (cached.isChanged) return
    cached.isChanged = true
    this.changed.push(cached)
    if (this.changed.length >= OPEN_SESSIONS_CHANGED_MAX) this.write(transaction)
  }

  /** The store has them all as they are; they stay open. */
  write(transaction: StoreTransaction): void {
    for (const cached of this.changed) {
      cached.isChanged = false
      transaction.put(cached.storeKey, cached.session.encode())
    }
    this.changed = []
  }

  /** Before anything else reads, changes or deletes sessions in the store. */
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
