// The cluster's list of tokens. An entry never changes except by being revoked, and a revocation is
// final. So copies of any age can be merged in any order, and a stale or rebuilt shardmaster cannot
// bring a revoked token back.

import { assert, isStrict } from './assert.ts'
import { KEYSPACE_ID_MAX } from './keyspace-rows.ts'
import { anyList, anyText } from './lenient-schema.ts'
import {
  described,
  integer,
  list,
  type ObjectOf,
  object,
  oneOf,
  optional,
  text,
  uint,
  type ValueOf,
} from './schema.ts'
import { type LimitList, laterLimits, limitList } from './tenant-limits.ts'

export const ROLES = ['monitor', 'reader', 'writer', 'backup', 'admin'] as const
export type Role = (typeof ROLES)[number]
/** A `keyspace` token has none of the rights of ROLES. Only the etcd front accepts it. */
export const TOKEN_ROLES = [...ROLES, 'keyspace'] as const
export type TokenRole = (typeof TOKEN_ROLES)[number]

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
export function takesPrefix(role: TokenRole): boolean {
  return role === 'reader' || role === 'writer'
}

/** Whether the token has a *job role*: `monitor` or `backup`. */
export function hasJobRole({ role }: Pick<TokenEntry, 'role'>): boolean {
  return role === 'monitor' || role === 'backup'
}

/** Release 0.6.0 would ignore the permissions, and so must never see such a token. */
export function hasPermissions({ permissions }: Pick<TokenEntry, 'permissions'>): boolean {
  return permissions !== undefined
}

/** Whether the token is for the native API, and not for a keyspace. */
export function isNative(entry: TokenEntry): entry is TokenEntry & TokenRecord {
  return entry.role !== 'keyspace'
}

export const TOKEN_NAME = /^[A-Za-z0-9._@-]{1,64}$/
export const TOKEN_HASH = /^[0-9a-f]{64}$/
export const TOKEN_PREFIX_LENGTH_MAX = 1024
/** Entries in one log command. */
export const TOKEN_BATCH_MAX = 100
/** A DNS label, since a host name's first label selects among the keyspaces of a token. */
export const KEYSPACE_NAME = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/
export const TOKEN_KEYSPACES_MAX = 16

/** A token's permissions, and the bytes of all their prefixes. Every process keeps every token. */
export const PERMISSIONS_MAX = 32
export const PERMISSION_BYTES_MAX = 1024

/** etcd's types of permission, in the order of their numbers. */
export const ACCESSES = ['read', 'write', 'readwrite'] as const
/** Stands for the empty prefix, which an unset shell variable would give by accident. */
export const ALL_KEYS = '*'
const permission = object({ access: oneOf(...ACCESSES), prefix: text(PERMISSION_BYTES_MAX) })
export type Permission = ValueOf<typeof permission>

/** The ids begin after the catalog's, which no token reaches. */
const namedKeyspace = object({ name: text(63, KEYSPACE_NAME), id: integer(1, KEYSPACE_ID_MAX) })
export type NamedKeyspace = ValueOf<typeof namedKeyspace>

const grantFields = {
  /** The token's name, which is recorded as the author of the changes made with it. */
  name: text(64, TOKEN_NAME),
  role: oneOf(...ROLES),
  /** If set, the token grants access only to keys with this prefix, and to no other part of the API. */
  prefix: optional<string | undefined>(text(TOKEN_PREFIX_LENGTH_MAX)),
}
/** `hash` is the SHA-256 of the token, hex. */
const recordFields = { ...grantFields, hash: text(64, TOKEN_HASH) }
export type TokenRecord = ObjectOf<typeof recordFields>

const time = described(uint, 'ms since 1970')
/** The time and author of a creation or revocation. Generated clients have both as optional. */
const signature = described(object({ at: time, by: text(64) }), { required: [] })
export type Signature = ValueOf<typeof signature>

const lifetimeFields = {
  expiresAt: optional<number | undefined>(time),
  /** Absent for a token from a tokens file, which is listed only once it is revoked. */
  created: optional<Signature | undefined>(signature),
  revoked: optional<Signature | undefined>(signature),
}
/** Only the cluster's tokens can have the role `keyspace`, and those of tokens files cannot. */
const clusterFields = {
  role: oneOf(...TOKEN_ROLES),
  /** What a token with the role `keyspace` reaches. */
  keyspaces: optional<readonly NamedKeyspace[] | undefined>(
    list(namedKeyspace, TOKEN_KEYSPACES_MAX),
  ),
  /** If set, the token reaches only these keys (rights.ts). From cluster version 7 on. */
  permissions: optional<readonly Permission[] | undefined>(list(permission, PERMISSIONS_MAX)),
}
export const tokenEntry = object({ ...recordFields, ...clusterFields, ...lifetimeFields })
export type TokenEntry = ValueOf<typeof tokenEntry>

export const tokenList = object({
  entries: anyList(tokenEntry),
  /** A token that was created up to this time and has no entry was revoked or has expired. */
  forgottenUpTo: uint,
  /** From cluster version 7 on. */
  limits: optional<LimitList | undefined>(limitList),
})
export type TokenList = ValueOf<typeof tokenList>

export const listedToken = object({
  ...grantFields,
  ...clusterFields,
  ...lifetimeFields,
  state: oneOf('valid', 'expired', 'revoked'),
  source: oneOf('cluster', 'file'),
})
export type ListedToken = ValueOf<typeof listedToken>
export type TokenState = ListedToken['state']

/** The unconfirmed processes apply a change of the tokens once they reach a shardmaster. */
export const deliveryFields = {
  confirmed: described(anyList(anyText), 'processes that have saved the change'),
  unconfirmed: described(anyList(anyText), 'processes that have not, after 2 s'),
}
export type Delivery = ObjectOf<typeof deliveryFields>

export const NO_TOKENS: TokenList = { entries: [], forgottenUpTo: 0 }

export function tokenState({ revoked, expiresAt }: TokenEntry, nowMs: number): TokenState {
  if (revoked !== undefined) return 'revoked'
  return expiresAt !== undefined && expiresAt <= nowMs ? 'expired' : 'valid'
}

/** Bridges a rotation, and lets the fronts confirm the last revocation. */
export const FRONTS_STAY_MS = 10_000

/** The time until which served machines run a front, in ms since 1970; 0 without a keyspace token. */
export function frontsNeededUntil(entries: readonly TokenEntry[]): number {
  let until = 0
  for (const { role, revoked, expiresAt = Number.POSITIVE_INFINITY } of entries) {
    if (role !== 'keyspace') continue
    until = Math.max(until, Math.min(expiresAt, revoked?.at ?? expiresAt) + FRONTS_STAY_MS)
  }
  return until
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
  const limits = laterLimits(one.limits, other.limits)
  return { entries, forgottenUpTo: newer.forgottenUpTo, ...(limits && { limits }) }
}

/**
 * Combines the cluster's entries with the tokens from tokens files. Revoking a file's token also
 * revokes its name in all files: a machine that was down at the time may list another hash under
 * that name.
 */
export function withFileTokens(
  entries: readonly TokenEntry[],
  fromFiles: readonly TokenEntry[],
): readonly TokenEntry[] {
  const ofFiles = entries.filter(({ created }) => created === undefined)
  const revokedNames = new Map(ofFiles.map(({ name, revoked }) => [name, revoked]))
  const marked = fromFiles.map(record => ({ ...record, revoked: revokedNames.get(record.name) }))
  return [...new Map([...marked, ...entries].map(entry => [entry.hash, entry])).values()]
}
