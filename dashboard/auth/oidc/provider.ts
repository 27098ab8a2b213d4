// The calls to the OpenID Connect provider: the authorization code flow with PKCE. Sign-ins are
// rare, so each reads the provider's metadata, its keys and the client's secret anew, and a rotation
// of any of them applies at once. This module is loaded at the first sign-in.

import * as client from 'openid-client'
import * as z from 'zod'
import type { Attempt } from './attempt.ts'
import { type Claims, lacksClaims } from './claims.ts'
import { clientSecretOf, type OidcSettings } from './settings.ts'

export type Call = {
  readonly settings: OidcSettings
  readonly attempt: Attempt
  readonly redirectUri: string
}

/** For each request. A callback makes up to four. */
const TIMEOUT_SECONDS = 5
const REASON_LENGTH_MAX = 400
const UNKNOWN_CA = /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED_CERT/
const OAUTH_ERROR = z.object({ error: z.string(), error_description: z.string().optional() })
const OTHER_ISSUER = z.object({ body: z.object({ issuer: z.string() }) })

/** Where the browser goes to sign in. */
export function authorizationUrl({ settings, attempt, redirectUri }: Call): Promise<string> {
  return withProvider(settings, async config => {
    // Dex and Okta send groups only for this scope, and Google and Keycloak refuse unknown scopes.
    const hasGroups = config.serverMetadata().scopes_supported?.includes('groups')
    const scopes = settings.oidcScopes ?? ['email', 'profile', ...(hasGroups ? ['groups'] : [])]
    return client.buildAuthorizationUrl(config, {
      redirect_uri: redirectUri,
      scope: [...new Set(['openid', ...scopes])].join(' '),
      state: attempt.state,
      nonce: attempt.nonce,
      code_challenge: await client.calculatePKCECodeChallenge(attempt.verifier),
      code_challenge_method: 'S256',
    }).href
  })
}

/** Redeems the code in the callback's query, and returns the checked claims. */
export function redeem({ settings, attempt, redirectUri }: Call, query: string): Promise<Claims[]> {
  return withProvider(settings, async config => {
    const tokens = await client.authorizationCodeGrant(config, new URL(redirectUri + query), {
      expectedState: attempt.state,
      expectedNonce: attempt.nonce,
      pkceCodeVerifier: attempt.verifier,
    })
    const idToken = tokens.claims()
    if (idToken === undefined) throw new Error('the provider sent no ID token')
    const hasUserInfo = config.serverMetadata().userinfo_endpoint !== undefined
    if (!hasUserInfo || !lacksClaims(idToken, settings)) return [idToken]
    return [idToken, await client.fetchUserInfo(config, tokens.access_token, idToken.sub)]
  })
}

/** Rejects with an error that has only a message, which is fit for a page and a log. */
async function withProvider<T>(
  settings: OidcSettings,
  work: (config: client.Configuration) => Promise<T>,
): Promise<T> {
  const secret = clientSecretOf(settings)
  try {
    return await work(await discover(settings, secret))
  } catch (error) {
    throw new Error(reasonOf(error).replaceAll(secret, '…').slice(0, REASON_LENGTH_MAX))
  }
}

async function discover(settings: OidcSettings, secret: string): Promise<client.Configuration> {
  const { oidcIssuer: issuer, oidcClientId: id } = settings
  const execute = [client.enableNonRepudiationChecks]
  if (issuer.protocol === 'http:') execute.push(client.allowInsecureRequests)
  const options = { execute, timeout: TIMEOUT_SECONDS }
  const config = await client.discovery(issuer, id, undefined, authenticationBy(secret), options)
  // Anybody can found a tenant of Entra, and hand out its names and roles.
  if (config.serverMetadata().issuer.includes('{tenantid}'))
    throw new Error('SHARDGLASS_OIDC_ISSUER admits every tenant: put the id of yours into it')
  return config
}

/** Providers disagree on how a secret is escaped in a header, so the body is preferred. */
function authenticationBy(secret: string): client.ClientAuth {
  return (server, ...request) => {
    const takesPost = server.token_endpoint_auth_methods_supported?.includes('client_secret_post')
    const method = takesPost ? client.ClientSecretPost : client.ClientSecretBasic
    return method(secret)(server, ...request)
  }
}

/** The library's own messages are general. The innermost cause names the claim or the socket. */
function reasonOf(error: unknown): string {
  const refusal = OAUTH_ERROR.safeParse(
    error instanceof client.WWWAuthenticateChallengeError ? error.cause[0]?.parameters : error,
  ).data
  if (refusal !== undefined)
    return `the provider says ${[refusal.error, refusal.error_description ?? []].flat().join(': ')}`
  if (!(error instanceof Error)) return String(error)
  const { cause, message, name } = error
  if (name === 'TimeoutError') return `the provider did not respond within ${TIMEOUT_SECONDS} s`
  if (cause instanceof Response) return `${message}: ${cause.status} from ${cause.url}`
  if (cause instanceof AggregateError) return reasonOf(cause.errors[0])
  if (cause instanceof Error) return reasonOf(cause)
  const issuer = OTHER_ISSUER.safeParse(cause).data?.body.issuer
  if (issuer !== undefined) return `SHARDGLASS_OIDC_ISSUER must be exactly ${issuer}`
  const code = 'code' in error ? String(error.code) : ''
  if (UNKNOWN_CA.test(code))
    return `the provider's CA is unknown: name its file in NODE_EXTRA_CA_CERTS`
  return message
}
