// Credentials for S3: from variables, a web identity token, a profile, or the role of the container
// or instance. The SDK's own order differs: there AWS_PROFILE overrides keys in the variables.

import { join } from 'node:path'
import { fromIni } from '@aws-sdk/credential-provider-ini'
import { defaultProvider } from '@aws-sdk/credential-provider-node'
import { fromWebToken } from '@aws-sdk/credential-provider-web-identity'
import { getHomeDir } from '@smithy/core/config'
import { stampOf } from '../../../../server/credentials/reloaded-file.ts'
import { givenPath } from '../../../../server/process/invocation.ts'
import { readTextFile } from '../../../../server/process/text-file.ts'
import { BucketError, translated } from './bucket-error.ts'
import { variable } from './endpoint.ts'
import type { Transport } from './transport.ts'

type Identity = Awaited<ReturnType<ReturnType<typeof fromIni>>>
type Sts = { readonly region: string; readonly endpoint?: string }
type Options = {
  readonly env: NodeJS.ProcessEnv
  readonly sts: Sts
  readonly transport: Transport
  readonly warn: (text: string) => void
}

const NAMES = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN']
/** A fixed period needs no correct clock. */
const RENEW_MS = 600_000
/** The pause after a failed renewal, since a silent STS delays the request that waits for it. */
const RENEW_AGAIN_MS = 60_000
const MISSING =
  's3:// needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give this machine a role'

/** The SDK's options for reading the profile. */
export function profileFilesOf(env: NodeJS.ProcessEnv) {
  const pathOf = (name: string, usual: string): string =>
    givenPath(variable(env, name) ?? join(variable(env, 'HOME') ?? getHomeDir(), '.aws', usual))
  const filepath = pathOf('AWS_SHARED_CREDENTIALS_FILE', 'credentials')
  return {
    profile: variable(env, 'AWS_PROFILE') ?? 'default',
    filepath,
    configFilepath: pathOf('AWS_CONFIG_FILE', 'config'),
    // A pipe can be read only once.
    ignoreCache: stampOf(filepath) !== '',
  }
}

/** Keeps the credentials fresh. While renewals fail, they are used until they expire. */
export class Credentials {
  /** Whether the credentials cannot change while the process runs. */
  readonly isFixed: boolean
  private readonly options: Options
  private identity: Identity | null = null
  /** These two are by `performance.now()`. */
  private expiresAt = 0
  private renewAt = 0
  /** Of the credentials file at the last renewal. */
  private stamp = ''
  private isFailing = false

  constructor(options: Options) {
    this.options = options
    this.isFixed = NAMES.some(name => variable(options.env, name))
  }

  /** Makes the next call of `current` ask for new credentials. */
  renewSoon(): void {
    this.renewAt = 0
  }

  /** The first call rejects with a RangeError for a mistake in the settings. */
  async current(signal: AbortSignal | undefined): Promise<Identity> {
    const { env, transport, warn } = this.options
    if (this.isFixed) return identityIn(env)
    const stamp = stampOf(profileFilesOf(env).filepath)
    if (this.identity !== null && performance.now() < this.renewAt && stamp === this.stamp)
      return this.identity
    try {
      this.identity = await this.fetch(signal)
      const endsAt = this.identity.expiration?.getTime() ?? Number.POSITIVE_INFINITY
      const lifeMs = endsAt - (transport.serverTime ?? Date.now())
      this.expiresAt = performance.now() + lifeMs
      this.renewAt = performance.now() + Math.min(RENEW_MS, Math.max(RENEW_AGAIN_MS, lifeMs / 2))
      this.isFailing = false
    } catch (cause) {
      const { message } = cause as Error
      const isFirst = this.identity === null
      if (this.identity === null || signal?.aborted || performance.now() >= this.expiresAt) {
        if (cause instanceof BucketError) throw cause
        if (isFirst) throw new RangeError(`${MISSING} (${message})`, { cause })
        throw new BucketError('bucket-refused', `the credentials have expired: ${message}`)
      }
      if (!this.isFailing) warn(`keeping the bucket's previous credentials: ${message}`)
      this.renewAt = Math.min(performance.now() + RENEW_AGAIN_MS, this.expiresAt)
      this.isFailing = true
    }
    this.stamp = stamp
    return this.identity
  }

  /** Makes a new provider each time, as each would cache its result. */
  private async fetch(abortSignal: AbortSignal | undefined): Promise<Identity> {
    const { env, sts, transport } = this.options
    const handle: Transport['handle'] = request =>
      transport.handle(request, abortSignal && { abortSignal })
    const clientConfig = { ...sts, requestHandler: { handle }, maxAttempts: 1 }
    const tokenFile = variable(env, 'AWS_WEB_IDENTITY_TOKEN_FILE')
    if (tokenFile !== undefined) {
      const roleArn = variable(env, 'AWS_ROLE_ARN')
      if (roleArn === undefined) throw new Error('AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN')
      const webIdentityToken = readTextFile(givenPath(tokenFile)).trim()
      const roleSessionName = variable(env, 'AWS_ROLE_SESSION_NAME') ?? 'shardctl'
      const provider = fromWebToken({ roleArn, webIdentityToken, roleSessionName, clientConfig })
      return provider().catch(error => Promise.reject(translated(error, [webIdentityToken])))
    }
    // A mistyped profile or file must not fall back on the machine's role.
    const isNamed = ['AWS_PROFILE', 'AWS_SHARED_CREDENTIALS_FILE'].some(name => variable(env, name))
    const provider = (isNamed ? fromIni : defaultProvider)({ ...profileFilesOf(env), clientConfig })
    return provider().catch(error => Promise.reject(translated(error, [])))
  }
}

/** An invalid header would be quoted in Node's own error. */
function identityIn(env: NodeJS.ProcessEnv): Identity {
  const values = NAMES.map(name => variable(env, name))
  const [accessKeyId, secretAccessKey, sessionToken] = values
  if (!accessKeyId || !secretAccessKey)
    throw new RangeError(`the environment lacks ${NAMES[accessKeyId ? 1 : 0]}`)
  const invalid = values.findIndex(value => /[^\x20-\x7e]/.test(value ?? ''))
  if (invalid >= 0) throw new RangeError(`${NAMES[invalid]} has invalid characters`)
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
}
