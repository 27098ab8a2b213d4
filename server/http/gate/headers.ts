// Parses request headers strictly: a value that is not fully understood is rejected, never guessed
// at. Error messages do not echo values from the request.

import { createHash } from 'node:crypto'
import {
  BATCH_REQUEST_OPS_MAX,
  CLIENT_OUTSTANDING_MAX,
  REQUEST_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../base/limits.ts'
import type { Numbering } from '../../client/calls/numbering.ts'
import { formatCaller, TRACE_STATE } from '../../client/trace/callers.ts'
import type { RequestId } from '../../replica/session.ts'
import type { Condition } from '../../shardkv/kv/operation.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { NUMBER_MAX, NUMBERED_MAX } from './bounds.ts'
import { scoped } from './labels.ts'
import { type Problem, problem } from './problem.ts'

/** Captures the version, the ids, the flags, and any fields that later versions append. */
const TRACE_PARENT =
  /^(?!ff)([0-9a-f]{2})-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/

/** The gateway options that a request's headers select. */
export type RoutingOptions = {
  /** The client does its own routing: serve the request here or redirect the client. */
  readonly isDirect: boolean
  readonly deadlineMs: number
  /** How long to retry rejections, for a client that retries by itself. Default: to the deadline. */
  readonly retryMs?: number | undefined
  /** The name of the client's token, by which admission shares a leader's capacity. */
  readonly tokenName?: string
  /** Set if the client has sampled the request: see `Requester`. */
  readonly callers?: string
}

export function routingOf(exchange: Exchange): RoutingOptions | Problem {
  const isDirect = isDirectOf(exchange)
  if (typeof isDirect !== 'boolean') return isDirect
  const deadlineMs = deadlineOf(exchange)
  if (typeof deadlineMs !== 'number') return deadlineMs
  const retryMs = retryMsOf(exchange)
  if (typeof retryMs === 'object') return retryMs
  return withRequester(exchange, { isDirect, deadlineMs, retryMs })
}

/** Adds the token and the trace context of the request's client. */
export function withRequester(
  { grant, childTrace }: Exchange,
  { isDirect, deadlineMs, retryMs }: RoutingOptions,
): RoutingOptions {
  if (!grant) return { isDirect, deadlineMs, retryMs }
  const routing = { isDirect, deadlineMs, retryMs, tokenName: grant.name }
  if (!childTrace) return routing
  return { ...routing, callers: formatCaller(childTrace, BATCH_REQUEST_OPS_MAX) }
}

/** Parses `Shardglass-Direct`, with which a client says that it does its own routing. */
function isDirectOf(exchange: Exchange): boolean | Problem {
  const header = exchange.header('shardglass-direct')
  if (header === undefined || header === '0') return false
  return header === '1' ? true : problem('bad-request', 'Shardglass-Direct must be 0 or 1')
}

/** Parses `Shardglass-Timeout-Ms`. Returns the default timeout if the header is absent. */
function deadlineOf(exchange: Exchange): number | Problem {
  const header = exchange.header('shardglass-timeout-ms')
  if (header === undefined) return REQUEST_TIMEOUT_MS
  const deadlineMs = exactNumber(/^[1-9]\d{0,5}$/.exec(header)?.[0])
  if (deadlineMs !== null && deadlineMs <= REQUEST_TIMEOUT_MS_MAX) return deadlineMs
  return problem('bad-request', `Shardglass-Timeout-Ms must be 1 to ${REQUEST_TIMEOUT_MS_MAX}`)
}

/** Parses `Shardglass-Retry-Ms`. */
function retryMsOf(exchange: Exchange): number | undefined | Problem {
  const header = exchange.header('shardglass-retry-ms')
  if (header === undefined) return undefined
  const retryMs = exactNumber(/^(?:0|[1-9]\d{0,5})$/.exec(header)?.[0])
  if (retryMs !== null && retryMs <= REQUEST_TIMEOUT_MS_MAX) return retryMs
  return problem('bad-request', `Shardglass-Retry-Ms must be 0 to ${REQUEST_TIMEOUT_MS_MAX}`)
}

/**
 * Returns the request's W3C traceparent, or null if it is missing or invalid: the standard says to
 * ignore an invalid one. A later version is reduced to version 00: the ids and the sampled flag.
 */
export function traceParentOf(exchange: Exchange): string | null {
  const header = exchange.header('traceparent')
  if (header === undefined) return null
  const [, version, ids, flags = '', more] = TRACE_PARENT.exec(header) ?? []
  if (version === undefined) return null
  if (version === '00') return more === undefined ? header : null
  return `00-${ids}-0${Number.parseInt(flags, 16) & 1}`
}

/** Returns the request's W3C tracestate, or null if it is missing or invalid. */
export function traceStateOf(exchange: Exchange): string | null {
  const header = exchange.header('tracestate')
  return header !== undefined && TRACE_STATE.test(header) ? header : null
}

/**
 * Rejects a partial or transfer-encoded body, which would be stored as if it were the whole value.
 * Returns null for a complete, plain body.
 */
export function partialBodyProblem(exchange: Exchange): Problem | null {
  if (exchange.header('content-range') !== undefined) {
    const detail = 'Content-Range is not supported: send the whole value (curl: leave out -C)'
    return problem('bad-request', detail)
  }
  const transfer = exchange.header('transfer-encoding') ?? 'chunked'
  if (transfer.toLowerCase() === 'chunked') return null
  return problem('unsupported-media-type', 'Transfer-Encoding can only be chunked: send it plain')
}

/** Rejects a compressed body, which would be stored compressed. Otherwise returns null. */
export function encodingProblem(exchange: Exchange): Problem | null {
  const encoding = exchange.header('content-encoding')
  if (encoding === undefined || encoding.toLowerCase() === 'identity') return null
  return problem('unsupported-media-type', 'Content-Encoding is not supported: send it plain')
}

/** Returns null if there are no digits, or if the number exceeds NUMBER_MAX. */
export function exactNumber(digits: string | undefined): number | null {
  if (digits === undefined) return null
  const value = Number(digits)
  return value <= NUMBER_MAX ? value : null
}

// Conditional requests (RFC 9110 §13) on a key or the configuration. An entity tag in If-Match or
// If-None-Match is a version in quotes. Version 0 means that the key is absent.

const VERSION_TAG = /^(W\/)?"(\d{1,16})"$/
const CONFIG_TAG = /^(W\/)?"config-(\d{1,16})"$/
export const NO_CONDITION: Condition = { type: 'none' }

/** What compressing proxies append to a tag: `"7-gzip"`, Jetty's `"7--gzip"`, or `"7"-gzip`. */
const CODING_SUFFIX = /(?<=\d"?)(?:(?:--?|;)(?:gzip|br|zstd|deflate|df))+(?="|\s*(?:,|$))/g

/** Returns a header's tags as this node issued them. A version is the same in every encoding. */
export function tagsHeader(
  exchange: Exchange,
  name: 'if-match' | 'if-none-match',
): string | undefined {
  return exchange.header(name)?.replace(CODING_SUFFIX, '')
}

/** The alternatives in a list of tags. Any one of them satisfies the request. */
export type AnyOf<T> = { readonly first: T; readonly others: readonly T[] }

/**
 * A version that never occurs. A condition on it fails, and the response has the actual version.
 */
const NEVER = NUMBER_MAX

/** Parses `If-Match: "v", …`, `If-Match: *` or `If-None-Match: *`, if present. */
export function conditionsOf(exchange: Exchange): AnyOf<Condition> | Problem {
  const match = tagsHeader(exchange, 'if-match')
  const noneMatch = tagsHeader(exchange, 'if-none-match')
  if (match === undefined && noneMatch === undefined) return UNCONDITIONAL
  if (match !== undefined && noneMatch !== undefined) {
    return problem('bad-request', 'If-Match and If-None-Match exclude each other')
  }
  if (noneMatch !== undefined) {
    if (noneMatch === '*') return { first: { type: 'ifAbsent' }, others: [] }
    const detail = 'If-None-Match of a write can only be *: name the version to replace in If-Match'
    return problem('bad-request', detail)
  }
  if (match === '*') return { first: { type: 'ifPresent' }, others: [] }
  const versions = strongNumbers(match ?? '', VERSION_TAG)
  if (versions === null) {
    return problem('bad-request', 'If-Match must be * or versions in quotes, such as "7"')
  }
  return { first: versionCondition(versions.first), others: versions.others.map(versionCondition) }
}

const UNCONDITIONAL: AnyOf<Condition> = { first: NO_CONDITION, others: [] }

function versionCondition(version: number): Condition {
  return version === 0 ? { type: 'ifAbsent' } : { type: 'ifVersion', version }
}

/** Returns the first condition that a key at this version (0: absent) satisfies. */
export function fulfilledBy(
  version: number,
  conditions: readonly Condition[],
): Condition | undefined {
  return conditions.find(condition =>
    condition.type === 'ifVersion' ? condition.version === version : version === 0,
  )
}

/** Whether the condition came from weak tags only, which can never match for a write. */
export function isNever(condition: Condition): boolean {
  return condition.type === 'ifVersion' && condition.version === NEVER
}

/** Parses `If-Match: "config-N", …`. Returns null if the header is absent. */
export function configConditionsOf(exchange: Exchange): AnyOf<number> | null | Problem {
  const match = tagsHeader(exchange, 'if-match')
  if (match === undefined) return null
  const detail = 'If-Match must be "config-N" with the quotes'
  return strongNumbers(match, CONFIG_TAG) ?? problem('bad-request', detail)
}

/**
 * Parses a list of tags, skipping weak ones, which never match. Returns null if it is malformed.
 */
function strongNumbers(header: string, pattern: RegExp): AnyOf<number> | null {
  const numbers: number[] = []
  for (const tag of header.split(',')) {
    const [, weak, digits] = pattern.exec(tag.trim()) ?? []
    const number = exactNumber(digits)
    if (number === null) return null
    if (weak === undefined) numbers.push(number)
  }
  const [first = NEVER, ...others] = numbers
  return { first, others }
}

/** Applies a read's conditions. Returns the response, a 304, or null if If-Match fails. */
export function conditionalRead(
  exchange: Exchange,
  response: HttpResponse,
  etag: string,
): HttpResponse | null {
  const match = tagsHeader(exchange, 'if-match')
  if (match !== undefined && match !== '*' && !tagsOf(match).includes(etag)) return null
  const known = tagsHeader(exchange, 'if-none-match')
  if (known === undefined) return response
  const isKnown = known === '*' || tagsOf(known).some(tag => tag.replace(/^W\//, '') === etag)
  return isKnown ? { ...response, status: 304, body: null } : response
}

function tagsOf(header: string): readonly string[] {
  return header.split(',').map(tag => tag.trim())
}

// `Idempotency-Key` identifies a request across retries. Sessions (replica/) identify a request by
// a client name and an increasing number. Most proxies and libraries send a random key for each
// request instead. Such a key is treated as a client that sends only one request.

/** A key of the form client/number. */
const NUMBERED = /^([A-Za-z0-9._-]{1,64})\/([1-9]\d{0,15})$/
/** A quoted string of RFC 9651, as the IETF draft of this header specifies. */
const QUOTED = /^"((?:[ !#-[\]-~]|\\["\\]){1,255})"$/
/** An unquoted key. A slash suggests a mistyped client/number, and a comma a repeated header. */
const BARE = /^(?!.*[/,"\\])[ -~]{1,255}$/

/**
 * Returns the id that the client gave the request, or null if it gave none. With a key of the form
 * client/number, `Shardglass-Acked` gives the number up to which the client will not retry. Without
 * that header, only the last CLIENT_OUTSTANDING_MAX numbers may be retried.
 */
export function requestIdOf(exchange: Exchange): RequestId | null | Problem {
  const header = exchange.header('idempotency-key')
  const ackedHeader = exchange.header('shardglass-acked')
  if (header === undefined && ackedHeader === undefined) return null
  const found = NUMBERED.exec(header ?? '')
  const client = found?.[1]
  const number = exactNumber(found?.[2])
  if (client === undefined || number === null) {
    if (ackedHeader === undefined) return idOfUniqueKey(header ?? '')
    return problem(
      'bad-request',
      'Shardglass-Acked requires an Idempotency-Key of the form client/number',
    )
  }
  if (ackedHeader === undefined) {
    return { client, number, acked: Math.max(0, number - CLIENT_OUTSTANDING_MAX) }
  }
  const acked = exactNumber(/^\d{1,16}$/.exec(ackedHeader)?.[0])
  if (acked === null || acked >= number) {
    return problem('bad-request', 'Shardglass-Acked must be a number below that of the request')
  }
  return { client, number, acked }
}

/** Like `requestIdOf` for key operations, where the id is scoped by the token's key prefix. */
export function sessionOf(exchange: Exchange): RequestId | null | Problem {
  const id = requestIdOf(exchange)
  if (id === null || 'code' in id || !exchange.grant) return id
  return scoped(id, exchange.grant.rights?.name ?? '')
}

function idOfUniqueKey(header: string): RequestId | Problem {
  const name = BARE.exec(header)?.[0] ?? QUOTED.exec(header)?.[1]?.replace(/\\(.)/g, '$1')
  if (name !== undefined) return requestNamed(name)
  const detail =
    'Idempotency-Key must be client/number, such as worker-7/12, or up to 255 ASCII characters ' +
    'that are unique for each request, in double quotes if they include / or ,'
  return problem('bad-request', detail)
}

/** Derives a request id from a name. Every node derives the same, since a retry may go anywhere. */
export function requestNamed(name: string, label?: string): RequestId {
  const client = `k-${createHash('sha256').update(name).digest('base64url')}`
  return { client, number: 1, acked: 0, ...(label !== undefined && { label }) }
}

/** The request id under which writes are submitted. */
export type AssignedId = {
  readonly session: RequestId
  /** Whether the node assigned the id, rather than the client. */
  readonly isFromNode: boolean
  /** Frees the numbers. Call it once the outcomes are known and the writes will not be resent. */
  release(): void
}

/**
 * Returns the client's id, or else assigns `count` consecutive numbers, so that the node can retry
 * a write at another replica and still run it at most once. Returns null if too many writes are in
 * flight.
 */
export function assignId(
  numbering: Numbering,
  given: RequestId | null,
  count = 1,
): AssignedId | null {
  if (given !== null) return { session: given, isFromNode: false, release: () => {} }
  if (numbering.outstanding + count > NUMBERED_MAX) return null
  const numbers = numbering.take(count)
  const { client, first: number } = numbers
  const release = (): void => numbering.release(numbers, count)
  return { session: { client, number, acked: numbering.acked(numbers) }, isFromNode: true, release }
}

export const TOO_MANY_WRITES = problem('overloaded', 'too many writes are in progress on this node')
