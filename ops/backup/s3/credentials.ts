// Credentials for S3: from variables, a web identity token or a credentials file, in this order.
// An instance's metadata service is never asked.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { reloadedFile } from '../../../server/credentials/reloaded-file.ts'
import { givenPath } from '../../../server/process/invocation.ts'
import { readTextFile } from '../../../server/process/text-file.ts'
import { BucketError } from './bucket-error.ts'
import { endpointOf, variable } from './endpoint.ts'
import type { Transport } from './transport.ts'
import { textIn } from './xml.ts'

export type Credentials = {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Empty unless the credentials are temporary. */
  readonly sessionToken: string
}

export type CredentialSource = {
  current(signal: AbortSignal | undefined): Promise<Credentials>
  /** Makes the next call of `current` ask for new credentials. */
  renewSoon?(): void
  /** Whether the credentials cannot change while the process runs. */
  readonly isFixed?: true
}

/** A role's credentials, and their end by `performance.now()`. */
type Grant = { readonly credentials: Credentials; readonly expiresAt: number }

type Assume = (signal: AbortSignal | undefined) => Promise<Grant>
type Warn = (text: string) => void

const NAMES = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN']
/** A role's credentials last at least this long. */
const LIFE_MS_MIN = 900_000
/** A fixed period needs no correct clock. */
const RENEW_MS = 600_000
/** The pause after a failed renewal, since a silent STS delays the request that waits for it. */
const RENEW_AGAIN_MS = 60_000

export function credentialSourceOf(
  env: NodeJS.ProcessEnv,
  transport: Transport,
  warn: Warn,
): CredentialSource {
  const values = NAMES.map(name => variable(env, name))
  if (values.some(Boolean)) {
    const fixed = credentialsOf(values, 'the environment')
    return { current: async () => fixed, isFixed: true }
  }
  const tokenFile = variable(env, 'AWS_WEB_IDENTITY_TOKEN_FILE')
  if (tokenFile !== undefined) {
    const token = watched(tokenFile, path => readTextFile(path).trim(), warn)
    return renewed(roleAssumer(env, token, transport), warn)
  }
  const profile = variable(env, 'AWS_PROFILE') ?? 'default'
  const read = watched(credentialsFileOf(env), path => readProfile(path, profile), warn)
  return { current: async () => read() }
}

function credentialsFileOf(env: NodeJS.ProcessEnv): string {
  const given = variable(env, 'AWS_SHARED_CREDENTIALS_FILE')
  if (given !== undefined) return given
  const home = variable(env, 'HOME')
  const usual = home && join(home, '.aws', 'credentials')
  if (usual && existsSync(usual)) return usual
  throw new RangeError(
    's3:// needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_SHARED_CREDENTIALS_FILE, or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN',
  )
}

function watched<Value>(path: string, read: (path: string) => Value, warn: Warn): () => Value {
  const textOf = (error: unknown): unknown => (error instanceof Error ? error.message : error)
  try {
    return reloadedFile(givenPath(path), read, error =>
      warn(`keeping the bucket's previous credentials: ${textOf(error)}`),
    )
  } catch (cause) {
    throw new RangeError(`cannot read the bucket's credentials: ${textOf(cause)}`, { cause })
  }
}

function readProfile(path: string, profile: string): Credentials {
  const settings = new Map<string, string | undefined>()
  let section = ''
  for (const line of readTextFile(path).split('\n')) {
    section = /^\s*\[(.*?)\]/.exec(line)?.[1]?.trim() ?? section
    const [, name, value] = /^\s*(\w+)\s*=\s*(\S+)/.exec(line) ?? []
    if (section === profile && name !== undefined) settings.set(name.toUpperCase(), value)
  }
  return credentialsOf(
    NAMES.map(name => settings.get(name)),
    `[${profile}] of ${path}`,
  )
}

/** `values` are in the order of NAMES. An invalid header would be quoted in Node's own error. */
function credentialsOf(values: readonly (string | undefined)[], source: string): Credentials {
  const [accessKeyId, secretAccessKey, sessionToken = ''] = values
  if (!accessKeyId || !secretAccessKey)
    throw new RangeError(`${source} lacks ${NAMES[accessKeyId ? 1 : 0]}`)
  const invalid = values.findIndex(value => /[^\x20-\x7e]/.test(value ?? ''))
  if (invalid >= 0) throw new RangeError(`${NAMES[invalid]} in ${source} has invalid characters`)
  return { accessKeyId, secretAccessKey, sessionToken }
}

/** Keeps a role's credentials fresh. While renewals fail, they are used until they expire. */
function renewed(assume: Assume, warn: Warn): CredentialSource {
  let grant: Grant | null = null
  let renewAt = 0
  let isFailing = false
  return {
    async current(signal) {
      if (grant !== null && performance.now() < renewAt) return grant.credentials
      try {
        grant = await assume(signal)
        renewAt = performance.now() + RENEW_MS
        isFailing = false
      } catch (error) {
        const now = performance.now()
        if (!(error instanceof BucketError) || signal?.aborted) throw error
        if (grant === null || now >= grant.expiresAt) throw error
        if (!isFailing) warn(`keeping the bucket's previous credentials: ${error.message}`)
        renewAt = Math.min(now + RENEW_AGAIN_MS, grant.expiresAt)
        isFailing = true
      }
      return grant.credentials
    },
    renewSoon() {
      renewAt = 0
    },
  }
}

function roleAssumer(env: NodeJS.ProcessEnv, token: () => string, transport: Transport): Assume {
  const role = variable(env, 'AWS_ROLE_ARN')
  if (role === undefined) throw new RangeError('AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN')
  const { url } = endpointOf(env, 'sts')
  const headers = { 'content-type': 'application/x-www-form-urlencoded' }
  const form = {
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: role,
    RoleSessionName: variable(env, 'AWS_ROLE_SESSION_NAME') ?? 'shardctl',
  }
  return async signal => {
    const secret = token()
    const body = Buffer.from(`${new URLSearchParams({ ...form, WebIdentityToken: secret })}`)
    const call = { method: 'POST', url, headers, body, signal, secrets: [secret] }
    const { text } = await transport.send(call)
    const values = ['AccessKeyId', 'SecretAccessKey', 'SessionToken'].map(name =>
      textIn(text, name).trim(),
    )
    if (values.includes('')) {
      throw new BucketError(
        'bucket-refused',
        `${url.origin} gave no credentials: check AWS_ENDPOINT_URL_STS`,
      )
    }
    const lifeMs = Date.parse(textIn(text, 'Expiration')) - (transport.serverTime ?? Number.NaN)
    const expiresAt = performance.now() + (lifeMs || LIFE_MS_MIN)
    return { credentials: credentialsOf(values, url.origin), expiresAt }
  }
}
