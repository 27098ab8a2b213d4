// Sends requests to S3, and repeats those that fail for a passing reason: an outage, credentials
// that have been rotated, or a wrong clock.

import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs } from '../../../../server/client/calls/retry.ts'
import { durationText } from '../../../cluster-state/format.ts'
import type { Supervision } from '../storage/storage.ts'
import { BucketError, hasStatus, isUploadLost, UNKNOWN_CA } from './bucket-error.ts'
import type { Connection, Input, Operation, Output } from './connection.ts'
import { variable } from './endpoint.ts'

/** With their pauses, these attempts last about 45 s. */
const ATTEMPTS = 15
const BACKOFF_MS_MAX = 10_000
/** A server that has never responded is more likely mistyped than down. */
const FIRST_CONTACT_ATTEMPTS = 3
/** Single failures are routine in S3, so only this attempt's failure gets a warning. */
const WARNING_ATTEMPT = 5
/** Shorter than one timeout, and longer than the retries of a routine failure. */
const OBSTACLE_MS = 20_000
const CLEANUP_MS = 10_000
/** Servers accept a signature whose time is off by 5 minutes or more. */
const SKEW_MS_MAX = 60_000
/** Servers differ in their status for credentials that they do not accept. */
const REJECTED_STATUSES = [400, 401, 403]
const ACTIONS: Readonly<Record<Operation, string>> = {
  GetObject: 'read',
  ListObjectsV2: 'read',
  PutObject: 'write',
  CreateMultipartUpload: 'write',
  UploadPart: 'write',
  CompleteMultipartUpload: 'write',
  AbortMultipartUpload: 'delete',
  DeleteObject: 'delete',
  DeleteObjects: 'delete in',
}

export class S3Client {
  supervision: Supervision | null = null
  readonly attemptsMax: number
  /** The features that the server has refused, so that they are not tried again. */
  readonly lacks = new Set<'bulk deletion' | `If-None-Match on ${Operation}`>()
  private readonly env: NodeJS.ProcessEnv
  private opening: Promise<Connection> | null = null
  /** Null before the first request. */
  private connection: Connection | null = null
  /** What is added to this machine's time in signatures. */
  private correctionMs = 0

  constructor(env: NodeJS.ProcessEnv) {
    this.env = env
    this.attemptsMax = Number(variable(env, 'AWS_MAX_ATTEMPTS') ?? ATTEMPTS)
    if (!Number.isInteger(this.attemptsMax) || this.attemptsMax < 1) {
      throw new RangeError('AWS_MAX_ATTEMPTS must be a whole number of at least 1')
    }
  }

  /** The server's time, or this machine's before the first response; ms since 1970. */
  now(): number {
    return this.connection?.transport.serverTime ?? Date.now()
  }

  warn(text: string): void {
    this.supervision?.onWarning(text)
  }

  /**
   * Resolves to a success. `path` is s3://BUCKET or s3://BUCKET/KEY. A request may take effect more
   * than once. The first rejects with a RangeError for a mistake in the settings.
   */
  async send<Name extends Operation>(
    operation: Name,
    path: string,
    input: Input<Name>,
    signal = this.supervision?.signal,
  ): Promise<Output<Name>> {
    const connection = await this.connect()
    const startedAt = performance.now()
    let isRenewed = false
    for (let attempt = 1; ; attempt++) {
      try {
        const { correctionMs } = this
        return await connection.send({ operation, path, input, correctionMs, signal })
      } catch (error) {
        if (!(error instanceof BucketError)) throw error
        error.message = `cannot ${ACTIONS[operation]} ${path}: ${error.message}`
        if (!isRenewed && REJECTED_STATUSES.includes(error.status)) {
          isRenewed = true
          this.renewSigning()
          continue
        }
        // After a conflict, AWS lets a PUT be repeated, but not the completion of an upload.
        if (operation === 'CompleteMultipartUpload' && isUploadLost(error)) throw error
        if (!this.mayRetry(error, attempt)) throw error
        if (attempt === WARNING_ATTEMPT) this.warn(`${error.message}; retrying`)
        if (performance.now() - startedAt >= OBSTACLE_MS) this.supervision?.onObstacle?.(error)
        await sleep(backoffMs(attempt, BACKOFF_MS_MAX), undefined, { signal })
      }
    }
  }

  /** Deletes a temporary object or an upload, even after an interruption. A failure is only a warning. */
  async cleanUp(path: string, UploadId?: string): Promise<void> {
    const signal = AbortSignal.timeout(CLEANUP_MS)
    try {
      if (UploadId === undefined) await this.send('DeleteObject', path, {}, signal)
      else await this.send('AbortMultipartUpload', path, { UploadId }, signal)
    } catch (error) {
      if (hasStatus(error, 404)) return
      const what = UploadId === undefined ? 'temporary object' : 'unfinished upload of'
      const cause = error instanceof BucketError && error.reason ? ` (${error.reason})` : ''
      this.warn(`the ${what} ${path} could not be deleted${cause}`)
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
    return error.reason !== UNKNOWN_CA && !(isRejected && this.connection?.credentials.isFixed)
  }

  private async connect(): Promise<Connection> {
    this.opening ??= import('./connection.ts').then(({ Connection }) =>
      Connection.open(this.env, text => this.warn(text)),
    )
    this.connection = await this.opening
    return this.connection
  }

  private mayRetry({ code, status }: BucketError, attempt: number): boolean {
    if (code === 'bucket-refused' || attempt >= this.attemptsMax) return false
    const hasResponded = typeof this.connection?.transport.serverTime === 'number'
    return status !== 0 || hasResponded || attempt < FIRST_CONTACT_ATTEMPTS
  }

  /** Servers differ in their codes for a wrong clock and for old credentials, so both are mended. */
  private renewSigning(): void {
    this.connection?.credentials.renewSoon()
    const behindMs = this.now() - Date.now()
    if (Math.abs(behindMs - this.correctionMs) < SKEW_MS_MAX) return
    this.correctionMs = behindMs
    const skew = `${durationText(1000 * Math.abs(behindMs))} ${behindMs > 0 ? 'behind' : 'ahead of'}`
    this.warn(`this machine's clock is ${skew} the bucket's, whose time signs the requests`)
  }
}
