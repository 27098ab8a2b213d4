// The replicated table of tokens (base/tokens.ts), stored under `t` + hash, with its counters and
// the limits under `t` alone. Every action is idempotent, so none needs a session.

import type { Applied } from '../base/machine.ts'
import { flag, list, object, optional, text, uint, union, variant } from '../base/schema.ts'
import { prefixRange, type StoreReader, type StoreTransaction } from '../base/store.ts'
import {
  changedLimits,
  type LimitList,
  laterLimits,
  limitList,
  type TenantLimits,
  tenantLimits,
} from '../base/tenant-limits.ts'
import {
  hasPermissions,
  newsFor,
  TOKEN_BATCH_MAX,
  type TokenEntry,
  type TokenList,
  tokenEntry,
  tokenState,
  withFileTokens,
} from '../base/tokens.ts'
import { fromJson } from './config/schema.ts'

type EntryAction =
  | { readonly op: 'create'; readonly entry: TokenEntry; readonly actor: string }
  | {
      readonly op: 'revoke'
      readonly entries: readonly TokenEntry[]
      /** The admins in the shardmaster's tokens file, which is not replicated. */
      readonly fileAdmins: readonly TokenEntry[]
      readonly force: boolean
      readonly actor: string
    }
  /**
   * Adds the entries that a node's copy has and the table lacks, after the shardmasters lost data.
   */
  | { readonly op: 'merge'; readonly entries: readonly TokenEntry[] }

type LimitAction =
  | { readonly op: 'limit'; readonly limits: TenantLimits }
  /** Takes the list of a node's copy or a backup, if that is the later one. */
  | { readonly op: 'mergeLimits'; readonly list: LimitList }

export type TokenAction = EntryAction | LimitAction

const entries = list(tokenEntry, TOKEN_BATCH_MAX)
const actor = text(64)

export const tokenAction = union<TokenAction, 'op'>('op', {
  create: variant({ entry: tokenEntry, actor }),
  revoke: variant({ entries, fileAdmins: entries, force: flag, actor }),
  merge: variant({ entries }),
  limit: variant({ limits: tenantLimits }),
  mergeLimits: variant({ list: limitList }),
})

/**
 * The table's revision, and the latest creation time among the invalid entries that were dropped.
 */
type Counters = Omit<TokenList, 'entries'> & { readonly revision: number }

const PREFIX = 't'
const counters = object<Counters>({
  revision: uint,
  forgottenUpTo: uint,
  limits: optional(limitList),
})

export class TokenTable {
  private readonly byHash = new Map<string, TokenEntry>()
  private counters: Counters = { revision: 0, forgottenUpTo: 0 }

  /** A counter that grows with every change of the table. */
  get revision(): number {
    return this.counters.revision
  }

  list(): TokenList {
    const { revision: _, ...rest } = this.counters
    return { entries: [...this.byHash.values()], ...rest }
  }

  load(store: StoreReader): void {
    this.byHash.clear()
    this.counters = { revision: 0, forgottenUpTo: 0 }
    for (const [key, bytes] of store.range(prefixRange(PREFIX))) {
      const json: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'))
      if (key === PREFIX) this.counters = fromJson(counters, json)
      else this.byHash.set(key.slice(PREFIX.length), fromJson(tokenEntry, json))
    }
  }

  /** Applies an action. Returns the entries that changed, or why the action is refused. */
  apply(
    action: TokenAction,
    transaction: StoreTransaction,
    applied: Applied,
  ): readonly TokenEntry[] | string {
    if (isOfLimits(action)) return this.applyLimits(action, transaction, applied) ?? []
    const wanted = this.entriesAfter(action, applied)
    if (typeof wanted === 'string') return wanted
    const changed = newsFor(this.list(), wanted)
    if (changed.length === 0) return changed
    for (const entry of changed) {
      this.byHash.set(entry.hash, entry)
      transaction.put(PREFIX + entry.hash, Buffer.from(JSON.stringify(entry)))
    }
    // Only a create drops old entries. During a merge the table is incomplete, and raising
    // `forgottenUpTo` would invalidate the tokens that are still to be merged.
    const forgotten = action.op === 'create' ? this.forgetOldest(transaction, applied) : 0
    const forgottenUpTo = Math.max(this.counters.forgottenUpTo, forgotten)
    this.save({ forgottenUpTo }, transaction)
    return changed
  }

  /** Returns why the action is refused, or null. */
  private applyLimits(
    action: LimitAction,
    transaction: StoreTransaction,
    { wallMs }: Applied,
  ): string | null {
    const { limits: before } = this.counters
    const limits =
      action.op === 'limit'
        ? changedLimits(before, action.limits, wallMs)
        : laterLimits(before, action.list)
    if (typeof limits === 'string') return limits
    if (limits !== before) this.save({ limits }, transaction)
    return null
  }

