// The calls of `ShardmasterClient.tokens`, which manage access tokens. All need the admin role.

import { createHash, randomBytes } from 'node:crypto'
import { isRecord } from '../base/json.ts'
import type { Role, TokenEntry, TokenState } from '../base/tokens.ts'
import { CALL_OPTIONS, checkOptions } from './arguments.ts'
import type { Exchange } from './connections.ts'
import type { CallOptions } from './retry.ts'

export type NewToken = {
  readonly name: string
  readonly role: Role
  readonly prefix?: string | undefined
  /** If omitted, the token does not expire. */
  readonly ttlMs?: number | undefined
}

export type ListedToken = Omit<TokenEntry, 'hash'> & {
  readonly state: TokenState
  readonly source: 'cluster' | 'file'
}

/**
 * Which processes have confirmed saving a token change. The unconfirmed ones apply the change once
 * they reach a shardmaster.
 */
export type Delivery = {
  readonly confirmed: readonly string[]
  readonly unconfirmed: readonly string[]
}

/** Sends a request to the shardmasters, with retries, and decodes the JSON of the response. */
export type Call = <T>(
  request: Exchange,
  options: CallOptions & { readonly attemptMs?: number },
  decode: (value: unknown) => T | null,
) => Promise<T>

/** The timeout of one attempt. It allows for a shardmaster waiting up to 2 s for confirmations. */
const ATTEMPT_MS = 4_000

export class TokenCalls {
  private readonly call: Call

  constructor(call: Call) {
    this.call = call
  }

  /** Lists the tokens, without their secrets. */
  async list(options: CallOptions = {}): Promise<readonly ListedToken[]> {
    checkOptions(options, CALL_OPTIONS)
    return this.call({ method: 'GET', path: '/v1/tokens', headers: {} }, options, value =>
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
    return { token, ...(await this.post('/v1/tokens', { ...wanted, hash }, options)) }
  }

  /** Revokes a token. `force` allows revoking the last admin token. */
  revoke(
    name: string,
    { force = false, ...options }: CallOptions & { readonly force?: boolean } = {},
  ): Promise<Delivery> {
    return this.post('/v1/tokens/revoke', { name, force }, options)
  }

  private async post(path: string, body: object, options: CallOptions): Promise<Delivery> {
    checkOptions(options, CALL_OPTIONS)
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', path, headers, body: JSON.stringify(body) } as const
    return this.call(request, { ...options, attemptMs: ATTEMPT_MS }, value => {
      const { confirmed, unconfirmed } = isRecord(value) ? value : {}
      const isValid = Array.isArray(confirmed) && Array.isArray(unconfirmed)
      return isValid ? { confirmed, unconfirmed } : null
    })
  }
}
