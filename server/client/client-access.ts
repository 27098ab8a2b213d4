// A client's token and CAs, which may be replaced while it runs, and where it may send the token.

import { ArgumentError, type Ca, isCa, isToken, trusting } from './arguments.ts'
import { ANY_PLAIN, plainRuleFor } from './connect.ts'
import type { ConnectionsOptions } from './connections.ts'

export type AccessOptions = {
  /** A function is called for each request, so that a rotated token is picked up. */
  readonly token: string | (() => string)
  /** The CAs to trust for https:// URLs, in place of the runtime's. A function is called for each new connection. */
  readonly ca?: Ca | (() => Ca)
  /** Use http:// addresses from the cluster's configuration without TLS, even if only https:// URLs were given. */
  readonly allowHttp?: boolean
}

export type ClientAccess = {
  /** As of now. */
  readonly token: string
  readonly settings: Omit<ConnectionsOptions, 'perNode'>
}

/** `urls`: all that the client was given. */
export function accessOf(options: AccessOptions, urls: readonly string[]): ClientAccess {
  const { token, ca, allowHttp } = options
  if (token === undefined) throw new ArgumentError('no token was given')
  const mayBePlain = allowHttp === true ? ANY_PLAIN : plainRuleFor(urls)
  const currentCa = typeof ca === 'function' ? lastValid(ca, isCa) : null
  const fixedTls = typeof ca === 'function' ? null : trusting(ca)
  const tls = currentCa === null ? fixedTls : () => trusting(currentCa()) ?? {}
  if (typeof token === 'string') return { token: token.trim(), settings: { tls, mayBePlain } }
  const currentToken = lastValid(token, isToken)
  return { token: currentToken().trim(), settings: { tls, mayBePlain, token: currentToken } }
}

/** A file is missing or empty for a moment while it is replaced, which must not fail a call. */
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
