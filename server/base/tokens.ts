// The cluster's list of tokens. An entry never changes except by being revoked, and a revocation is
// final. So copies of any age can be merged in any order, and a stale or rebuilt shardmaster cannot
// bring a revoked token back.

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

/** Only these roles are about single keys, so only they can be restricted to a prefix. */
export function takesPrefix(role: Role): boolean {
  return role === 'reader' || role === 'writer'
}

/** Releases before cluster version 4 cannot decode a token with one of these roles. */
export function hasJobRole({ role }: Pick<TokenRecord, 'role'>): boolean {
  return role === 'monitor' || role === 'backup'
}

/**
 * The entries that a release without the job roles can decode. A revocation must still reach it, and
 * the role of a revoked token grants nothing, so those are kept under another role.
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
  /** Recorded as the actor of changes. */
  readonly name: string
  readonly role: Role
  /** SHA-256 of the token, hex. */
  readonly hash: string
  /** Set: only keys that begin with it, and nothing but keys. */
  readonly prefix?: string | undefined
}

/** Times are ms since 1970. */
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

/** The entries that tell `known` something new. */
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
  return { entries, forgottenUpTo: newer.forgottenUpTo }
}

/**
 * The cluster's entries and those of tokens files. Revoking a file's token also revokes its name in
 * all files: a machine that was down at the time may list another hash under it.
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
