// Brings a backup's tokens and revocations into the restored cluster. They merge with what is
// there: a revocation wins, so the step is safe to repeat.

import { createHash } from 'node:crypto'
import { TOKEN_BATCH_MAX, type TokenEntry, type TokenList } from '../../../server/base/tokens.ts'

export type TokenPlan = {
  /**
   * All entries but `own`. The revocations are applied first, so that no revoked token can read the
   * data, and the rest once that is loaded, so that an abandoned restore lets nobody in.
   */
  readonly others: readonly TokenEntry[]
  /**
   * The revocation or expiry of the token that runs the restore. It is applied last, or the restore
   * could not finish.
   */
  readonly own: TokenEntry | null
  readonly limits?: TokenList['limits']
  readonly created: number
  readonly revoked: number
}

export const NO_TOKEN_PLAN: TokenPlan = { others: [], own: null, created: 0, revoked: 0 }

const RESTORED_SUFFIX = '@restored'
const NAME_LENGTH_MAX = 64

export function planTokens(
  { entries, limits }: TokenList,
  ownToken: string,
  nowMs: number,
): TokenPlan {
  const ownHash = createHash('sha256').update(ownToken).digest('hex')
  const all = entries.map(byHashOnly)
  const endsToken = ({ revoked, expiresAt = Number.POSITIVE_INFINITY }: TokenEntry): boolean =>
    revoked !== undefined || expiresAt <= nowMs
  const own = all.find(entry => entry.hash === ownHash && endsToken(entry)) ?? null
  const revoked = all.filter(entry => entry.revoked !== undefined).length
  const others = all.filter(entry => entry !== own)
  return { others, own, created: all.length - revoked, revoked, ...(limits && { limits }) }
}

/**
 * Renames the revocation of a token that came from a tokens file, so that it blocks only that
 * token's hash. It would otherwise also block the name (server/base/tokens.ts), which the new
 * cluster's files use for new tokens.
 */
function byHashOnly(entry: TokenEntry): TokenEntry {
  const { name, created } = entry
  if (created !== undefined || name.endsWith(RESTORED_SUFFIX)) return entry
  return {
    ...entry,
    name: name.slice(0, NAME_LENGTH_MAX - RESTORED_SUFFIX.length) + RESTORED_SUFFIX,
  }
}

/** Splits the entries into batches that fit in one request. */
export function* batchesOf(entries: readonly TokenEntry[]): Generator<readonly TokenEntry[]> {
  for (let at = 0; at < entries.length; at += TOKEN_BATCH_MAX) {
    yield entries.slice(at, at + TOKEN_BATCH_MAX)
  }
}
