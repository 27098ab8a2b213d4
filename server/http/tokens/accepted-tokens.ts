// The tokens that this process accepts: those of its tokens file, and its copy of the cluster's,
// which it keeps on disk so that it can restart while the shardmasters are down.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import {
  mergeTokens,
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
import { describe, type Lifecycle, Refusal } from '../../process/lifecycle.ts'
import { writeFileAtomically } from '../../storage/atomic-file.ts'
import { type Auth, bearerToken, type Caller, createAuth, hashToken } from '../gate/auth.ts'

export const COPY_FILE = 'cluster-tokens.json'
const COPY = z.object({ format: z.literal(1), cluster: z.string(), tokens: TOKEN_LIST })
/** Expiry is checked at this interval, not by one timer, because the wall clock may be set. */
const EXPIRY_CHECK_MS = 1_000

export class AcceptedTokens {
  readonly auth: Auth
  fromFile: readonly TokenRecord[]
  fromCluster: TokenList = NO_TOKENS
  /** The tokens of both sources, including the expired and revoked ones. */
  byHash: ReadonlyMap<string, TokenEntry> = new Map()
  /** The cluster that the copy came from; null without a copy. */
  cluster: string | null = null
  /** False while the latest copy could not be written to disk. */
  isSaved = true
  onFileChange: (() => void) | null = null
  private folder: string | null = null
  private expiryTimer: NodeJS.Timeout | undefined
  private readonly log: Lifecycle['log']
  private readonly fileWatch: { stop(): void }

  /** Throws if the tokens file cannot be used. */
  constructor(
    tokensFile: string,
    peerTokens: (() => readonly string[]) & Partial<Pick<FollowedPeerTokens, 'onRemoval'>>,
    lifecycle: Pick<Lifecycle, 'log' | 'onReload'>,
  ) {
    this.log = lifecycle.log
    this.fromFile = readTokens(tokensFile)
    this.auth = createAuth({ tokens: this.fromFile, peerTokens })
    this.apply()
    // Channels and streams check their token again whenever the accepted ones are replaced.
    peerTokens.onRemoval?.(() => this.apply())
    const replaceTokens = (records: readonly TokenRecord[]): void => {
      this.fromFile = records
      this.apply()
      this.onFileChange?.()
    }
    this.fileWatch = followTokens(tokensFile, { replaceTokens }, lifecycle)
  }

  /** Loads the copy in this folder, and saves there from now on. Call it before listening. */
  keepIn(folder: string): void {
    this.folder = folder
    const path = join(folder, COPY_FILE)
    if (!existsSync(path)) return
    const { cluster, tokens } = readCopy(path)
    this.cluster = cluster
    this.fromCluster = tokens
    this.apply()
  }

  /** Merges a shardmaster's tokens into the copy and saves it. Also retries a failed save. */
  merge(cluster: string, tokens: TokenList | null): void {
    const merged = tokens === null ? null : mergeTokens(this.fromCluster, tokens)
    if (merged !== null && JSON.stringify(merged) !== JSON.stringify(this.fromCluster)) {
      this.cluster = cluster
      this.fromCluster = merged
      this.apply()
    } else if (this.isSaved) return
    this.save()
  }

  /** The token whose secret the caller presents, whether it is still valid or not. */
  entryOf({ authorization }: Pick<Caller, 'authorization'>): TokenEntry | undefined {
    const secret = bearerToken(authorization)
    return secret === null ? undefined : this.byHash.get(hashToken(secret))
  }

  stop(): void {
    this.fileWatch.stop()
    clearInterval(this.expiryTimer)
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
    }
    this.auth.replaceTokens(valid, reasons)
    clearInterval(this.expiryTimer)
    const next = Math.min(...valid.flatMap(({ expiresAt }) => expiresAt ?? []))
    if (!Number.isFinite(next)) return
    const check = (): void => (Date.now() >= next ? this.apply() : undefined)
    this.expiryTimer = setInterval(check, EXPIRY_CHECK_MS).unref()
  }

  private save(): void {
    if (this.folder === null) return
    const copy = { format: 1, cluster: this.cluster, tokens: this.fromCluster }
    try {
      writeFileAtomically(this.folder, COPY_FILE, `${JSON.stringify(copy)}\n`)
      this.isSaved = true
    } catch (error) {
      const text = "failed to save the cluster's tokens: changes apply only until a restart"
      if (this.isSaved) this.log('error', text, { event: 'tokensUnsaved', error: describe(error) })
      this.isSaved = false
    }
  }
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
