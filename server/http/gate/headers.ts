// What the headers of a request ask for, strictly: what is not understood completely is refused, never
// guessed, and refusals repeat no value of the request.

import { createHash } from 'node:crypto'
import { CLIENT_OUTSTANDING_MAX, REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { Numbering } from '../../client/numbering.ts'
import type { RequestId } from '../../replica/session.ts'
import type { Condition } from '../../shardkv/kv/operation.ts'
import type { Answer, Exchange } from '../exchange.ts'
import { NUMBER_MAX, NUMBERED_MAX, REQUEST_TIMEOUT_MS_MAX } from './bounds.ts'
import { scoped } from './labels.ts'
import { type Problem, problem } from './problem.ts'

/** Version, ids, flags, and what later versions have behind them. */
const TRACE_PARENT =
  /^(?!ff)([0-9a-f]{2})-((?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/
/** As much as all that pass it on have to keep. */
const TRACE_STATE = /^[\t -~]{1,512}$/

/** What the headers of a request say about its way. */
export type Terms = {
  /** The client routes by itself: answer here, or tell it where to go. */
  readonly isDirect: boolean
  readonly deadlineMs: number
}

export function termsOf(exchange: Exchange): Terms | Problem {
  const isDirect = isDirectAsked(exchange)
  if (typeof isDirect !== 'boolean') return isDirect
  const deadlineMs = deadlineOf(exchange)
  if (typeof deadlineMs !== 'number') return deadlineMs
  return { isDirect, deadlineMs }
}

/** `Shardglass-Direct: 1`. */
function isDirectAsked(exchange: Exchange): boolean | Problem {
  const header = exchange.header('shardglass-direct')
  if (header === undefined || header === '0') return false
  return header === '1' ? true : problem('bad-request', 'Shardglass-Direct must be 0 or 1')
}

/** `Shardglass-Timeout-Ms`, or the default. */
function deadlineOf(exchange: Exchange): number | Problem {
  const header = exchange.header('shardglass-timeout-ms')
  if (header === undefined) return REQUEST_TIMEOUT_MS
  const deadlineMs = exactNumber(/^[1-9]\d{0,5}$/.exec(header)?.[0])
  if (deadlineMs !== null && deadlineMs <= REQUEST_TIMEOUT_MS_MAX) return deadlineMs
  return problem('bad-request', `Shardglass-Timeout-Ms must be 1 to ${REQUEST_TIMEOUT_MS_MAX}`)
}

/**
 * A valid W3C trace parent, null otherwise: an invalid one is to be ignored, not refused. Of a later version
 * that is known which this one has: the ids, and whether the caller keeps its part.
 */
export function traceParentOf(exchange: Exchange): string | null {
  const header = exchange.header('traceparent')
  if (header === undefined) return null
  const [, version, ids, flags = '', more] = TRACE_PARENT.exec(header) ?? []
  if (version === undefined) return null
  if (version === '00') return more === undefined ? header : null
  return `00-${ids}-0${Number.parseInt(flags, 16) & 1}`
}

/** What the systems before this one have written down beside it; null: nothing. */
export function traceStateOf(exchange: Exchange): string | null {
  const header = exchange.header('tracestate')
  return header !== undefined && TRACE_STATE.test(header) ? header : null
}

/**
 * What is sent in parts, or packed for its way, would be stored as if it were the whole: null when a body
 * is all that there is.
 */
export function partProblem(exchange: Exchange): Problem | null {
  if (exchange.header('content-range') !== undefined) {
    const detail = 'Content-Range is not supported: send the whole value (curl: leave out -C)'
    return problem('bad-request', detail)
  }
  const transfer = exchange.header('transfer-encoding') ?? 'chunked'
  if (transfer.toLowerCase() === 'chunked') return null
  return problem('unsupported-media-type', 'Transfer-Encoding can only be chunked: send it plain')
}

/** A body that is compressed would be stored as it is; null when it is not. */
export function encodingProblem(exchange: Exchange): Problem | null {
  const encoding = exchange.header('content-encoding')
  if (encoding === undefined || encoding.toLowerCase() === 'identity') return null
  return problem('unsupported-media-type', 'Content-Encoding is not supported: send it plain')
}

/** Null for none, and for one that JavaScript would round. */
export function exactNumber(digits: string | undefined): number | null {
  if (digits === undefined) return null
  const value = Number(digits)
  return value <= NUMBER_MAX ? value : null
}

// Conditional requests (RFC 9110 §13): what the entity tags in If-Match and If-None-Match ask of a key or
// of the configuration. A tag is a version in quotes; version 0 means that the key is absent.

const VERSION_TAG = /^(W\/)?"(\d{1,16})"$/
const CONFIG_TAG = /^(W\/)?"config-(\d{1,16})"$/
export const NO_CONDITION: Condition = { type: 'none' }

/** What a list of tags asks for: one of the versions. */
export type AnyOf<T> = { readonly first: T; readonly others: readonly T[] }

/** No key and no configuration has it: such a condition fails, and its answer says what is there. */
const NEVER = NUMBER_MAX

/** `If-Match: "v", …`, `If-Match: *`, `If-None-Match: *`, or none of them. */
export function conditionsOf(exchange: Exchange): AnyOf<Condition> | Problem {
  const match = exchange.header('if-match')
  const noneMatch = exchange.header('if-none-match')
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

/** The condition among these that a key with this version, 0 for none, fulfils. */
export function fulfilledBy(
  version: number,
  conditions: readonly Condition[],
): Condition | undefined {
  return conditions.find(condition =>
    condition.type === 'ifVersion' ? condition.version === version : version === 0,
  )
}

/** All its tags were weak: they say that a value is about the same, and a write has to know. */
export function isNever(condition: Condition): boolean {
  return condition.type === 'ifVersion' && condition.version === NEVER
}

/** `If-Match: "config-N", …`; null when there is none. */
export function configConditionsOf(exchange: Exchange): AnyOf<number> | null | Problem {
  const match = exchange.header('if-match')
  if (match === undefined) return null
  const detail = 'If-Match must be "config-N" with the quotes'
  return strongNumbers(match, CONFIG_TAG) ?? problem('bad-request', detail)
}

/** The numbers in a list of tags but for weak ones, which match nothing here; null: it is no such list. */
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

/** The answer to a read whose answer has this tag, or 304; null where If-Match does not hold. */
export function judgedRead(exchange: Exchange, answer: Answer, etag: string): Answer | null {
  const match = exchange.header('if-match')
  if (match !== undefined && match !== '*' && !tagsOf(match).includes(etag)) return null
  const known = exchange.header('if-none-match')
  if (known === undefined) return answer
  const isKnown = known === '*' || tagsOf(known).some(tag => tag.replace(/^W\//, '') === etag)
  return isKnown ? { ...answer, status: 304, body: null } : answer
}

function tagsOf(header: string): readonly string[] {
  return header.split(',').map(tag => tag.trim())
}

// `Idempotency-Key`: by what a request is known when it comes again. The log knows a request by its client
// and a number that grows (session.ts). Whoever has no numbers, such as most gateways and libraries, draws
// a key for each request: it stands for a client with that request alone.

const NUMBERED = /^([A-Za-z0-9._-]{1,64})\/([1-9]\d{0,15})$/
/** A string of RFC 9651, as the drafts about this header have it. */
const QUOTED = /^"((?:[ !#-[\]-~]|\\["\\]){1,255})"$/
/** The same without its quotes. A slash would be a mistake in client/number, a comma a repeated header. */
const BARE = /^(?!.*[/,"\\])[ -~]{1,255}$/

/**
 * What the client calls its request, null when it gives it no name. Of numbered ones, what it says is over
 * (`Shardglass-Acked`) holds; else all but the last CLIENT_OUTSTANDING_MAX numbers.
 */
export function requestIdOf(exchange: Exchange): RequestId | null | Problem {
  const header = exchange.header('idempotency-key')
  const ackedHeader = exchange.header('shardglass-acked')
  if (header === undefined && ackedHeader === undefined) return null
  const found = NUMBERED.exec(header ?? '')
  const client = found?.[1]
  const number = exactNumber(found?.[2])
  if (client === undefined || number === null) {
    if (ackedHeader === undefined) return drawnOf(header ?? '')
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

/** The same for operations on keys, where the name is scoped by the token's prefix. */
export function sessionOf(exchange: Exchange): RequestId | null | Problem {
  const id = requestIdOf(exchange)
  if (id === null || 'code' in id || !exchange.grant) return id
  return scoped(id, exchange.grant.keyPrefix)
}

function drawnOf(header: string): RequestId | Problem {
  const name = BARE.exec(header)?.[0] ?? QUOTED.exec(header)?.[1]?.replace(/\\(.)/g, '$1')
  if (name !== undefined) return requestNamed(name)
  const detail =
    'Idempotency-Key must be client/number, such as worker-7/12, or up to 255 ASCII characters ' +
    'that are unique for each request, in double quotes if they include / or ,'
  return problem('bad-request', detail)
}

/** The same at every node: a request is repeated anywhere. */
export function requestNamed(name: string, label?: string): RequestId {
  const client = `k-${createHash('sha256').update(name).digest('base64url')}`
  return { client, number: 1, acked: 0, ...(label !== undefined && { label }) }
}

/** What writes are known by. */
export type Numbered = {
  readonly session: RequestId
  /** Whether the node has chosen it. */
  readonly isOwn: boolean
  /** Their outcomes are told: they are not sent again. */
  release(): void
}

/**
 * The client's number, or else the node's own: so that it can repeat a write at another replica, and each
 * still runs at most once. `count` numbers follow each other. Null when too many writes are under way.
 */
export function numberedBy(own: Numbering, given: RequestId | null, count = 1): Numbered | null {
  if (given !== null) return { session: given, isOwn: false, release: () => {} }
  if (own.outstanding + count > NUMBERED_MAX) return null
  const numbers = own.take(count)
  const { client, first: number } = numbers
  const release = (): void => own.release(numbers, count)
  return { session: { client, number, acked: own.acked(numbers) }, isOwn: true, release }
}

export const TOO_MANY_WRITES = problem('overloaded', 'too many writes are in progress on this node')
