// The token with which the dashboard calls the cluster for a person who has signed in. It states a
// name, a role and an expiry, signed with the peer token. So every process checks it by itself,
// also while the shardmasters are down, and the cluster's list of tokens does not grow. It never
// reaches the browser. Whoever could forge one holds the peer token, and so controls the cluster.

import { createHmac, hash, timingSafeEqual } from 'node:crypto'
import type { Role } from '../base/tokens.ts'

/** The roles that a person can have, from the strongest. Each includes those after it. */
export const PERSON_ROLES = ['admin', 'writer', 'reader', 'monitor'] as const satisfies Role[]

export type Person = {
  /** A result of `personName`. */
  readonly name: string
  readonly role: (typeof PERSON_ROLES)[number]
  /** In ms since 1970. */
  readonly expiresAt: number
}

/** No token's name has a colon. */
const NAME_PREFIX = 'oidc:'
/** As for a token's name, since both go into the same frames, headers and log commands. */
const NAME_LENGTH_MAX = 64
const NAME_HASH_LENGTH = 16
const TOKEN = /^(person\.([a-z]+)\.(\d+)\.([\w-]+))\.([\w-]{43})$/

/**
 * The name under which the cluster records a person. Other characters than those of plain e-mail
 * addresses are percent-encoded, so no name can break a header or look like another. A name that is
 * too long ends in `~` and its hash.
 */
export function personName(claimed: string): string {
  const encoded = claimed.replace(/[^\w.@+-]+/g, text =>
    Buffer.from(text).toString('hex').toUpperCase().replace(/../g, '%$&'),
  )
  const name = NAME_PREFIX + encoded
  if (name.length <= NAME_LENGTH_MAX) return name
  const start = name.slice(0, NAME_LENGTH_MAX - NAME_HASH_LENGTH - 1).replace(/%.?$/, '')
  return `${start}~${hash('sha256', claimed).slice(0, NAME_HASH_LENGTH)}`
}

export function personToken({ name, role, expiresAt }: Person, peerToken: string): string {
  const statement = `person.${role}.${expiresAt}.${Buffer.from(name).toString('base64url')}`
  return `${statement}.${signatureOf(statement, peerToken)}`
}

/** Null unless one of the peer tokens has signed the token. The caller checks the expiry. */
export function personIn(token: string, peerTokens: readonly string[]): Person | null {
  const [, statement, stated, expiresAt, name = '', signature = ''] = TOKEN.exec(token) ?? []
  const role = PERSON_ROLES.find(one => one === stated)
  if (statement === undefined || role === undefined) return null
  const isSignedBy = (peerToken: string): boolean =>
    timingSafeEqual(Buffer.from(signature), Buffer.from(signatureOf(statement, peerToken)))
  if (!peerTokens.some(isSignedBy)) return null
  return { name: Buffer.from(name, 'base64url').toString(), role, expiresAt: Number(expiresAt) }
}

function signatureOf(statement: string, peerToken: string): string {
  return createHmac('sha256', peerToken).update(`shardglass: ${statement}`).digest('base64url')
}
