// The calls of `ShardmasterClient.tokens`, which manage access tokens. All need the admin role.

import { createHash, randomBytes } from 'node:crypto'
import { isRecord } from '../../base/json.ts'
import { object } from '../../base/schema.ts'
import type { TenantLimits } from '../../base/tenant-limits.ts'
import {
  type Delivery,
  deliveryFields,
  type ListedToken,
  type NamedKeyspace,
  type Permission,
  type Role,
} from '../../base/tokens.ts'
import { CALL_OPTIONS, checkOptions, isObject } from '../arguments.ts'
import type { CallOptions } from '../calls/retry.ts'
import type { Exchange } from '../connection/connections.ts'
import { decodeOrNull } from './config-decode.ts'

export type NewToken = {
  readonly name: string
  readonly role: Role
  readonly prefix?: string | undefined
  /** In place of `prefix`: the only keys that the token may read or write. */
  readonly permissions?: readonly Permission[] | undefined
  /** If omitted, the token does not expire. */
  readonly ttlMs?: number | undefined
}

export type NewKeyspaceToken = Pick<NewToken, 'name' | 'permissions' | 'ttlMs'> & {
  readonly keyspaces: readonly NamedKeyspace[]
  /** The SHA-256, in hex, of a password or of a certificate's DER. */
  readonly hash: string
}

export type { Delivery, ListedToken }

/** The shardmaster waits for other nodes before it responds, so `attemptTimeoutMs` does not apply. */
export type LongCall = { readonly isLong?: true }

/** Sends a request to the shardmasters, with retries, and decodes the JSON of the response. */
export type Call = <T>(
  request: Exchange,
  options: CallOptions & LongCall,
  decode: (value: unknown) => T | null,
) => Promise<T>

/** Ignoring one of these would grant more than the caller meant, or act instead of trying. */
const LIMITING = ['role', 'prefix', 'permissions', 'ttlMs', 'dryRun']

export class TokenCalls {
  private readonly call: Call

  constructor(call: Call) {
    this.call = call
  }

  /** Lists the tokens, without their secrets. */
  async list(options: CallOptions = {}): Promise<readonly ListedToken[]> {
    const request = { method: 'GET', path: '/v1/tokens', headers: {} } as const
    return this.call(request, callOptionsOf(options), value =>
      isRecord(value) && Array.isArray(value.tokens) ? value.tokens : null,
    )
  }

  /**
   * Creates a token and resolves to its secret. The secret is generated here; only its hash is
   * sent.
   */
  async create(
    wanted: NewToken,
    options: CallOptions = {},
  ): Promise<Delivery & { readonly token: string }> {
    const token = randomBytes(32).toString('hex')
    const hash = createHash('sha256').update(token).digest('hex')
    return { token, ...(await this.post('/v1/tokens', { ...wanted, hash }, options, LIMITING)) }
  }

  /** Creates a token for etcd clients, as `shardctl keyspace credentials` does. Safe to repeat. */
  createForKeyspaces(wanted: NewKeyspaceToken, options: CallOptions = {}): Promise<Delivery> {
    return this.post('/v1/tokens', { ...wanted, role: 'keyspace' }, options, LIMITING)
  }

  /** Revokes a token. `force` allows revoking the last admin token. */
  revoke(
    name: string,
    { force = false, ...options }: CallOptions & { readonly force?: boolean } = {},
  ): Promise<Delivery> {
    return this.post('/v1/tokens/revoke', { name, force }, options, ['dryRun'])
  }

  /** Lists the limits of tokens, keyspaces and prefixes. */
  async limits(options: CallOptions = {}): Promise<readonly TenantLimits[]> {
    const request = { method: 'GET', path: '/v1/limits', headers: {} } as const
    return this.call(request, callOptionsOf(options), value =>
      isRecord(value) && Array.isArray(value.limits) ? value.limits : null,
    )
  }

  /** Removes the limits that are 0, and leaves those that are absent. Safe to repeat. */
  limit(change: TenantLimits, options: CallOptions = {}): Promise<Delivery> {
    return this.post('/v1/limits', change, options, ['dryRun'])
  }

  private async post(
    path: string,
    body: object,
    options: CallOptions,
    refused: readonly string[],
  ): Promise<Delivery> {
    const known = callOptionsOf(options, refused)
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', path, headers, body: JSON.stringify(body) } as const
    return this.call(request, { ...known, isLong: true }, value =>
      decodeOrNull(object(deliveryFields), value),
    )
  }
}

/**
 * Unlike other calls, these ignore an unknown option unless it is `refused`. Programs share one
 * object, such as `{ reason }`, with the changes of configuration.
 */
function callOptionsOf(options: CallOptions, refused: readonly string[] = []): CallOptions {
  if (!isObject(options)) checkOptions(options, CALL_OPTIONS)
  const isChecked = (name: string): boolean => CALL_OPTIONS.has(name) || refused.includes(name)
  const checked = Object.fromEntries(
    Object.entries(options).filter(([name, value]) => isChecked(name) && (value ?? null) !== null),
  )
  checkOptions(checked, CALL_OPTIONS)
  return checked
}
