// The API's errors, as RFC 9457 problem+json. If the request could have changed state, `outcome` is
// `not_applied` (it certainly did not) or `unknown` (it may have, or still may).

import { randomBytes } from 'node:crypto'
import { unreachable } from '../../base/assert.ts'
import type { ProblemCode } from '../../base/problem-code.ts'

/** The HTTP status and the title of each error code. */
const TITLES = {
  'bad-request': [400, 'The request is invalid'],
  unauthorized: [401, 'A valid token is needed'],
  forbidden: [403, 'The token does not allow this'],
  'not-found': [404, 'No such resource'],
  'no-such-key': [404, 'The key is absent'],
  'method-not-allowed': [405, 'The method is not allowed here'],
  'request-timeout': [408, 'The request did not arrive in time'],
  conflict: [409, 'The change conflicts with the current state'],
  'lock-held': [409, 'Another client holds the lock'],
  // Not 5xx, which clients retry, nor 404 or 410, which they take for an absent key.
  'shard-lost': [409, "The shard's data was lost"],
  'session-expired': [410, 'The result for this Idempotency-Key has expired'],
  'condition-failed': [412, 'The condition does not hold'],
  'too-large': [413, 'The request is too large'],
  'unsupported-media-type': [415, 'The content type is not supported'],
  'expectation-failed': [417, 'The expectation is not supported'],
  'wrong-group': [421, 'Another replica or group serves this key'],
  'tls-required': [421, 'This port accepts only TLS'],
  'request-mismatch': [422, 'The Idempotency-Key was used for a different request'],
  'too-many-requests': [429, 'Too many failed authentication attempts'],
  'over-limit': [429, 'The token has reached a limit'],
  'quota-full': [409, 'The prefix has reached its quota'],
  'headers-too-large': [431, 'The request target or headers are too large'],
  internal: [500, 'The node failed to handle the request'],
  'no-leader': [503, 'No leader can be reached'],
  'no-group': [503, 'No group serves this shard'],
  'shard-moving': [503, 'The shard is moving to another group'],
  overloaded: [503, 'The node is overloaded'],
  'key-locked': [503, 'A transaction has locked the key'],
  'given-up': [503, 'The transaction timed out and was aborted'],
  'not-ready': [503, 'The node is not ready'],
  restoring: [503, 'The cluster is being restored from a backup'],
  'no-room': [503, 'There is not enough free space'],
  timeout: [504, 'The deadline was exceeded'],
  'disk-full': [507, 'The disk is full'],
} as const satisfies Readonly<Record<ProblemCode, readonly [number, string]>>

export type { ProblemCode }
export const PROBLEM_CODES: readonly string[] = Object.keys(TITLES)

/** Whether a failed request took effect. */
export type Outcome = 'not_applied' | 'unknown'

export type Problem = {
  readonly type: 'problem'
  readonly code: ProblemCode
  readonly detail: string
  /** Whether the request took effect. Null is reported as `not_applied`. */
  readonly outcome: Outcome | null
  /** Further members of the JSON body, such as `config` in a `wrong-group` problem. */
  readonly members: Readonly<Record<string, unknown>>
  /** Further response headers, as a flat list of names and values. */
  readonly headers: readonly string[]
}

export function isProblem(value: object): value is Problem {
  return 'type' in value && value.type === 'problem'
}

type ProblemOptions = Partial<Pick<Problem, 'outcome' | 'members' | 'headers'>>

const RETRY_AFTER: Readonly<Partial<Record<ProblemCode, string>>> = {
  'no-leader': '1',
  'no-group': '1',
  'shard-moving': '1',
  overloaded: '1',
  'key-locked': '1',
  'given-up': '1',
  'not-ready': '1',
  'over-limit': '1',
  'no-room': '5',
  restoring: '1',
}

/** Creates a problem. `detail` is for people, and must not repeat a value of the request. */
export function problem(code: ProblemCode, detail: string, options: ProblemOptions = {}): Problem {
  const retryAfter = RETRY_AFTER[code]
  const headers = options.headers ?? (retryAfter === undefined ? [] : ['Retry-After', retryAfter])
  const { outcome = null, members = {} } = options
  return { type: 'problem', code, detail, outcome, members, headers }
}

