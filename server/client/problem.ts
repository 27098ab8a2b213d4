// The client library's error, and the decoding of the server's problem+json into it. A response
// whose body does not parse is judged by its status alone.

import { isRecord, jsonOf } from '../base/json.ts'
import type { ProblemCode } from '../base/problem-code.ts'
import { brandError } from './error-brand.ts'

/**
 * Whether a failed request had an effect. `not_applied`: certainly none. `unknown`: the request may
 * have been applied, or may still be.
 */
export type Outcome = 'not_applied' | 'unknown'

/** The codes that the library adds to those of the HTTP API. */
type ClientCode = 'aborted' | 'bad-answer' | 'tls' | 'unreachable'

/** The codes of docs/reference/error-codes.md. `http-502` and the like come from proxies. */
export type ErrorCode = ProblemCode | ClientCode | `http-${number}`

export type ShardglassErrorFields = {
  /**
   * A code of the HTTP API (`no-leader`, `forbidden`, …), or `timeout`, `aborted`, `unreachable`.
   */
  readonly code: string
  readonly outcome: Outcome
  readonly detail: string
  /** HTTP status of the last response; null if there was none. */
  readonly status?: number | null
  readonly cause?: unknown
}

/** A request that failed for good, after all retries that its deadline allowed. */
export class ShardglassError extends Error {
  override readonly name = 'ShardglassError'
  /** The kind of failure. A newer node may send a code that this library does not know. */
  readonly code: ErrorCode | (string & {})
  /** `unknown` if the request may have been applied, or may still be. */
  readonly outcome: Outcome
  /** The cause in words: the message without the code. */
  readonly detail: string
  /** HTTP status of the last response; null if there was none. */
  readonly status: number | null

  constructor(fields: ShardglassErrorFields) {
    const { code, outcome, detail, status = null, cause } = fields
    super(`${code}: ${detail}`, cause === undefined ? undefined : { cause })
    this.code = code
    this.outcome = outcome
    this.detail = detail
    this.status = status
  }

  /** The same error with the outcome `unknown`. */
  asUnknown(): ShardglassError {
    if (this.outcome === 'unknown') return this
    const { code, detail, status, cause } = this
    return new ShardglassError({ code, detail, status, cause, outcome: 'unknown' })
  }
}
brandError(ShardglassError, 'ShardglassError')

/** Whether `error` is a ShardglassError with one of these codes, which the compiler checks. */
export function hasCode<Code extends ErrorCode>(
  error: unknown,
  ...codes: readonly [Code, ...Code[]]
): error is ShardglassError & { readonly code: Code } {
  return error instanceof ShardglassError && codes.some(code => code === error.code)
}

/** The members of an error response that the client uses. */
export type Problem = {
  readonly code: string
  readonly detail: string
  /**
   * The outcome that the response states. Null if the request cannot change anything, or if a proxy
   * responded.
   */
  readonly outcome: Outcome | null
  /** In a redirect, the number of the node's configuration. */
  readonly config: number | null
  /** In a redirect, the group that owns the key. */
  readonly gid: number | null
  /** The replica id of the group's leader, if the node names one. */
  readonly leader: number | null
  /** For a failed condition: the key's current version. */
  readonly version: number | null
  /** For a failed condition in a transaction: the key. */
  readonly key: string | null
  /** Set if the leader could not have served the request in time: when to try again. */
  readonly retryAfterMs?: number
  /** Set if a delete by prefix broke off: the keys that it had deleted. */
  readonly deleted?: number
}

const PREFIX = 'urn:shardglass:'

/** Decodes the body of an error response. Never throws. */
export function readProblem(status: number, body: Buffer | string): Problem {
  return problemOf(status, jsonOf(body))
}

/** Reads a problem that is already parsed, as in the results of a batch. */
export function problemOf(status: number, value: unknown): Problem {
  const fields = isRecord(value) ? value : {}
  const { type, title, detail, outcome } = fields
  const retryAfterMs = wholeNumber(fields.retryAfterMs)
  const deleted = wholeNumber(fields.deleted)
  const code =
    typeof type === 'string' && type.startsWith(PREFIX) ? type.slice(PREFIX.length) : null
  const hint = status === 303 ? ': is this the port of the dashboard, and not of the API?' : ''
  return {
    code: code ?? `http-${status}`,
    detail: firstText(detail, title) ?? `the server responded with ${status}${hint}`,
    outcome: outcome === 'unknown' || outcome === 'not_applied' ? outcome : null,
    config: wholeNumber(fields.config),
    gid: wholeNumber(fields.gid),
    leader: wholeNumber(fields.leader),
    version: wholeNumber(fields.version),
    key: firstText(fields.key),
    ...(retryAfterMs !== null && { retryAfterMs }),
    ...(deleted !== null && { deleted }),
  }
}

/**
 * Converts an error response to the client's error. If the response to a write states no outcome
 * and its status is no clear rejection, the outcome is `unknown`: a proxy may have failed after
 * forwarding the write.
 */
export function errorOf(problem: Problem, status: number, isWrite: boolean): ShardglassError {
  const isSilentFailure = problem.outcome === null && !isRejection(status)
  const outcome = problem.outcome ?? (isWrite && isSilentFailure ? 'unknown' : 'not_applied')
  return new ShardglassError({ code: problem.code, detail: problem.detail, outcome, status })
}

/**
 * Whether the status alone shows that a request was not run. Proxies send 408 and 499 when they
 * stop waiting.
 */
function isRejection(status: number): boolean {
  return status >= 300 && status < 500 && status !== 408 && status !== 499
}

/** Whether a refusal is one of load, or of something that is no node: other addresses may differ. */
export function isAboutAddress(status: number, { code, retryAfterMs }: Problem): boolean {
  if (status === 429 || retryAfterMs !== undefined) return true
  return isRejection(status) && (code === 'not-found' || code.startsWith('http-'))
}

/** Whether a body is a JSON object, unlike the page that a proxy sends with a 200 of its own. */
export function isJsonObject(body: Buffer): boolean {
  return isRecord(jsonOf(body))
}

/** The error for a request that has no group to go to. */
export function noGroup(detail: string): ShardglassError {
  return new ShardglassError({ code: 'no-group', detail, outcome: 'not_applied' })
}

/** The error for a response that cannot be decoded. A write's outcome is then unknown. */
export function notUnderstood(
  base: string,
  status: number | null,
  isWrite: boolean,
  cause?: unknown,
): ShardglassError {
  const detail = `${base} sent an invalid response`
  const outcome = isWrite ? 'unknown' : 'not_applied'
  return new ShardglassError({ code: 'bad-answer', detail, outcome, status, cause })
}

function wholeNumber(value: unknown): number | null {
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : null
}

function firstText(...values: readonly unknown[]): string | null {
  for (const value of values) if (typeof value === 'string') return value
  return null
}
