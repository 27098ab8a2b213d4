// Failures of a bucket. None is a BackupError, because an outage must never pass for a damaged
// backup, which a restore or pruning would skip.

/** `reason` is S3's error code, such as NoSuchKey. */
type Details = { readonly status?: number; readonly reason?: string; readonly cause?: unknown }

type Rejection = {
  readonly origin: string
  readonly status: number
  readonly reason: string
  readonly said: string
  /** The bucket's region, if the server names it. */
  readonly region?: string | undefined
}

/** What the SDK throws for a response. The capitalized fields are those of the response's XML. */
type SdkError = Error & {
  readonly $response?: { origin: string; statusCode: number; headers: Record<string, string> }
  readonly $metadata?: { httpStatusCode?: number }
  readonly Code?: string
  readonly Region?: string
}

/** The `reason` of a BucketError for a certificate from a CA that is not trusted. */
export const UNKNOWN_CA = 'UnknownCa'

const MESSAGE_LENGTH_MAX = 400
/** So are all statuses from 500 on, except for 501. */
const TRANSIENT_STATUSES = [408, 429]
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

/** Describes the SDK's error for a response. Servers may echo the request, so `secrets` are blanked. */
export function translated(error: SdkError, secrets: readonly string[]): Error {
  const { $response: response, Code: reason = '' } = error
  if (response === undefined) {
    // The SDK makes up a status for the empty response to an upload's completion.
    const status = error.$metadata?.httpStatusCode
    if (status === undefined) return error
    return errorOf({ origin: 'the server', status, reason, said: error.message })
  }
  const said = secrets
    .filter(secret => secret !== '')
    .reduce((rest, secret) => rest.replaceAll(secret, '…'), reason && error.message)
  const region = response.headers['x-amz-bucket-region'] ?? error.Region
  return errorOf({ origin: response.origin, status: response.statusCode, reason, said, region })
}

export function errorOf(rejection: Rejection): BucketError {
  const { origin, reason, region = '' } = rejection
  const status = reason === 'AccessDenied' ? 403 : rejection.status
  // The SDK has this text for an error without a message.
  const said = rejection.said.replace(/^UnknownError$/, '').slice(0, MESSAGE_LENGTH_MAX)
  const isTransient =
    (status >= 500 && status !== 501) ||
    TRANSIENT_STATUSES.includes(status) ||
    (status === 200 && reason !== '') ||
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

/** Describes a request without a response. */
export function unreachable(origin: string, cause: NodeJS.ErrnoException): BucketError {
  const { code = '', name, message } = cause
  if (/CERT|UNABLE_TO_VERIFY/.test(code)) {
    const isCaUnknown = /SELF_SIGNED|UNABLE_TO/.test(code)
    const advice = isCaUnknown ? '; give its CA with AWS_CA_BUNDLE' : ''
    return new BucketError('bucket-refused', `${origin} is not trusted: ${message}${advice}`, {
      cause,
      ...(isCaUnknown && { reason: UNKNOWN_CA }),
    })
  }
  const said = name === 'TimeoutError' && code === '' ? 'timed out' : message || code
  const detail = code === 'EPROTO' ? 'the TLS handshake failed; is it http://?' : said
  return new BucketError('bucket-unavailable', `no response from ${origin}: ${detail}`, { cause })
}
