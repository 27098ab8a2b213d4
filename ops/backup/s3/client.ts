// Signs requests to S3, and repeats those that fail for a passing reason: an outage, credentials
// that have been rotated, or a wrong clock.

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../../server/client/calls/retry.ts'
import { durationText } from '../../views/format.ts'
import type { Supervision } from '../storage/storage.ts'
import { addressOf } from './address.ts'
import { BucketError, hasStatus, isUploadLost } from './bucket-error.ts'
import { type CredentialSource, credentialSourceOf } from './credentials.ts'
import { type Endpoint, endpointOf, requestUrl, variable } from './endpoint.ts'
import { type Reply, Transport, UNKNOWN_CA } from './transport.ts'
import { elementsIn } from './xml.ts'

export type S3Request = {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** s3://BUCKET or s3://BUCKET/KEY. */
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  readonly isStreamed?: boolean
  /** The XML element that a success has. Any web server may respond 200. */
  readonly result?: string
}

/** With their pauses, these attempts last about 45 s. */
const ATTEMPTS = 15
const BACKOFF_MS_MAX = 10_000
/** A server that has never responded is more likely mistyped than down. */
const FIRST_CONTACT_ATTEMPTS = 3
/** Single failures are routine in S3, so only this attempt's failure gets a warning. */
const WARNING_ATTEMPT = 5
const CLEANUP_MS = 10_000
/** Servers accept a signature whose time is off by 5 minutes or more. */
const SKEW_MS_MAX = 60_000
/** Servers differ in their status for credentials that they do not accept. */
const REJECTED_STATUSES = [400, 401, 403]
const ACTIONS = { GET: 'read', PUT: 'write', POST: 'write', DELETE: 'delete' } as const

export class S3Client {
  supervision: Supervision | null = null
  readonly attemptsMax: number
  /** The features that the server has refused, so that they are not tried again. */
  readonly lacks = new Set<'bulk deletion' | `If-None-Match on ${S3Request['method']}`>()
  private readonly endpoint: Endpoint
  private readonly transport: Transport
  private readonly credentials: CredentialSource
  /** What is added to this machine's time in signatures. */
  private correctionMs = 0

  /** Throws a RangeError for a mistake in the variables. */
  constructor(env: NodeJS.ProcessEnv) {
    this.endpoint = endpointOf(env, 's3')
    this.transport = new Transport(variable(env, 'AWS_CA_BUNDLE'))
    this.credentials = credentialSourceOf(env, this.transport, text => this.warn(text))
    this.attemptsMax = Number(variable(env, 'AWS_MAX_ATTEMPTS') ?? ATTEMPTS)
    if (!Number.isInteger(this.attemptsMax) || this.attemptsMax < 1) {
      throw new RangeError('AWS_MAX_ATTEMPTS must be a whole number of at least 1')
    }
  }

  /** The server's time, or this machine's before the first response; ms since 1970. */
  now(): number {
    return this.transport.serverTime ?? Date.now()
  }

  warn(text: string): void {
    this.supervision?.onWarning(text)
  }

  /** Resolves to a success. A request may take effect more than once. */
  async send(request: S3Request, signal = this.supervision?.signal): Promise<Reply> {
    let isRenewed = false
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.attempt(request, signal)
      } catch (error) {
        if (!(error instanceof BucketError)) throw error
        error.message = `cannot ${request.query?.delete === '' ? 'delete in' : ACTIONS[request.method]} ${request.path}: ${error.message}`
        if (!isRenewed && REJECTED_STATUSES.includes(error.status)) {
          isRenewed = true
          this.renewSigning()
          continue
        }
        // After a conflict, AWS lets a PUT be repeated, but not the completion of an upload.
        if (request.method === 'POST' && isUploadLost(error)) throw error
        if (!this.mayRetry(error, attempt)) throw error
        if (attempt === WARNING_ATTEMPT) this.warn(`${error.message}; retrying`)
        await sleep(backoffMs(attempt, BACKOFF_MS_MAX), undefined, { signal })
      }
    }
  }

  /** Deletes something temporary, even after an interruption. A failure is only a warning. */
  async cleanUp(target: Pick<S3Request, 'path' | 'query'>): Promise<void> {
    try {
      await this.send({ ...target, method: 'DELETE' }, AbortSignal.timeout(CLEANUP_MS))
    } catch (error) {
      if (hasStatus(error, 404)) return
      const what = target.query === undefined ? 'temporary object' : 'unfinished upload of'
      const cause = error instanceof BucketError && error.reason ? ` (${error.reason})` : ''
      this.warn(`the ${what} ${target.path} could not be deleted${cause}`)
    }
  }

  /**
   * Whether a request that `send` has given up may succeed later. The CAs and the variables are read
   * once, so only a restart can mend a rejection of those.
   */
  mayPass(error: unknown): boolean {
    if (!(error instanceof BucketError) || isUploadLost(error)) return false
    if (error.code === 'bucket-unavailable') return true
    const isRejected = REJECTED_STATUSES.includes(error.status)
    return error.reason !== UNKNOWN_CA && !(isRejected && this.credentials.isFixed)
  }

  private mayRetry({ code, status }: BucketError, attempt: number): boolean {
    if (code === 'bucket-refused' || attempt >= this.attemptsMax) return false
    return status !== 0 || this.transport.serverTime !== null || attempt < FIRST_CONTACT_ATTEMPTS
  }

  /** Servers differ in their codes for a wrong clock and for old credentials, so both are mended. */
  private renewSigning(): void {
    this.credentials.renewSoon?.()
    const behindMs = this.now() - Date.now()
    if (Math.abs(behindMs - this.correctionMs) < SKEW_MS_MAX) return
    this.correctionMs = behindMs
    const skew = `${durationText(1000 * Math.abs(behindMs))} ${behindMs > 0 ? 'behind' : 'ahead of'}`
    this.warn(`this machine's clock is ${skew} the bucket's, whose time signs the requests`)
  }

  private async attempt(request: S3Request, signal: AbortSignal | undefined): Promise<Reply> {
    const { method, path, query, body = new Uint8Array(0), isStreamed, result } = request
    const { AwsV4Signer } = await import('aws4fetch')
    const credentials = await this.credentials.current(signal)
    const url = requestUrl(this.endpoint, addressOf(path), query)
    const signed = await new AwsV4Signer({
      ...credentials,
      method,
      url: url.href,
      headers: { ...request.headers, ...checksumsOf(body) },
      service: 's3',
      region: this.endpoint.region,
      datetime: new Date(Date.now() + this.correctionMs).toISOString().replace(/[-:]|\.\d+/g, ''),
    }).sign()
    const headers = Object.fromEntries(signed.headers)
    const secrets = [credentials.secretAccessKey, credentials.sessionToken]
    const reply = await this.transport.send({
      method,
      url,
      headers,
      body,
      signal,
      isStreamed,
      secrets,
    })
    const lacksResult = result !== undefined && elementsIn(reply.text, result).length === 0
    if (!lacksResult && (method !== 'PUT' || reply.stream.headers.etag)) return reply
    throw new BucketError(
      'bucket-refused',
      `${url.origin} does not respond like S3: check AWS_ENDPOINT_URL`,
    )
  }
}

/** The signature covers the SHA-256. Bulk deletions and buckets with Object Lock demand the MD5. */
function checksumsOf(body: Uint8Array): Record<string, string> {
  return {
    'x-amz-content-sha256': createHash('sha256').update(body).digest('hex'),
    ...(body.length > 0 && { 'content-md5': createHash('md5').update(body).digest('base64') }),
  }
}
