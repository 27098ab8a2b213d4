// One attempt to sign in, between the departure to the provider and the return. No dashboard keeps
// it: its state is sealed under a cookie of the browser, and its nonce and PKCE verifier derive from
// both. So only that browser can finish it, at any dashboard, and each of its tabs has its own.

import * as z from 'zod'
import { jsonOf } from '../../../server/base/json.ts'
import { derive, seal, unseal } from '../seal.ts'

export type Attempt = {
  readonly state: string
  readonly nonce: string
  readonly verifier: string
  /** The page that the person wanted. */
  readonly to: string
}

/** How long a person may take at the provider. */
export const ATTEMPT_MS = 15 * 60_000
/** The state goes into URLs, which providers and proxies limit. A longer page loses its query. */
const TARGET_LENGTH_MAX = 1_000
const SEALED = z.object({ to: z.string(), endsAt: z.number() })

export function newAttempt(cookie: string, wanted: string, nowMs: number): Attempt {
  const to =
    [wanted, wanted.replace(/\?.*/, '')].find(one => one.length <= TARGET_LENGTH_MAX) ?? '/'
  const sealed = seal(JSON.stringify({ to, endsAt: nowMs + ATTEMPT_MS }), derive(cookie, 'state'))
  return attemptOf(cookie, Buffer.from(sealed, 'base64').toString('base64url'), to)
}

/** Null if the state is not of this browser, or too old. */
export function resumedAttempt(cookie: string, state: string, nowMs: number): Attempt | null {
  const text = unseal(state, derive(cookie, 'state'))
  const content = text && SEALED.safeParse(jsonOf(text)).data
  return content && nowMs < content.endsAt ? attemptOf(cookie, state, content.to) : null
}

function attemptOf(cookie: string, state: string, to: string): Attempt {
  const nonce = derive(cookie, `nonce ${state}`).toString('base64url')
  const verifier = derive(cookie, `verifier ${state}`).toString('base64url')
  return { state, nonce, verifier, to }
}
