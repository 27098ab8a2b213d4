// Validates the arguments of the client library before anything is queued. Types are not enough:
// parsed JSON and plain JavaScript can pass any value.

import { brandError } from './error-brand.ts'
import type { Outcome } from './problem.ts'

/** The arguments of a call are invalid. Nothing was sent, and a retry would fail the same way. */
export class ArgumentError extends TypeError {
  readonly code = 'bad-request'
  readonly outcome: Outcome = 'not_applied'
  readonly status = null
  readonly detail: string

  constructor(detail: string) {
    super(detail)
    this.detail = detail
  }
}
brandError(ArgumentError, 'ArgumentError')

/** Returns null for a valid value, otherwise what was expected, such as 'a whole number'. */
type Check = (value: unknown) => string | null
export type OptionChecks = ReadonlyMap<string, Check>

/** The default for omitted options. `checkOptions` recognizes this object and skips its checks. */
export const NO_OPTIONS = Object.freeze({})

/** Throws on an unknown or invalid option. An undefined option counts as omitted. */
export function checkOptions(given: unknown, checks: OptionChecks): void {
  if (given === NO_OPTIONS) return
  if (!isObject(given)) throw new ArgumentError(`options must be an object, not ${kindOf(given)}`)
  for (const name in given) {
    if (!checks.has(name)) throw new ArgumentError(unknownText(name, checks))
  }
  for (const [name, check] of checks) {
    const value = given[name]
    const wanted = value === undefined ? null : check(value)
    if (wanted !== null) throw new ArgumentError(`${name} must be ${wanted}, not ${kindOf(value)}`)
  }
}

export function checkArgument(name: string, value: unknown, check: Check): void {
  const wanted = check(value)
  if (wanted !== null) throw new ArgumentError(`${name} must be ${wanted}, not ${kindOf(value)}`)
}

export const isText: Check = value =>
  typeof value === 'string' && value.isWellFormed() ? null : 'a string of valid Unicode'

export const isBoolean: Check = value => (typeof value === 'boolean' ? null : 'true or false')

export const isWhole: Check = value => (Number.isSafeInteger(value) ? null : 'a whole number')

/** Accepts a non-negative whole number, such as a key version or a configuration number. */
export const isCount: Check = value =>
  Number.isSafeInteger(value) && Number(value) >= 0 ? null : 'a non-negative whole number'

/** Accepts any duration in ms. With zero or less the call ends at once; Infinity means no limit. */
export const isMs: Check = value =>
  typeof value === 'number' && !Number.isNaN(value) ? null : 'a number of milliseconds'

export const isSignal: Check = value =>
  typeof value === 'object' &&
  value !== null &&
  'aborted' in value &&
  'addEventListener' in value &&
  typeof value.addEventListener === 'function'
    ? null
    : 'an AbortSignal'

export const isTexts: Check = value =>
  Array.isArray(value) && value.every(item => isText(item) === null) ? null : 'an array of strings'

export const isUrls: Check = value =>
  Array.isArray(value) && value.every(isBaseUrl)
    ? null
    : 'an array of URLs that begin with http:// or https://'

/**
 * Accepts a one-line token. Surrounding whitespace is allowed, because a token read from a file
 * often ends with a newline.
 */
export const isToken: Check = value =>
  typeof value === 'string' &&
  /^[\x21-\x7e\x80-\xff]+(?: +[\x21-\x7e\x80-\xff]+)*$/.test(value.trim())
    ? null
    : 'a token of one line'

export const isTraceParent: Check = value =>
  typeof value === 'string' && /^[\x20-\x7e]*$/.test(value) ? null : 'a W3C traceparent'

export const isPositiveMs: Check = value =>
  Number(value) > 0 ? isMs(value) : 'more than 0 milliseconds'

/** PEM text with one or more CA certificates, or several such texts. */
export type Ca = string | Uint8Array | readonly (string | Uint8Array)[]

/**
 * Accepts only PEM text: Node silently ignores anything else, such as a path, and then trusts no
 * server.
 */
export const isCa: Check = value => {
  const items = [value].flat()
  return items.length > 0 && items.every(item => pemOf(item).includes('BEGIN CERTIFICATE'))
    ? null
    : 'the contents of a PEM file with CA certificates'
}

/** The TLS settings for a client's option `ca`. */
export function tlsSettingsOf(ca: Ca | undefined): { readonly ca: string[] } | null {
  return ca === undefined ? null : { ca: [ca].flat().map(pemOf) }
}

function pemOf(item: unknown): string {
  if (typeof item === 'string') return item
  return ArrayBuffer.isView(item)
    ? Buffer.from(item.buffer, item.byteOffset, item.byteLength).toString()
    : ''
}

/** Any text is accepted: a context often comes from a stranger's header, and must fail no call. */
export const TRACE_OPTIONS: OptionChecks = new Map([
  ['traceParent', isText],
  ['traceState', isText],
])

export const CALL_OPTIONS: OptionChecks = new Map([
  ['timeoutMs', isMs],
  ['signal', isSignal],
  ...TRACE_OPTIONS,
])

/** The options common to Clerk and ShardmasterClient. */
export const CLIENT_OPTIONS: OptionChecks = new Map([
  ['shardmasters', isUrls],
  ['token', value => isToken(resultOf(value))],
  ['ca', value => isCa(resultOf(value))],
  ['allowHttp', isBoolean],
  ['timeoutMs', isMs],
  ['attemptTimeoutMs', isPositiveMs],
  ['traceParent', isTraceParent],
])

function resultOf(value: unknown): unknown {
  return typeof value === 'function' ? value() : value
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return Object.prototype.toString.call(value) === '[object Object]'
}

/** Describes a value for an error message. Never quotes a string, which may be a secret. */
export function kindOf(value: unknown): string {
  if (value === null || value === undefined) return String(value)
  if (typeof value === 'number') return String(value)
  if (typeof value === 'string') return value === '' ? 'an empty string' : 'this string'
  if (Array.isArray(value) && value.length === 1 && !isObject(value[0]) && !Array.isArray(value[0]))
    return `an array with ${kindOf(value[0])}`
  if (typeof value === 'object') return `an object (${tagOf(value)})`
  return `a ${typeof value}`
}

function tagOf(value: object): string {
  return Object.prototype.toString.call(value).slice(8, -1)
}

function isBaseUrl(value: unknown): boolean {
  if (typeof value !== 'string' || !URL.canParse(value)) return false
  return /^https?:$/.test(new URL(value).protocol)
}

function unknownText(name: string, checks: OptionChecks): string {
  const known = [...checks.keys()].join(', ')
  const isCondition = checks.has('condition') && /^if[A-Z]/.test(name)
  const hint = isCondition ? `; conditions are given as { condition: { ${name}: … } }` : ''
  return `there is no option ${JSON.stringify(name)} here, only ${known}${hint}`
}

export function isFunction(value: unknown): string | null {
  return typeof value === 'function' ? null : 'a function'
}
