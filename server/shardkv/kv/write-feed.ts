// Reports each applied write to an observer, from which the history of keys is built
// (telemetry/history/). Like events, the feed has no influence on the replicated state. It calls the
// observer directly because an event object per write would cost more than recording the write.
//
// Token names are not in the log. Only the leader that received a request knows its token, and
// passes it to the participants of a transaction with their tasks.

import type { ByteString } from '../../base/bytes.ts'
import type { Applied } from '../../base/machine.ts'
import type { WriteName } from '../../base/operations.ts'
import type { AnyTask, Txn } from '../atomic/task.ts'

/**
 * `restore` loads a key from a backup, and `restore-delete` removes one during a restore. `import`
 * loads one from etcd. `rows` has no key: it accounts for the versions that a keyspace takes beside
 * those of its changes.
 */
export type WriteKind = WriteName | 'expire' | 'restore' | 'restore-delete' | 'import' | 'rows'

/** The command that is being applied. The object is reused, so an observer must not keep it. */
export type WriteOrigin = {
  slot: number
  wallMs: number
  /** Null if this replica does not know the token, or if no client sent the command. */
  tokenName: string | null
  isTransaction: boolean
  /** The floor of versions since the last recovery or restore. */
  epoch: number
  /** The cluster's identity; '' if it has none. */
  identity: string
}

export type WriteObserver = {
  /** The name of the token behind a pending request. */
  tokenOf(requestId: number): string | null
  /**
   * `version` is the shard's version after the write. A touch leaves it unchanged, and any other
   * write raises it by `span`. That is 1, but for `rows`, and for a put or delete after one row.
   */
  onWrite(
    kind: WriteKind,
    key: ByteString,
    shard: number,
    version: number,
    by: WriteOrigin,
    span?: number,
  ): void
}

type Group = {
  readonly config: { readonly identity?: { readonly id: string } } | null
  readonly recovery: { readonly epoch: number }
  shard(shard: number): { readonly version: number }
}

/** A transaction's token is remembered for at least this many later transactions. */
const TRANSACTIONS_KEPT = 16_384

export class WriteFeed {
  observer: WriteObserver | null = null
  private readonly group: Group
  private readonly origin: WriteOrigin = {
    slot: 0,
    wallMs: 0,
    tokenName: null,
    isTransaction: false,
    epoch: 0,
    identity: '',
  }
  /** Transaction → token name, in two generations, of which the older is dropped whole. */
  private tokens = new Map<string, string | null>()
  private olderTokens = new Map<string, string | null>()

  constructor(group: Group) {
    this.group = group
  }

  /** Begins a log command. `requestId` is the local request that waits for it, if any. */
  beginCommand({ slot, wallMs }: Applied, requestId: number | null): void {
    const { observer, origin, group } = this
    if (observer === null) return
    origin.slot = slot
    origin.wallMs = wallMs
    origin.tokenName = requestId === null ? null : observer.tokenOf(requestId)
    origin.isTransaction = false
    origin.epoch = group.recovery.epoch
    origin.identity = group.config?.identity?.id ?? ''
  }

  /** Attributes the writes of the current command to a transaction. */
  beginTask(txn: Txn): void {
    this.origin.tokenName = this.tokenOf(txn)
    this.origin.isTransaction = true
  }

  /** Reports a write. Call it after the shard's version is updated. */
  add(kind: WriteKind, shard: number, key: ByteString, span = 1): void {
    this.observer?.onWrite(kind, key, shard, this.group.shard(shard).version, this.origin, span)
  }

  /** Remembers the token of the local request that begins a transaction. */
  onTransaction(txn: Txn, requestId: number): void {
    this.noteToken(txn, this.observer?.tokenOf(requestId) ?? null)
  }

  /** Remembers the token that a coordinator has sent with a task. */
  onTask({ type, txn }: AnyTask, tokenName: string | null = null): void {
    if (type === 'hold' || tokenName !== null) this.noteToken(txn, tokenName)
  }

  /** If attempts with different tokens meet, either may commit, so the token becomes unknown. */
  private noteToken(txn: Txn, tokenName: string | null): void {
    if (this.observer === null) return
    const id = idOf(txn)
    const known = this.lookUp(id)
    this.tokens.set(id, known === undefined || known === tokenName ? tokenName : null)
    if (this.tokens.size < TRANSACTIONS_KEPT) return
    this.olderTokens = this.tokens
    this.tokens = new Map()
  }

  tokenOf(txn: Txn): string | null {
    if (this.tokens.size + this.olderTokens.size === 0) return null
    return this.lookUp(idOf(txn)) ?? null
  }

  /** Forgets all tokens on a change of leadership, since another leader may get another attempt. */
  clear(): void {
    this.tokens.clear()
    this.olderTokens.clear()
  }

  private lookUp(id: string): string | null | undefined {
    return this.tokens.has(id) ? this.tokens.get(id) : this.olderTokens.get(id)
  }
}

function idOf({ client, number, fingerprint }: Txn): string {
  return `${client}/${number}/${fingerprint}`
}
