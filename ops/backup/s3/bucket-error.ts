// Failures of a bucket. None is a BackupError, because an outage must never pass for a damaged
// backup, which a restore or pruning would skip.

import { textIn } from './xml.ts'

/** `reason` is S3's error code, such as NoSuchKey. */
type Details = { readonly status?: number; readonly reason?: string; readonly cause?: unknown }

export type Rejection = {
  readonly status: number
  readonly text: string
  /** The bucket's region, if the server names it. */
  readonly region: string
}

const MESSAGE_LENGTH_MAX = 400
/** So are all statuses from 500 on, except for 501. */
const TRANSIENT_STATUSES = [200, 408, 429]
const TRANSIENT_REASONS = [
  'BadDigest',
  'ConditionalRequestConflict',
  'IDPCommunicationError',
  'OperationAborted',
  'RequestTimeout',
  'Throttling',
]
/** The codes after which a multipart upload cannot be completed. */
const UPLOAD_LOST_REASONS = ['ConditionalRequestConflict', 'InvalidPart', 'NoSuchUpload']
const ADVICE: Readonly<Record<string, string>> = {
  '': 'check that AWS_ENDPOINT_URL names an S3 API',
  AccessDenied: 'check the credentials and their policy',
  AuthorizationHeaderMalformed: 'check AWS_REGION',
  ExpiredToken: 'renew the credentials',
  InvalidAccessKeyId: 'check the access key and AWS_ENDPOINT_URL',
  NoSuchBucket: 'check its name, or create it',
  SignatureDoesNotMatch: 'check the secret key',
}

export class BucketError extends Error {
  override readonly name = 'BucketError'
  /** Only a request that failed with `bucket-unavailable` is worth repeating as it is. */
  readonly code: 'bucket-refused' | 'bucket-unavailable'
  /** 0 without a response. */
  readonly status: number
  readonly reason: string

  constructor(code: BucketError['code'], message: string, details: Details = {}) {
    super(message, { cause: details.cause })
    this.code = code
    this.status = details.status ?? 0
    this.reason = details.reason ?? ''
  }
}

export function hasStatus(error: unknown, ...statuses: readonly number[]): error is BucketError {
  return error instanceof BucketError && statuses.includes(error.status)
}

/** Whether the server lacks the request or one of its headers. Not all say so with 501. */
export function isUnsupported(error: unknown): boolean {
  const reasons = ['NotImplemented', 'InvalidArgument', 'InvalidRequest']
  return hasStatus(error, 501) || (hasStatus(error, 400) && reasons.includes(error.reason))
}

/** Whether the file can be stored only by uploading all of it again. */
export function isUploadLost({ reason }: BucketError): boolean {
  return UPLOAD_LOST_REASONS.includes(reason)
}

/** Describes an error response. Servers may echo the request, so `secrets` are blanked. */
export function errorOf(
  { status, text, region }: Rejection,
  { origin }: URL,
  secrets: readonly string[],
): BucketError {
  const reason = textIn(text, 'Code')
  const said = secrets
    .filter(secret => secret !== '')
    .reduce((rest, secret) => rest.replaceAll(secret, '…'), textIn(text, 'Message'))
    .slice(0, MESSAGE_LENGTH_MAX)
  const isTransient =
    (status >= 500 && status !== 501) ||
    TRANSIENT_STATUSES.includes(status) ||
    TRANSIENT_REASONS.includes(reason)
  const isMisdirected = region !== '' && (status < 400 || reason === 'AuthorizationHeaderMalformed')
  const advice = isMisdirected ? `set AWS_REGION=${region}` : ADVICE[reason]
  const response = [status, reason, said && `(${said})`].filter(Boolean).join(' ')
  const message = `${origin} responds ${response}${advice && !isTransient ? `: ${advice}` : ''}`
  return new BucketError(isTransient ? 'bucket-unavailable' : 'bucket-refused', message, {
    status,
    reason,
  })
}
