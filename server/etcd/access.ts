// Decides which keyspace a caller reaches. A token is presented as a password or as a self-signed
// certificate, and reaches its first keyspace, or the one that the host name's first label names.

import type { Socket } from 'node:net'
import { DEFAULT_KEYSPACE } from '../base/keyspace-rows.ts'
import type { Rights } from '../base/rights.ts'
import { hashToken } from '../http/gate/auth.ts'
import type { Meters } from '../http/gate/meters.ts'
import { ERRORS, ownError } from './errors.ts'
import { labelOf } from './host-names.ts'

export type KeyspaceName = { readonly name: string; readonly id: number }
export type KeyspaceToken = {
  readonly name: string
  readonly keyspaces: readonly KeyspaceName[]
  /** The token's rights in each of its keyspaces. Without them it is not restricted. */
  readonly rights?: Rights | null
}

export type Tokens = {
  /** The valid token with this SHA-256, in hex. */
  byHash(hash: string): KeyspaceToken | undefined
  /** The keyspaces of the valid tokens, for checks of health. */
  keyspaceIds?(): readonly number[]
  /** Whether the host name asks for another keyspace than this one: see `HostNames`. */
  isMisdirected?(host: string, keyspace: string): boolean
  /** The limits that an operator has set. */
  readonly meters?: Meters
  /** Calls the listener after each change, until the returned function is called. */
  onChange(listener: () => void): () => void
}

/** What a connection has shown of its client. */
export type Connection = {
  readonly socket: Pick<Socket, 'once' | 'destroy'>
  readonly address: string
  /** The SHA-256 of the client's certificate, in hex. */
  readonly certificate: string | null
  readonly serverName: string | null
  readonly isSecure: boolean
  readonly localPort: number
  /** Its calls and streams in progress. */
  open: number
  /** What its calls and streams have written, and the socket has yet to take (outbox.ts). */
  unsentBytes: number
  /** The grant of the connection's last valid credentials. Behind a proxy, that is one of several clients. */
  owner: Grant | null
  /** It has shown the credentials of several tokens, as a proxy's does. */
  isShared: boolean
  /** The last password that it sent, with its hash. */
  hashed: { readonly password: string; readonly hash: string } | null
}

export type Caller = {
  readonly connection: Connection
  /** What `Authenticate` returned, which is the password itself. */
  readonly password: string | null
  /** The host and port that the client has asked for. */
  readonly authority: string
  /** The password of an `Authenticate`. */
  offered?: string
  /** What its credentials were last found to reach. */
  grant?: Grant
}

/** The token's name and hash are null on a front without credentials. */
export type Grant = {
  readonly tokenName: string | null
  readonly hash: string | null
  readonly keyspace: KeyspaceName
  /** Null for a token that is not restricted, like etcd's `root`. */
  readonly rights: Rights | null
}

const OPEN: Grant = { tokenName: null, hash: null, keyspace: DEFAULT_KEYSPACE, rights: null }
const UNKNOWN_CERTIFICATE = ownError(
  'permissionDenied',
  'the client certificate is unknown, expired or revoked: see shardctl keyspace credentials',
)
const OTHER_KEYSPACE = ownError(
  'permissionDenied',
  "the host name's first label names a keyspace that these credentials do not reach",
)
const REFUSALS = new Set<unknown>([
  OTHER_KEYSPACE,
  UNKNOWN_CERTIFICATE,
  ERRORS.invalidToken,
  ERRORS.authFailed,
  ERRORS.userEmpty,
])

/** Returns null for a caller without credentials. Throws an EtcdError for invalid ones. */
export function grantOf(tokens: Tokens | 'open', caller: Caller): Grant | null {
  if (tokens === 'open') return OPEN
  const { connection, password } = caller
  if (password !== null && connection.hashed?.password !== password)
    connection.hashed = { password, hash: hashToken(password) }
  const hash = password === null ? connection.certificate : connection.hashed?.hash
  if (!hash) return null
  const token = tokens.byHash(hash)
  const first = token?.keyspaces[0]
  if (token === undefined || first === undefined)
    throw password === null ? UNKNOWN_CERTIFICATE : ERRORS.invalidToken
  const host = hostOf(caller)
  const label = labelOf(host)
  const keyspace = token.keyspaces.find(({ name }) => name === label) ?? first
  if (tokens.isMisdirected?.(host, keyspace.name)) throw OTHER_KEYSPACE
  connection.isShared ||= connection.owner !== null && connection.owner.hash !== hash
  connection.owner = { tokenName: token.name, hash, keyspace, rights: token.rights ?? null }
  return connection.owner
}

/**
 * Checks a user's password, and returns it as the token of later calls. So every front accepts that
 * token, and it ends exactly when the password does.
 */
export function authenticate(tokens: Tokens | 'open', name: string, password: string): string {
  if (tokens === 'open') throw ERRORS.authNotEnabled
  if (tokens.byHash(hashToken(password))?.name !== name) throw ERRORS.authFailed
  return password
}

export function isRefusal(error: unknown): boolean {
  return REFUSALS.has(error)
}

/** The hash by which tokens know the caller's credentials; '' if it has none. */
export function hashOf({ connection, password, offered }: Caller): string {
  const secret = offered ?? password
  return secret === null ? (connection.certificate ?? '') : hashToken(secret)
}

/** The name by which the client knows this front, without a port. */
export function hostOf({ connection, authority }: Caller): string {
  return (connection.serverName ?? authority.replace(/:\d*$/, '')).toLowerCase()
}
