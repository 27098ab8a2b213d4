// Words the refusal of a front that reaches no leader. Clients repeat such a call at another front,
// so no call gets it of which a write may have run.

import type { CallContext } from '../client/keyspaces/keyspace-client.ts'
import { ERRORS, type EtcdError } from './errors.ts'

/** The part of a new call's context that makes it fail over. */
export function failoverOf(
  needsLeader: boolean,
): Required<Pick<CallContext, 'withoutLeader' | 'writes'>> {
  const withoutLeader = needsLeader ? 'failAtOnce' : 'failSoon'
  return { withoutLeader, writes: { begun: 0, refused: 0 } }
}

/** The error of a whole call, of which one step has failed with `error`. */
export function finalError(error: EtcdError, { withoutLeader, writes }: CallContext): EtcdError {
  if (error !== ERRORS.noLeader || !writes?.begun) return error
  if (writes.begun > writes.refused) return ERRORS.timeout
  return withoutLeader === 'failAtOnce' ? error : ERRORS.unsent
}
