// The tokens that this process accepts: those of its tokens file, and its copy of the cluster's,
// which it keeps on disk so that it can restart while the shardmasters are down. A change applies
// at once, and is saved in the background: a stalled disk delays only its confirmation.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { Rights } from '../../base/rights.ts'
import {
  hasPermissions,
  isNative,
  mergeTokens,
  type NamedKeyspace,
  NO_TOKENS,
  type TokenEntry,
  type TokenList,
  type TokenRecord,
  tokenState,
  withFileTokens,
} from '../../base/tokens.ts'
import type { FollowedPeerTokens } from '../../credentials/peer-tokens.ts'
import { TOKEN_LIST } from '../../credentials/token-sync.ts'
import { followTokens, readTokens } from '../../credentials/tokens-file.ts'
import { every } from '../../process/aligned-timer.ts'
import { describe, type Lifecycle, Refusal } from '../../process/lifecycle.ts'
import { replaceInBackground } from '../../storage/atomic-file.ts'
import { type Auth, bearerToken, type Caller, createAuth, hashToken } from '../gate/auth.ts'

export const COPY_FILE = 'cluster-tokens.json'
/** Format 2 has tokens with permissions, and release 0.6.0 refuses it. */
const COPY = z.object({ format: z.literal([1, 2]), cluster: z.string(), tokens: TOKEN_LIST })
/** Expiry is checked at this interval, not by one timer, because the wall clock may be set. */
const EXPIRY_CHECK_MS = 1_000

type KeyspaceToken = {
  readonly name: string
  readonly keyspaces: readonly NamedKeyspace[]
  readonly rights: Rights | null
}

export class AcceptedTokens {
  readonly auth: Auth
  fromFile: readonly TokenRecord[]
  fromCluster: TokenList = NO_TOKENS
  /** The tokens of both sources, including the expired and revoked ones. */
  byHash: ReadonlyMap<string, TokenEntry> = new Map()
  /** The cluster that the copy came from; null without a copy. */
  cluster: string | null = null
  onFileChange: (() => void) | null = null
  /** Folder → the tokens in its copy. */
  private readonly copies = new Map<string, TokenList>()
  private readonly keyspaceTokens = new WeakMap<TokenEntry, KeyspaceToken>()
  private saving: Promise<void> | null = null
  private isFailureLogged = false
  private stopExpiryChecks: (() => void) | null = null
  private readonly log: Lifecycle['log']
  private readonly fileWatch: { stop(): void } | null

  /** Throws if the tokens file cannot be used. The front has none. */
  constructor(
    tokensFile: string | null,
    peerTokens: (() => readonly string[]) & Partial<Pick<FollowedPeerTokens, 'onRemoval'>>,
    lifecycle: Pick<Lifecycle, 'log' | 'onReload'>,
  ) {
    this.log = lifecycle.log
    this.fromFile = tokensFile === null ? [] : readTokens(tokensFile)
    this.auth = createAuth({ tokens: this.fromFile, peerTokens })
    this.apply()
    // Channels and streams check their token again whenever the accepted ones are replaced.
    peerTokens.onRemoval?.(() => this.apply())
    const replaceTokens = (records: readonly TokenRecord[]): void => {
      this.fromFile = records
      this.apply()
      this.onFileChange?.()
    }
    this.fileWatch =
      tokensFile === null ? null : followTokens(tokensFile, { replaceTokens }, lifecycle)
  }

  /** False while the latest tokens are not on disk in every folder. */
  get isSaved(): boolean {
    return [...this.copies.values()].every(copy => copy === this.fromCluster)
  }

  /**
   * Adds the copy in this folder at once, and saves there too from now on. Call it before listening.
   * Resolves after a first attempt to save.
   */
  keepIn(folder: string): Promise<void> {
    const path = join(folder, COPY_FILE)
    const copy = existsSync(path) ? readCopy(path) : null
    if (copy !== null) this.adopt(copy.cluster, copy.tokens)
    const stored = copy?.tokens ?? NO_TOKENS
    this.copies.set(folder, isSame(stored, this.fromCluster) ? this.fromCluster : stored)
    return this.save()
  }

  /** Begins no further write in the folder. */
  leave(folder: string): void {
    this.copies.delete(folder)
  }

  /** Resolves once no write is in flight. */
  async finishWrites(): Promise<void> {
    await this.saving
  }

  /** Merges a shardmaster's tokens into the copy and saves it. Also retries a failed save. */
  merge(cluster: string, tokens: TokenList | null): Promise<void> {
    if (tokens !== null) this.adopt(cluster, tokens)
    return this.save()
  }

