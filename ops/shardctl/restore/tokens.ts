// Applies and prints the tokens that `shardctl restore` restores along with a whole cluster.

import { mergeTokens, type TokenEntry } from '../../../server/base/tokens.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { plural } from '../../cluster-state/format.ts'
import type { Snapshot } from '../../procedures/backup/snapshot.ts'
import type { HttpTarget } from '../../procedures/restore/http-target.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import { batchesOf, planTokens, type TokenPlan } from '../../procedures/restore/tokens.ts'
import type { Session } from '../session.ts'

/**
 * Plans which tokens to restore, and changes nothing. Calls `warn` if the restore will invalidate
 * this command's own token.
 */
export async function tokenPlanOf(
  snapshot: Snapshot,
  session: Session,
  nowMs: number,
  warn: (text: string) => void,
): Promise<TokenPlan> {
  const tokens = mergeTokens(snapshot.tokens, await snapshot.laterTokens())
  const plan = planTokens(tokens, session.token, nowMs)
  if (plan.own !== null) {
    const state = plan.own.revoked === undefined ? 'has expired' : 'is revoked'
    const advice = 'to keep an admin, first create another or add one to the tokens files'
    warn(
      `the token of this command ${state} in the backup, and stops working when the restore ends: ${advice}`,
    )
  }
  return plan
}

export async function importTokens(
  target: HttpTarget,
  entries: readonly TokenEntry[],
  limits?: TokenPlan['limits'],
): Promise<void> {
  try {
    if (limits?.entries.length) await target.importTokens([], limits)
    for (const batch of batchesOf(entries)) await target.importTokens(batch)
  } catch (error) {
    if (!(error instanceof ShardglassError && error.status === 409)) throw error
    throw new RestoreError(
      'conflict',
      `the tokens cannot be restored (${error.detail}); --no-tokens leaves them out`,
    )
  }
}

export function tokensJson({ created, revoked }: TokenPlan): object {
  return { tokens: created, revocations: revoked }
}

export function tokensText({ created, revoked }: TokenPlan): string {
  if (created + revoked === 0) return ''
  return `, with ${plural(created, 'token')} and ${plural(revoked, 'revocation')}`
}
