// A client's token and CAs, which may rotate while it runs, and which addresses may receive the
// token without TLS.

import { ArgumentError, type Ca, isCa, isToken, tlsSettingsOf } from '../arguments.ts'
import { ANY_PLAIN, plainRuleFor } from './connect.ts'
import type { ConnectionsOptions } from './connections.ts'

export type AccessOptions = {
  /** The bearer token. A function is called for each request, so a rotated token is picked up. */
  readonly token: string | (() => string)
  /**
   * The CAs to trust for https:// URLs, in place of the runtime's. A function is called for each
   * new connection.
   */
  readonly ca?: Ca | (() => Ca)
  /**
   * Connect without TLS to http:// addresses from the cluster's configuration, even if only
   * https:// URLs were given.
   */
  readonly allowHttp?: boolean
}

export type ClientAccess = {
  /** The token when the client was created. `settings.token` supplies later ones. */
  readonly token: string
  readonly settings: Omit<ConnectionsOptions, 'perNode'>
}

/**
 * Derives a client's token and connection settings from its options. `urls` are all URLs that the
 * client was configured with.
 */
export function accessOf(options: AccessOptions, urls: readonly string[]): ClientAccess {
  const { token, ca, allowHttp } = options
  if (token === undefined) throw new ArgumentError('no token was given')
  const mayBePlain = allowHttp === true ? ANY_PLAIN : plainRuleFor(urls)
  const currentCa = typeof ca === 'function' ? lastValid(ca, isCa) : null
  const fixedTls = typeof ca === 'function' ? null : tlsSettingsOf(ca)
  const tls = currentCa === null ? fixedTls : () => tlsSettingsOf(currentCa()) ?? {}
  if (typeof token === 'string') return { token: token.trim(), settings: { tls, mayBePlain } }
  const currentToken = lastValid(token, isToken)
  return { token: currentToken().trim(), settings: { tls, mayBePlain, token: currentToken } }
}

/**
 * Wraps `read` so that an error or an invalid value yields the last valid value instead. A token or
 * CA file is briefly missing or empty while it is replaced.
 */
function lastValid<Value>(read: () => Value, check: typeof isToken): () => Value {
  let value = read()
  return () => {
    try {
      const next = read()
      if (check(next) === null) value = next
    } catch {
      // The previous value stays. If the cluster no longer accepts it, calls fail with that cause.
    }
    return value
  }
}
