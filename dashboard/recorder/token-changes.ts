// Copies the creation and revocation of tokens from the cluster's list to the timeline and the audit
// log, whichever client made them.

import type { TokenEntry } from '../../server/base/tokens.ts'
import type { Audit, AuditEntry } from '../auth/audit.ts'
import type { EventLog } from './event-log.ts'
import { RETENTION_MS } from './journal.ts'

/** A dashboard's own line for a change is dated at most this far from the shardmasters' time. */
const SAME_CHANGE_MS = 30_000

/** The audit log's words for a creation. The prefix is part of a key, and so is left out. */
export function creationText(token: Omit<TokenEntry, 'hash'>): string {
  const { name, role, prefix = token.permissions } = token
  return `create the token ${name} with the role ${role}${prefix ? ' for a prefix' : ''}`
}

export function revocationText(name: string): string {
  return `revoke the token ${name}`
}

/** Resolves to false if the audit log's disk is full. Repeating it adds nothing. */
export function noteTokens(
  tokens: readonly TokenEntry[],
  { log, audit, now }: { readonly log: EventLog; readonly audit: Audit; readonly now: number },
): Promise<boolean> {
  const texts = new Set(tokens.flatMap(token => [creationText(token), revocationText(token.name)]))
  const own = audit.lines
    .values()
    .filter(one => !one.id.startsWith('token/') && texts.has(one.what))
  const missing: AuditEntry[] = []
  for (const token of tokens) {
    const { name, role, created, revoked } = token
    const changes = [
      [created, 'created', creationText(token)],
      [revoked, 'revoked', revocationText(name)],
    ] as const
    for (const [signature, verb, what] of changes) {
      if (signature === undefined) continue
      const { at, by: who } = signature
      const id = `token/${name}/${verb}@${at}`
      const text = `The ${role} token ${name} was ${verb} by ${who}.`
      const href = `/clients?token=${encodeURIComponent(name)}`
      if (at > now - RETENTION_MS && !log.has(id))
        log.put({ id, at, kind: 'token', level: 'note', text, href, gids: [] })
      const isSame = (line: AuditEntry): boolean =>
        line.what === what && line.who === who && Math.abs(line.at - at) < SAME_CHANGE_MS
      if (!own.some(isSame)) missing.push({ id, at, who, what, result: 'done' })
    }
  }
  return audit.merge(missing)
}
