// A real OpenID Connect provider on loopback, which can misbehave. It has an address of its own, so
// that a browser treats it as another site. Its pages are ours: the library's load remote fonts.

import { generateKeyPairSync, randomUUID, sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { text } from 'node:stream/consumers'
import Provider from 'oidc-provider'
import type { Page } from 'playwright-core'
import { type Issued, issueCertificate } from '../../../ops/machine/provision/x509.ts'

export const CLIENT_ID = 'shardglass'
/** With the characters that an encoding may spoil. */
export const CLIENT_SECRET = 'Zq8~s3cr3t+of/the=client%41'
const HOST = '127.0.0.2'
const FORM =
  '<!doctype html><form method="post"><input name="user"><button>Continue</button></form>'

const person = (email: string, groups: unknown) => ({ email, email_verified: true, groups })

export class IdentityProvider {
  readonly people = {
    ann: person('ann@example.org', ['dev', 'ops']),
    bob: person('bob@example.org', 'dev'),
    eve: person('eve@example.org', ['<b>guests</b>']),
    jo: person('jörg+"><i>@example.org', ['ops']),
    mallory: { ...person('ann@example.org', ['ops']), email_verified: false },
  }
  issuer = ''
  /** Requests whose path matches get no response until `release`. */
  hangsAt: RegExp | null = null
  /** Replaces claims of the ID tokens, which are then signed again. */
  forged: object | null = null
  /** Signs them with a key that is not published. */
  usesForeignKey = false
  /** The issuer in its metadata, if that is not the true one. */
  statedIssuer: string | null = null
  /** How many codes it was asked to redeem. */
  redemptions = 0
  readonly held: (() => void)[] = []
  private readonly server
  private readonly redirectUri: string
  private key
  private provider
  private listener

  /** With a CA, it serves HTTPS. */
  static async start(dashboardUrl: string, ca?: Issued): Promise<IdentityProvider> {
    const one = new IdentityProvider(dashboardUrl, ca)
    await once(one.server.listen(0, HOST), 'listening')
    one.issuer = `${ca ? 'https' : 'http'}://${HOST}:${one.server.address().port}`
    one.restart()
    return one
  }

  private constructor(dashboardUrl: string, ca?: Issued) {
    this.redirectUri = `${dashboardUrl}/login/callback`
    this.server = ca ? createTlsServer(issueCertificate(ca, HOST, { days: 1 })) : createServer()
    this.server.on('request', async (request, response) => {
      if (this.hangsAt?.test(request.url)) await new Promise<void>(done => this.held.push(done))
      if (request.url.startsWith('/interaction/')) await this.interact(request, response)
      else this.listener(request, response)
    })
  }

  /** Drops its signing key for a new one. `settings` override those of `oidc-provider`. */
  restart(settings: object = {}): void {
    this.key = newKey()
    const jwk = { ...this.key.export({ format: 'jwk' }), kid: randomUUID() }
    const client = { client_id: CLIENT_ID, client_secret: CLIENT_SECRET }
    const lives = ['AccessToken', 'Grant', 'IdToken', 'Interaction', 'Session']
    this.provider = new Provider(this.issuer, {
      clients: [{ ...client, redirect_uris: [this.redirectUri] }],
      jwks: { keys: [jwk] },
      cookies: { keys: ['cookie key'] },
      claims: { email: ['email', 'email_verified'], groups: ['groups'], profile: ['name'] },
      pkce: { required: () => true },
      ttl: Object.fromEntries(lives.map(name => [name, 3_600])),
      features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
      renderError: (context, out) => Object.assign(context, { body: JSON.stringify(out) }),
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...this.people[sub] }) }),
      ...settings,
    })
    this.provider.use(async (context, next) => {
      await next()
      if (context.path.startsWith('/.well-known/'))
        context.body.issuer = this.statedIssuer ?? this.issuer
      if (context.path !== '/token') return
      this.redemptions += 1
      if (context.body.id_token && (this.forged || this.usesForeignKey))
        context.body.id_token = this.forge(context.body.id_token)
    })
    this.listener = this.provider.callback()
  }

  release(): void {
    this.hangsAt = null
    for (const resume of this.held.splice(0)) resume()
  }

  async stop(): Promise<void> {
    this.server.closeAllConnections()
    await new Promise(done => this.server.close(done))
  }

  private forge(idToken: string): string {
    const [header, payload] = idToken.split('.')
    const claims = { ...JSON.parse(`${Buffer.from(payload, 'base64url')}`), ...this.forged }
    const signed = `${header}.${Buffer.from(JSON.stringify(claims)).toString('base64url')}`
    const key = this.usesForeignKey ? newKey() : this.key
    return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`
  }

  /** An empty name cancels. */
  private async interact(request, response): Promise<void> {
    if (request.method === 'GET')
      return response.writeHead(200, { 'content-type': 'text/html' }).end(FORM)
    const accountId = new URLSearchParams(await text(request)).get('user')
    const { params } = await this.provider.interactionDetails(request, response)
    const grant = new this.provider.Grant({ accountId, clientId: CLIENT_ID })
    grant.addOIDCScope(params.scope)
    const result = accountId
      ? { login: { accountId }, consent: { grantId: await grant.save() } }
      : { error: 'access_denied', error_description: 'the person has cancelled' }
    await this.provider.interactionFinished(request, response, result)
  }
}

/** From the dashboard's login page to the provider's form. */
export async function leaveForProvider(page: Page): Promise<void> {
  await page.getByRole('link', { name: /^Sign in at/ }).click()
  await page.locator('[name=user]').waitFor()
}

/** Sends the provider's form, and waits for a page of the dashboard. */
export async function continueAs(page: Page, user: string): Promise<void> {
  await page.fill('[name=user]', user)
  await page.getByRole('button', { name: 'Continue' }).click()
  await page.locator('main').waitFor()
}

function newKey() {
  return generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey
}
