// What went wrong. Whoever catches the client library's one error knows whether the request may still take
// effect: `not_applied` is certain, `unknown` means it was sent and its answer was lost. The server says it
// as problem+json; what does not parse is still an answer, whose status decides.

import { isRecord } from '../base/json.ts'

/** Whether a request that failed had an effect. */
export type Outcome = 'not_applied' | 'unknown'

export type ShardglassErrorFields = {
  /** A code of the HTTP API (`no-leader`, `forbidden`, …), or `timeout`, `aborted`, `unreachable`. */
  readonly code: string
  readonly outcome: Outcome
  readonly detail: string
  /** HTTP status of the last answer; null where none came. */
  readonly status?: number | null
  readonly cause?: unknown
}

/** A request that failed for good, after all retries that its deadline allowed. */
export class ShardglassError extends Error {
  override readonly name = 'ShardglassError'
  readonly code: string
  readonly outcome: Outcome
  readonly detail: string
  readonly status: number | null

  constructor(fields: ShardglassErrorFields) {
    const { code, outcome, detail, status = null, cause } = fields
    super(`${code}: ${detail}`, cause === undefined ? undefined : { cause })
    this.code = code
    this.outcome = outcome
    this.detail = detail
    this.status = status
  }

  /** The same failure after an attempt whose effect is not known. */
  asUnknown(): ShardglassError {
    if (this.outcome === 'unknown') return this
    const { code, detail, status, cause } = this
    return new ShardglassError({ code, detail, status, cause, outcome: 'unknown' })
  }
}

/** What a refusal says, as far as it is understood. */
export type Problem = {
  readonly code: string
  readonly detail: string
  /** Null where the answer does not say: the request cannot have changed anything, or a proxy spoke. */
  readonly outcome: Outcome | null
  /** Of a refusal that names the owner of the key. */
  readonly config: number | null
  readonly gid: number | null
  /** Replica id of the leader, position in `servers`. */
  readonly leader: number | null
  /** Of a condition that did not hold: the key's version. */
  readonly version: number | null
  /** … and the key, where there were several. */
  readonly key: string | null
  /** The server expects this rejection to pass within seconds. */
  readonly isTransient: boolean
}

/** The error for a problem with `isTransient`. Not part of the package's exports. */
export class TransientError extends ShardglassError {}

const PREFIX = 'urn:shardglass:'

/** Never throws. */
export function readProblem(status: number, body: Buffer | string): Problem {
  return problemOf(status, parse(body.toString()))
}

/** From a parsed problem, as results of a batch carry it. */
export function problemOf(status: number, value: unknown): Problem {
  const fields = isRecord(value) ? value : {}
  const { type, title, detail, outcome } = fields
  const code =
    typeof type === 'string' && type.startsWith(PREFIX) ? type.slice(PREFIX.length) : null
  return {
    code: code ?? `http-${status}`,
    detail: firstText(detail, title) ?? `the server responded with ${status}`,
    outcome: outcome === 'unknown' || outcome === 'not_applied' ? outcome : null,
    config: wholeNumber(fields.config),
    gid: wholeNumber(fields.gid),
    leader: wholeNumber(fields.leader),
    version: wholeNumber(fields.version),
    key: firstText(fields.key),
    isTransient: fields.isTransient === true,
  }
}

/** `isWrite`: an answer that is silent about its outcome may come from a proxy after the fact. */
export function errorOf(problem: Problem, status: number, isWrite: boolean): ShardglassError {
  const isSilentFailure = problem.outcome === null && !isRejection(status)
  const outcome = problem.outcome ?? (isWrite && isSilentFailure ? 'unknown' : 'not_applied')
  const Kind = problem.isTransient ? TransientError : ShardglassError
  return new Kind({ code: problem.code, detail: problem.detail, outcome, status })
}

/** Whether the status alone shows that a request was not run. Proxies send 408 and 499 when they stop waiting. */
function isRejection(status: number): boolean {
  return status >= 300 && status < 500 && status !== 408 && status !== 499
}

/** Nobody could be asked. */
export function noGroup(detail: string): ShardglassError {
  return new ShardglassError({ code: 'no-group', detail, outcome: 'not_applied' })
}

/** An answer that does not tell what was done. */
export function notUnderstood(
  base: string,
  status: number | null,
  isWrite: boolean,
): ShardglassError {
  const detail = `${base} sent an invalid response`
  const outcome = isWrite ? 'unknown' : 'not_applied'
  return new ShardglassError({ code: 'bad-answer', detail, outcome, status })
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null // not JSON: the status alone speaks
  }
}

function wholeNumber(value: unknown): number | null {
  return typeof value === 'number' && Number.isSafeInteger(value) ? value : null
}

function firstText(...values: readonly unknown[]): string | null {
  for (const value of values) if (typeof value === 'string') return value
  return null
}