  /** The token whose secret the caller presents, whether it is still valid or not. */
  entryOf({ authorization }: Pick<Caller, 'authorization'>): TokenEntry | undefined {
    const secret = bearerToken(authorization)
    return secret === null ? undefined : this.byHash.get(hashToken(secret))
  }

  /** The valid token with this hash, if it has the role `keyspace`. */
  keyspaceToken(hash: string): KeyspaceToken | undefined {
    const entry = this.byHash.get(hash)
    if (entry === undefined || isNative(entry)) return undefined
    if (tokenState(entry, Date.now()) !== 'valid') return undefined
    return this.keyspaceTokens.getOrInsertComputed(entry, ({ name, keyspaces = [] }) => ({
      name,
      keyspaces,
      rights: Rights.of(entry),
    }))
  }

  stop(): void {
    this.copies.clear()
    this.fileWatch?.stop()
    this.stopExpiryChecks?.()
  }

  private adopt(cluster: string, tokens: TokenList): void {
    const merged = mergeTokens(this.fromCluster, tokens)
    if (isSame(merged, this.fromCluster)) return
    this.cluster = cluster
    this.fromCluster = merged
    this.apply()
  }

  private apply(): void {
    const now = Date.now()
    const all = withFileTokens(this.fromCluster.entries, this.fromFile)
    this.byHash = new Map(all.map(entry => [entry.hash, entry]))
    const valid = all.filter(entry => tokenState(entry, now) === 'valid')
    const reasons = new Map<string, string>()
    for (const entry of all) {
      const state = tokenState(entry, now)
      if (state !== 'valid') reasons.set(entry.hash, `the token ${entry.name} is ${state}`)
      else if (!isNative(entry))
        reasons.set(entry.hash, `the token ${entry.name} is for etcd clients, at the front's port`)
    }
    this.auth.meters.replace(this.fromCluster.limits)
    this.auth.replaceTokens(valid.filter(isNative), reasons)
    this.stopExpiryChecks?.()
    const next = Math.min(...valid.flatMap(({ expiresAt }) => expiresAt ?? []))
    if (!Number.isFinite(next)) return
    const check = (): void => (Date.now() >= next ? this.apply() : undefined)
    this.stopExpiryChecks = every(EXPIRY_CHECK_MS, check)
  }

  private save(): Promise<void> {
    if (!this.isSaved) this.saving ??= this.saveAll()
    return this.finishWrites()
  }

  /** Tries each folder once with the latest tokens, also with those that arrive meanwhile. */
  private async saveAll(): Promise<void> {
    const tried = new Map<string, TokenList>()
    for (;;) {
      const tokens = this.fromCluster
      const due = [...this.copies.keys()].filter(
        folder => this.copies.get(folder) !== tokens && tried.get(folder) !== tokens,
      )
      if (due.length === 0) break
      for (const folder of due) tried.set(folder, tokens)
      await Promise.all(due.map(folder => this.saveIn(folder, tokens)))
    }
    this.saving = null
    if (this.isSaved) this.isFailureLogged = false
  }

  private async saveIn(folder: string, tokens: TokenList): Promise<void> {
    const format = tokens.entries.some(hasPermissions) ? 2 : 1
    const text = `${JSON.stringify({ format, cluster: this.cluster, tokens })}\n`
    const check = (): void => {
      if (!this.copies.has(folder)) throw new Error(`this process has left ${folder}`)
    }
    try {
      await replaceInBackground({ [join(folder, COPY_FILE)]: text }, { reserveIn: folder, check })
      check()
      this.copies.set(folder, tokens)
    } catch (error) {
      if (this.isFailureLogged || !this.copies.has(folder)) return
      this.isFailureLogged = true
      const text = "failed to save the cluster's tokens: changes apply only until a restart"
      this.log('error', text, { event: 'tokensUnsaved', error: describe(error) })
    }
  }
}

function isSame(one: TokenList, other: TokenList): boolean {
  return JSON.stringify(one) === JSON.stringify(other)
}

/**
 * Reads the saved copy. A damaged one stops the start, because running without it would accept
 * revoked tokens.
 */
function readCopy(path: string): z.infer<typeof COPY> {
  const text = readFileSync(path, 'utf8')
  try {
    return COPY.parse(JSON.parse(text))
  } catch {
    throw new Refusal(
      `${path} is damaged or from a newer release: delete it to fetch it from the shardmasters again`,
    )
  }
}