  private save(change: Partial<Counters>, transaction: StoreTransaction): void {
    this.counters = { ...this.counters, ...change, revision: this.revision + 1 }
    transaction.put(PREFIX, Buffer.from(JSON.stringify(this.counters)))
  }

  private entriesAfter(action: EntryAction, applied: Applied): readonly TokenEntry[] | string {
    const { wallMs } = applied
    if (action.op === 'merge') return action.entries
    const by = action.actor
    if (action.op === 'create') {
      const created = { at: Math.max(wallMs, this.counters.forgottenUpTo + 1), by }
      return this.createRefusal(action.entry, applied) ?? [{ ...action.entry, created }]
    }
    const all = withFileTokens(this.list().entries, action.fileAdmins)
    const refusal = action.force ? null : lockoutRefusal(action.entries, all, wallMs)
    return refusal ?? action.entries.map(entry => ({ ...entry, revoked: { at: wallMs, by } }))
  }

  private createRefusal(
    { name, hash, role, prefix, keyspaces, permissions }: TokenEntry,
    { wallMs, rules }: Applied,
  ): string | null {
    const same = this.byHash.get(hash)
    if (same !== undefined) {
      const isRetry =
        same.name === name &&
        same.role === role &&
        same.prefix === prefix &&
        JSON.stringify(same.permissions) === JSON.stringify(permissions) &&
        idsOf(same.keyspaces) === idsOf(keyspaces)
      return isRetry && tokenState(same, wallMs) === 'valid' ? null : 'this secret was used before'
    }
    const valid = this.list().entries.filter(entry => tokenState(entry, wallMs) === 'valid')
    if (valid.some(entry => entry.name === name)) return `a token named ${name} already exists`
    if (valid.length < rules.validTokensMax) return null
    return `the cluster has ${rules.validTokensMax} valid tokens, which is the limit: revoke one first`
  }

  /**
   * Removes the oldest invalid entries above the limit. Returns their latest creation time, or 0.
   */
  private forgetOldest(transaction: StoreTransaction, { wallMs, rules }: Applied): number {
    const excess = this.byHash.size - rules.tokenEntriesKept
    if (excess <= 0) return 0
    const oldest = this.list()
      .entries.filter(entry => tokenState(entry, wallMs) !== 'valid')
      .flatMap(({ hash, created }) => (created === undefined ? [] : [{ hash, at: created.at }]))
      .sort((one, other) => one.at - other.at || (one.hash < other.hash ? -1 : 1))
      .slice(0, excess)
    for (const { hash } of oldest) {
      this.byHash.delete(hash)
      transaction.delete(PREFIX + hash)
    }
    return oldest.at(-1)?.at ?? 0
  }
}

function idsOf(keyspaces: TokenEntry['keyspaces'] = []): string {
  return keyspaces.map(({ id }) => id).join()
}

function isOfLimits(action: TokenAction): action is LimitAction {
  return action.op === 'limit' || action.op === 'mergeLimits'
}

/** What replicas below cluster version 7 could not apply of the action; null if they can. */
export function laterFeatureOf(action: TokenAction): string | null {
  if (isOfLimits(action)) return 'limits'
  const all = action.op === 'create' ? [action.entry] : action.entries
  return all.some(hasPermissions) ? 'tokens with permissions' : null
}

export function isFullAdmin({ role, prefix, permissions }: TokenEntry): boolean {
  return role === 'admin' && prefix === undefined && permissions === undefined
}

/**
 * Why revoking the tokens in `going` could lock the operator out; null if it cannot. An admin token
 * may be revoked only if another one lasts at least as long.
 */
function lockoutRefusal(
  going: readonly TokenEntry[],
  all: readonly TokenEntry[],
  wallMs: number,
): string | null {
  const admins = all.filter(entry => isFullAdmin(entry) && tokenState(entry, wallMs) === 'valid')
  const staying = admins.filter(({ hash }) => !going.some(entry => entry.hash === hash))
  const lastExpiry = (some: readonly TokenEntry[]): number =>
    Math.max(...some.map(({ expiresAt }) => expiresAt ?? Number.POSITIVE_INFINITY))
  if (lastExpiry(staying) >= lastExpiry(admins)) return null
  const cause =
    staying.length === 0 ? 'this is the last admin token' : 'all other admin tokens expire earlier'
  return `${cause}: create another first, or use shardctl token revoke --force`
}
