// Turns a person's visit to the OpenID Connect provider into a token for a session.

import { assert } from '../../../server/base/assert.ts'
import { personName, personToken } from '../../../server/credentials/person-token.ts'
import type { Grant } from '../../../server/http/gate/auth.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { isResponding, type NodeView } from '../../model/node-status.ts'
import type { Attempt } from './attempt.ts'
import { identityOf } from './claims.ts'
import type { Call } from './provider.ts'
import { clientSecretOf, type OidcSettings, type OidcSetup } from './settings.ts'

export type SignInOptions = {
  readonly setup: NonNullable<OidcSetup>
  readonly advertise: string
  /** The peer tokens, of which the first signs. */
  readonly personKeys: () => readonly string[]
  readonly nodes: () => readonly NodeView[]
  readonly nowMs: () => number
  readonly log: Log
}

/** What the login page shows in place of a session. */
export type Failure = {
  readonly status: 403 | 502 | 503
  readonly problem: string
  /** The person whom the provider knows, and who has no role. */
  readonly refused?: string
}

export const SIGN_IN_PATH = '/login/oidc'
export const CALLBACK_PATH = '/login/callback'
/** Anybody can begin a sign-in, and each waits for the provider. */
export const PROVIDER_CALLS_MAX = 64
/** The releases that support this cluster version accept a person's token. */
const PERSONS_VERSION = 7

export class SignIn {
  private readonly options: SignInOptions
  private calls = 0

  constructor(options: SignInOptions) {
    this.options = options
    const mistake = mistakeIn(options.setup)
    if (mistake !== null) options.log('error', 'nobody can sign in', { error: mistake })
  }

  /**
   * The login page's link, or why it has none. The link leads to the advertised address, since the
   * attempt's cookie must be where the provider sends the browser back.
   */
  get offer(): { readonly url: string; readonly provider: string } | Failure {
    const settings = this.settings()
    if ('problem' in settings) return settings
    return { url: this.options.advertise + SIGN_IN_PATH, provider: settings.oidcIssuer.host }
  }

  /** Resolves to the provider's page for this attempt. */
  begin(attempt: Attempt): Promise<{ readonly url: string } | Failure> {
    return this.atProvider(attempt, async (provider, call) => ({
      url: await provider.authorizationUrl(call),
    }))
  }

  /** `query` is that of the callback, with its `?`. */
  finish(attempt: Attempt, query: string): Promise<{ token: string; grant: Grant } | Failure> {
    const { personKeys, nowMs, log } = this.options
    return this.atProvider(attempt, async (provider, call) => {
      const sources = await provider.redeem(call, query)
      const identity = identityOf(sources, call.settings)
      const subject = String(sources[0]?.sub)
      if ('denial' in identity) {
        log('info', 'refused a sign-in', { subject, reason: identity.denial })
        const refused = identity.name ?? personName(`sub ${subject}`)
        return { status: 403, problem: identity.denial, refused }
      }
      log('info', 'a person has signed in', { actor: identity.name, role: identity.role, subject })
      const expiresAt = Math.round(nowMs() + call.settings.oidcLoginFor)
      const [key] = personKeys()
      assert(key !== undefined, 'a dashboard with a sign-in has the peer token')
      const token = personToken({ ...identity, expiresAt }, key)
      return { token, grant: { ...identity, rights: null, isPerson: true } }
    })
  }

  private settings(): OidcSettings | Failure {
    const { setup, nodes } = this.options
    if ('mistake' in setup) return { status: 503, problem: `The sign-in is off: ${setup.mistake}.` }
    const older = nodes().find(
      node => isResponding(node) && (node.status?.rules?.newest ?? 0) < PERSONS_VERSION,
    )
    if (older === undefined) return setup
    return {
      status: 503,
      problem: 'The sign-in is off until all nodes run release 0.7.0 or later.',
    }
  }

  private async atProvider<T>(
    attempt: Attempt,
    work: (provider: typeof import('./provider.ts'), call: Call) => Promise<T | Failure>,
  ): Promise<T | Failure> {
    const { advertise, log } = this.options
    const settings = this.settings()
    if ('problem' in settings) return settings
    if (this.calls >= PROVIDER_CALLS_MAX)
      return { status: 503, problem: 'Too many sign-ins are waiting for the provider. Try again.' }
    this.calls += 1
    try {
      const call = { settings, attempt, redirectUri: advertise + CALLBACK_PATH }
      return await work(await import('./provider.ts'), call)
    } catch (error) {
      log('warn', 'a sign-in failed', { error: describe(error) })
      return { status: 502, problem: `The sign-in failed: ${describe(error)}.` }
    } finally {
      this.calls -= 1
    }
  }
}

/** The client's secret may still arrive, since each sign-in reads it. */
function mistakeIn(setup: SignInOptions['setup']): string | null {
  if ('mistake' in setup) return setup.mistake
  try {
    clientSecretOf(setup)
    return null
  } catch (error) {
    return describe(error)
  }
}
