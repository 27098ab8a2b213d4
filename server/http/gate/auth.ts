// Authentication and authorization. Bearer tokens have at least 128 random bits and are looked up
// by their SHA-256, so the lookup time reveals nothing about a token. Replicas have a separate peer
// token. Client tokens do not open the peer endpoint, and the peer token opens only the routes
// marked `isForPeers`.

import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { type Access, Rights } from '../../base/rights.ts'
import { includesRole, type Role, type TokenRecord } from '../../base/tokens.ts'
import { type Person, personIn } from '../../credentials/person-token.ts'
import { AUTH_FAILURE_ADDRESSES_MAX, AUTH_FAILURES_PER_MINUTE } from './bounds.ts'
import { Meters } from './meters.ts'
import { type Problem, problem } from './problem.ts'

export type { Role, TokenRecord }

/** What an accepted token allows. */
export type Grant = {
  readonly name: string
  readonly role: Role
  /** Null allows all keys. Otherwise only the routes for keys are open. */
  readonly rights: Rights | null
  /** Set if the dashboard has signed the token for a person (person-token.ts). */
  readonly isPerson?: true
}

export interface Auth {
  /** The limits that an operator has set. */
  readonly meters: Meters
  /** The token that the connection has last shown, since the tokens last changed. */
  ownerOf(connection: object): string | undefined
  authenticate(caller: Caller): Grant | Problem
  /** Returns null if the caller has the peer token. Failures count towards the rate limit. */
  peerProblem(caller: Caller): Problem | null
  /** Like `peerProblem`, for routes that clients also use: failures are not counted. */
  isPeer(caller: Caller): boolean
  /**
   * Replaces the accepted tokens, also for open connections. `ended` maps the hash of each revoked
   * or expired token to the reason that its client is given.
   */
  replaceTokens(tokens: readonly TokenRecord[], ended?: ReadonlyMap<string, string>): void
  /** Calls the listener after each replacement, until the returned function is called. */
  onChange(listener: () => void): () => void
  /** The value of `FORWARDED_FOR` for a client at this address. */
  signAddress(address: string): string
  /** The address in such a value; null unless a holder of the peer token has signed it. */
  signedAddress(value: string): string | null
}

/** Gives the client's address in a request that another process of the cluster has forwarded. */
export const FORWARDED_FOR = 'shardglass-forwarded-for'

export type Caller = {
  readonly authorization: string | undefined
  readonly remoteAddress: string
  /** Identifies the connection, to cache its token check. Null disables the cache. */
  readonly connection: object | null
}

export type AuthOptions = {
  readonly tokens: readonly TokenRecord[]
  /** The accepted peer tokens; empty in a process without peers. */
  readonly peerTokens: () => readonly string[]
  readonly nowMs?: () => number
}

/** Generates a token of 256 random bits, in characters that need no escaping anywhere. */
export function newToken(): string {
  return randomBytes(32).toString('base64url')
}

export function hashToken(token: string): string {
  return createHash('sha256').update(token).digest('hex')
}

/** The grant of a request that presents the peer token on a route marked `isForPeers`. */
export const PEER_GRANT: Grant = { name: 'peer', role: 'reader', rights: null }

/** The grant of the token that `dashboardToken` derives. */
export const DASHBOARD_GRANT: Grant = { name: 'dashboard', role: 'reader', rights: null }

/**
 * Derives from the peer token the reader token with which the dashboard polls nodes. Every node can
 * derive it, so it needs no setup and works while the shardmasters are down. It does not reveal the
 * peer token, and changes whenever that does.
 */
export function dashboardToken(peerToken: string): string {
  return createHmac('sha256', peerToken).update('shardglass: dashboard reader').digest('base64url')
}

/** The grant of the token that `backupToken` derives. */
export const BACKUP_GRANT: Grant = { name: 'backup', role: 'backup', rights: null }

/** Like `dashboardToken`, for the backup that the cluster runs by itself. */
export function backupToken(peerToken: string): string {
  return createHmac('sha256', peerToken).update('shardglass: scheduled backup').digest('base64url')
}

export function personGrant({ name, role, expiresAt }: Person, nowMs: number): Grant | Problem {
  if (expiresAt <= nowMs) return unauthorized(`the login of ${name} has expired`)
  return { name, role, rights: null, isPerson: true }
}