/** Results that a session stores: every attempt under the same key gets the same one. */
const STORED_RESULTS: ReadonlySet<ProblemCode> = new Set([
  'no-such-key',
  'condition-failed',
  'given-up',
])
const ATTEMPT_ONLY = {
  outcomeScope: 'attempt',
  outcomeDetail:
    'this attempt had no effect; an earlier one with this Idempotency-Key may have been applied',
} as const

/**
 * Adds a note that `not_applied` covers only this attempt. It is meant for requests with an
 * Idempotency-Key, whose earlier attempts this node knows nothing about.
 */
export function forAttempt(failure: Problem): Problem {
  if (failure.outcome === 'unknown' || STORED_RESULTS.has(failure.code)) return failure
  return { ...failure, members: { ...ATTEMPT_ONLY, ...failure.members } }
}

export function statusOf(failure: Problem): number {
  return TITLES[failure.code][0]
}

/** Members of the problem document. `mayChange`: the request could have changed something. */
export function problemBody(
  failure: Problem,
  mayChange: boolean,
): Readonly<Record<string, unknown>> {
  const [status, title] = TITLES[failure.code]
  const outcome = mayChange ? { outcome: failure.outcome ?? 'not_applied' } : {}
  const type = `urn:shardglass:${failure.code}`
  return { type, title, status, detail: failure.detail, ...outcome, ...failure.members }
}

/** Builds an error response. Its `instance` is unique, so that logs can refer to it. */
export function problemResponse(failure: Problem, mayChange: boolean) {
  const body = JSON.stringify({ ...problemBody(failure, mayChange), instance: nextInstance() })
  const headers = [...PROBLEM_HEADERS, ...failure.headers]
  return { status: statusOf(failure), headers, body, problem: failure.code }
}

/** A replica's rejection of a request, or `silence` if the deadline passed without a reply. */
type Rejection = {
  readonly type:
    | 'silence'
    | 'notLeader'
    | 'overloaded'
    | 'unknown'
    | 'requestMismatch'
    | 'sessionExpired'
}

/** The `detail` texts of `rejectionProblem`, which differ for keys and configurations. */
export type RejectionDetails = {
  /** No leader could be reached. */
  readonly unreached: string
  /** Advice for a request that timed out. */
  readonly repeat: string
  /** The Idempotency-Key was used for a different request. */
  readonly mismatch: string
  /** The stored result for the Idempotency-Key has expired. */
  readonly expired: string
  /** Leadership was lost while the request was in progress. */
  readonly lost: string
}

/**
 * Maps a replica's rejection, or a timeout, to a problem. Shared by the key and configuration
 * routes. If `isDefinite` is false, the request may still take effect.
 */
export function rejectionProblem(
  { type }: Rejection,
  isDefinite: boolean,
  details: RejectionDetails,
): Problem {
  const outcome = isDefinite ? 'not_applied' : 'unknown'
  switch (type) {
    case 'silence':
      if (!isDefinite) return problem('timeout', details.repeat, { outcome })
      return problem('no-leader', details.unreached, { outcome })
    case 'notLeader':
      return problem('no-leader', details.unreached, { outcome })
    case 'overloaded':
      return problem('overloaded', 'too many requests are queued on this node', { outcome })
    case 'unknown':
      return problem('timeout', details.lost, { outcome: 'unknown' })
    case 'requestMismatch':
      return problem('request-mismatch', details.mismatch, { outcome: 'not_applied' })
    case 'sessionExpired':
      return problem('session-expired', details.expired, { outcome: 'unknown' })
    default:
      return unreachable(type)
  }
}

/** Maps an error code of Node's HTTP parser to a problem. */
export function parserProblem(code: string | undefined): Problem {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return problem('headers-too-large', 'the request line and headers exceed the limit')
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return problem('too-large', 'the chunk extensions exceed the limit')
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return problem('request-timeout', 'the request was not complete in time')
    default:
      return problem('bad-request', 'this is not well-formed HTTP/1.1')
  }
}

const PROBLEM_HEADERS: readonly string[] = [
  'Content-Type',
  'application/problem+json',
  'Cache-Control',
  'no-store',
  'X-Content-Type-Options',
  'nosniff',
]

const PROCESS_TAG = randomBytes(6).toString('hex')
let instances = 0

function nextInstance(): string {
  instances += 1
  return `urn:shardglass:error:${PROCESS_TAG}-${instances}`
}
