// Copies the creation and revocation of tokens from the cluster's list to the timeline, whichever
// client made them.

import type { TokenEntry } from '../../server/base/tokens.ts'
import type { EventLog } from './event-log.ts'
import { RETENTION_MS } from './journal.ts'

/** The audit log's words for a creation. The prefix is part of a key, and so is left out. */
export function creationText(token: Omit<TokenEntry, 'hash'>): string {
  const { name, role, prefix = token.permissions } = token
  return `create the token ${name} with the role ${role}${prefix ? ' for a prefix' : ''}`
}

export function revocationText(name: string): string {
  return `revoke the token ${name}`
}

/** Repeating it adds nothing. */
export function noteTokens(tokens: readonly TokenEntry[], log: EventLog, now: number): void {
  for (const token of tokens) {
    const { name, role } = token
    for (const verb of ['created', 'revoked'] as const) {
      const signature = token[verb]
      if (signature === undefined) continue
      const { at, by } = signature
      const id = `token/${name}/${verb}@${at}`
      const text = `The ${role} token ${name} was ${verb} by ${by}.`
      const href = `/clients?token=${encodeURIComponent(name)}`
      if (at > now - RETENTION_MS && !log.has(id))
        log.put({ id, at, kind: 'token', level: 'note', text, href, gids: [] })
    }
  }
}
