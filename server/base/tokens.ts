// The cluster's list of tokens. An entry never changes except by being revoked, and a revocation is
// final. So copies of any age can be merged in any order, and a stale or rebuilt shardmaster cannot
// bring a revoked token back.

import { assert, isStrict } from './assert.ts'
import { object, oneOf, optional, text, uint } from './schema.ts'

export const ROLES = ['monitor', 'reader', 'writer', 'backup', 'admin'] as const
export type Role = (typeof ROLES)[number]

/** Role → the other roles whose rights it has. */
const INCLUDED: Readonly<Record<Role, readonly Role[]>> = {
  monitor: [],
  reader: ['monitor'],
  writer: ['monitor', 'reader'],
  backup: [],
  admin: ['monitor', 'reader', 'writer', 'backup'],
}

export function includesRole(role: Role, needed: Role): boolean {
  return role === needed || INCLUDED[role].includes(needed)
}

/** Whether the role can be restricted to a key prefix. Only roles that act on single keys can. */
export function takesPrefix(role: Role): boolean {
  return role === 'reader' || role === 'writer'
}

/**
 * Whether the token has a *job role*: `monitor` or `backup`. Releases before cluster version 4
 * cannot decode such a token.
 */
export function hasJobRole({ role }: Pick<TokenRecord, 'role'>): boolean {
  return role === 'monitor' || role === 'backup'
}

/**
 * Returns the entries that a release without job roles can decode. Revocations must still reach
 * that release, so revoked job tokens are kept as readers; a revoked token's role grants nothing.
 */
export function withoutJobRoles(entries: readonly TokenEntry[]): readonly TokenEntry[] {
  return entries.flatMap(entry => {
    if (!hasJobRole(entry)) return entry
    return entry.revoked === undefined ? [] : asReader(entry)
  })
}

export function asReader(entry: TokenEntry): TokenEntry {
  return hasJobRole(entry) ? { ...entry, role: 'reader' } : entry
}

export const TOKEN_NAME = /^[A-Za-z0-9._@-]{1,64}$/
export const TOKEN_HASH = /^[0-9a-f]{64}$/
export const TOKEN_PREFIX_LENGTH_MAX = 1024
/** Entries in one log command. */
export const TOKEN_BATCH_MAX = 100

export type TokenRecord = {
  /** The token's name, which is recorded as the author of the changes made with it. */
  readonly name: string
  readonly role: Role
  /** SHA-256 of the token, hex. */
  readonly hash: string
  /**
   * If set, the token grants access only to keys with this prefix, and to no other part of the API.
   */
  readonly prefix?: string | undefined
}

/** The time (ms since 1970) and author of a creation or revocation. */
export type Signature = { readonly at: number; readonly by: string }

export type TokenEntry = TokenRecord & {
  readonly expiresAt?: number | undefined
  /** Absent for a token from a tokens file, which is listed only once it is revoked. */
  readonly created?: Signature | undefined
  readonly revoked?: Signature | undefined
}

export type TokenList = {
  readonly entries: readonly TokenEntry[]
  /** A token that was created up to this time and has no entry was revoked or has expired. */
  readonly forgottenUpTo: number
}

export const NO_TOKENS: TokenList = { entries: [], forgottenUpTo: 0 }

export type TokenState = 'valid' | 'expired' | 'revoked'

export function tokenState({ revoked, expiresAt }: TokenEntry, nowMs: number): TokenState {
  if (revoked !== undefined) return 'revoked'
  return expiresAt !== undefined && expiresAt <= nowMs ? 'expired' : 'valid'
}

function assertRevocationsKept(before: readonly TokenEntry[], after: readonly TokenEntry[]): void {
  const revoked = new Set(before.filter(entry => entry.revoked).map(({ hash }) => hash))
  for (const entry of after) {
    assert(entry.revoked !== undefined || !revoked.has(entry.hash), 'a revoked token never returns')
  }
}

/** Returns the entries that would change `known`: new tokens and new revocations. */
export function newsFor(known: TokenList, entries: readonly TokenEntry[]): readonly TokenEntry[] {
  const byHash = new Map(known.entries.map(entry => [entry.hash, entry]))
  return entries.filter(({ hash, created, revoked }) => {
    const own = byHash.get(hash)
    if (own !== undefined) return own.revoked === undefined && revoked !== undefined
    return created === undefined ? revoked !== undefined : created.at > known.forgottenUpTo
  })
}

export function mergeTokens(one: TokenList, other: TokenList): TokenList {
  const [newer, older] = one.forgottenUpTo >= other.forgottenUpTo ? [one, other] : [other, one]
  const all = [...newer.entries, ...newsFor(newer, older.entries)]
  const entries = [...new Map(all.map(entry => [entry.hash, entry])).values()]
  if (isStrict) assertRevocationsKept([...one.entries, ...other.entries], entries)
  return { entries, forgottenUpTo: newer.forgottenUpTo }
}

/**
 * Combines the cluster's entries with the tokens from tokens files. Revoking a file's token also
 * revokes its name in all files: a machine that was down at the time may list another hash under
 * that name.
 */
export function withFileTokens(
  entries: readonly TokenEntry[],
  fromFiles: readonly TokenRecord[],
): readonly TokenEntry[] {
  const ofFiles = entries.filter(({ created }) => created === undefined)
  const revokedNames = new Map(ofFiles.map(({ name, revoked }) => [name, revoked]))
  const marked = fromFiles.map(record => ({ ...record, revoked: revokedNames.get(record.name) }))
  return [...new Map([...marked, ...entries].map(entry => [entry.hash, entry])).values()]
}

const signature = optional(object<Signature>({ at: uint, by: text(64) }))

export const tokenEntry = object<TokenEntry>({
  name: text(64, TOKEN_NAME),
  role: oneOf(...ROLES),
  hash: text(64, TOKEN_HASH),
  prefix: optional(text(TOKEN_PREFIX_LENGTH_MAX)),
  expiresAt: optional(uint),
  created: signature,
  revoked: signature,
})