export function createAuth(options: AuthOptions): Auth {
  const limiter = new FailureLimiter(options.nowMs ?? (() => performance.now()))
  const listeners = new Set<() => void>()
  let known = grantsByHash(options.tokens)
  let ended: ReadonlyMap<string, string> | undefined
  let verified = new WeakMap<object, { authorization: string; grant: Grant }>()
  const authenticate = (caller: Caller): Grant | Problem => {
    const { authorization, connection } = caller
    const before = connection === null ? undefined : verified.get(connection)
    if (before !== undefined && before.authorization === authorization) return before.grant
    const token = bearerToken(authorization)
    const hash = token === null ? '' : hashToken(token)
    const grant = known.get(hash)
    if (grant === undefined) {
      // These two grants are not cached, because they must end when the peer token is replaced.
      if (options.peerTokens().some(peer => hashToken(dashboardToken(peer)) === hash))
        return DASHBOARD_GRANT
      if (options.peerTokens().some(peer => hashToken(backupToken(peer)) === hash))
        return BACKUP_GRANT
      // Nor is a person's, which also expires.
      const person = token === null ? null : personIn(token, options.peerTokens())
      if (person !== null) return personGrant(person, Date.now())
      // A revoked or expired token is not a guess, and a 429 would make its client retry.
      const reason = ended?.get(hash)
      return reason === undefined ? limiter.reject(caller, token === null) : unauthorized(reason)
    }
    if (connection !== null && authorization !== undefined) {
      verified.set(connection, { authorization, grant })
    }
    return grant
  }
  const isPeer = (caller: Caller): boolean => {
    const token = bearerToken(caller.authorization)
    const hash = token === null ? null : digest(token)
    return hash !== null && options.peerTokens().some(peer => timingSafeEqual(hash, digest(peer)))
  }
  const peerProblem = (caller: Caller): Problem | null => {
    if (isPeer(caller)) return null
    return limiter.reject(caller, bearerToken(caller.authorization) === null)
  }
  const replaceTokens: Auth['replaceTokens'] = (tokens, reasons) => {
    known = grantsByHash(tokens)
    ended = reasons
    verified = new WeakMap()
    for (const listener of listeners) listener()
  }
  const onChange: Auth['onChange'] = listener => {
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }
  return {
    meters: new Meters(),
    ownerOf: connection => verified.get(connection)?.grant.name,
    authenticate,
    peerProblem,
    isPeer,
    replaceTokens,
    onChange,
    ...addressSigning(options),
  }
}

function addressSigning({ peerTokens }: AuthOptions): Pick<Auth, 'signAddress' | 'signedAddress'> {
  const sign = (address: string, token: string): string =>
    `${address} ${createHmac('sha256', token).update(`shardglass: client ${address}`).digest('hex')}`
  return {
    signAddress: address => sign(address, peerTokens()[0] ?? ''),
    signedAddress: value => {
      const [address = ''] = value.split(' ')
      const isSignedBy = (token: string): boolean =>
        timingSafeEqual(digest(value), digest(sign(address, token)))
      return peerTokens().some(isSignedBy) ? address : null
    },
  }
}

/** Returns a `forbidden` problem, or null if the grant includes the role. */
export function roleProblem(grant: Grant, role: Role): Problem | null {
  if (includesRole(grant.role, role)) return null
  return problem('forbidden', `this needs a token with the role ${role}, not ${grant.role}`)
}

/** Returns a `forbidden` problem, or null if the grant allows the key and all that begin with it. */
export function keyProblem({ rights }: Grant, key: string, access: Access): Problem | null {
  if (rights === null || rights.allowsKey(access, key)) return null
  if (rights.allowsKey('read', key)) return problem('forbidden', 'this token may only read the key')
  return problem('forbidden', 'the key is outside the prefix of this token')
}

/** The prefix of a list or a watch that names none. */
export function defaultPrefix(grant: Grant | null): string {
  return grant?.rights?.readable[0] ?? ''
}

function grantsByHash(records: readonly TokenRecord[]): ReadonlyMap<string, Grant> {
  const grants = new Map<string, Grant>()
  for (const record of records)
    grants.set(record.hash, { name: record.name, role: record.role, rights: Rights.of(record) })
  return grants
}

function unauthorized(detail: string, error = ', error="invalid_token"'): Problem {
  const headers = ['WWW-Authenticate', `Bearer realm="shardglass"${error}`]
  return problem('unauthorized', detail, { headers })
}

function digest(token: string): Buffer {
  return createHash('sha256').update(token).digest()
}

export function bearerToken(authorization: string | undefined): string | null {
  return /^bearer +([A-Za-z0-9._~+/=-]{1,512})$/i.exec(authorization ?? '')?.[1] ?? null
}

/** Rate-limits invalid tokens per address and minute. Valid tokens are never limited. */
class FailureLimiter {
  private readonly nowMs: () => number
  /** address → failures in the minute that began at `since`. */
  private readonly counts = new Map<string, { since: number; count: number }>()

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /**
   * Returns a 401, or a 429 if the address is over its limit. `isAbsent` means that the request had
   * no token, which is not a guess and is not counted.
   */
  reject(caller: Caller, isAbsent: boolean): Problem {
    const leftMs = isAbsent ? 0 : this.count(caller.remoteAddress)
    if (leftMs > 0) {
      const headers = ['Retry-After', String(Math.ceil(leftMs / 1000))]
      return problem('too-many-requests', 'too many invalid tokens from this address', { headers })
    }
    return isAbsent
      ? unauthorized('no bearer token was given', '')
      : unauthorized('the token is not known')
  }

  /** Counts a failure. Returns the ms until the address may retry, or 0 if within the limit. */
  private count(address: string): number {
    const now = this.nowMs()
    const entry = this.counts.get(address)
    if (entry === undefined || now - entry.since >= MINUTE_MS) {
      this.counts.delete(address)
      this.counts.set(address, { since: now, count: 1 })
      const [oldest] = this.counts.keys()
      if (this.counts.size > AUTH_FAILURE_ADDRESSES_MAX && oldest !== undefined) {
        this.counts.delete(oldest)
      }
      return 0
    }
    entry.count += 1
    return entry.count <= AUTH_FAILURES_PER_MINUTE ? 0 : entry.since + MINUTE_MS - now
  }
}

const MINUTE_MS = 60_000
