// The shardmasters' sessions, stored under `s` + client. Expiry uses the wall time in the log, so
// all replicas agree, and scans a bounded number of sessions per command.

import { SESSION_FORGET_MS, SESSION_IDLE_MS } from '../base/limits.ts'
import { prefixRange, type StoreReader, type StoreTransaction } from '../base/store.ts'
import { decodeSession, encodeSession, retired, type Session } from '../replica/session.ts'
import type { ExpireCommand } from './command.ts'

type Bounds = Pick<ExpireCommand, 'after' | 'limit' | 'idleMs' | 'forgetMs'>

const PREFIX = 's'

export function readSession(store: StoreReader, client: string): Session | null {
  const bytes = store.get(PREFIX + client)
  return bytes === undefined ? null : decodeSession(bytes)
}

export function writeSession(
  transaction: StoreTransaction,
  client: string,
  session: Session,
): void {
  transaction.put(PREFIX + client, encodeSession(session))
}

export function countSessions(store: StoreReader): number {
  let count = 0
  for (const _ of store.range(prefixRange(PREFIX))) count += 1
  return count
}

/**
 * Runs one step of the expiry scan. An idle session first loses its stored replies (`retire`), and
 * is later deleted (`forget`). Returns how many sessions were deleted.
 */
export function expireSessions(
  transaction: StoreTransaction,
  bounds: Bounds,
  wallMs: number,
): number {
  const { seen } = readStep(transaction, bounds)
  let forgotten = 0
  for (const [client, session] of seen) {
    const action = actionFor(session, bounds, wallMs)
    if (action === 'retire') writeSession(transaction, client, retired(session))
    if (action !== 'forget') continue
    transaction.delete(PREFIX + client)
    forgotten += 1
  }
  return forgotten
}

/**
 * Whether a step of the expiry scan would change anything, and where the next step begins. The
 * leader uses this to avoid logging useless steps.
 */
export function previewExpiry(
  store: StoreReader,
  at: { readonly after: string; readonly limit: number; readonly wallMs: number },
): { readonly next: string; readonly isNeeded: boolean } {
  const bounds = { ...at, idleMs: SESSION_IDLE_MS, forgetMs: SESSION_FORGET_MS }
  const { seen, next } = readStep(store, bounds)
  return {
    next,
    isNeeded: seen.some(([, session]) => actionFor(session, bounds, at.wallMs) !== 'keep'),
  }
}

function actionFor(session: Session, bounds: Bounds, wallMs: number): 'keep' | 'retire' | 'forget' {
  const idleMs = wallMs - session.activeAt
  if (idleMs > bounds.forgetMs) return 'forget'
  return idleMs > bounds.idleMs && session.kept.length > 0 ? 'retire' : 'keep'
}

/**
 * Reads the sessions of one step into an array, because the store must not be modified while a
 * range is iterated. `next` is the client to continue after, or '' at the end.
 */
function readStep(
  store: StoreReader,
  { after, limit }: Pick<Bounds, 'after' | 'limit'>,
): { readonly seen: readonly (readonly [string, Session])[]; readonly next: string } {
  const all = prefixRange(PREFIX)
  const from = after === '' ? all.from : `${PREFIX}${after}\0`
  const seen: (readonly [string, Session])[] = []
  for (const [key, value] of store.range({ from, to: all.to })) {
    if (seen.length === limit) return { seen, next: seen.at(-1)?.[0] ?? '' }
    seen.push([key.slice(PREFIX.length), decodeSession(value)])
  }
  return { seen, next: '' }
}
