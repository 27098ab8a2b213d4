// Parses the raw request target. URL parsers collapse dot segments, replace `\` and decode
// selectively, which could send a write to the wrong key. The routes therefore use the target as
// received, and a target that such a parser would rewrite is rejected.

import { isUtf8 } from 'node:buffer'
import type { ByteString } from '../../base/bytes.ts'
import { KEY_BYTES_MAX } from '../../base/limits.ts'
import { type Problem, problem } from './problem.ts'

/** Path and query as received; neither is decoded. */
export type Target = { readonly path: string; readonly query: string }

/** Parameter name → decoded value. */
export type Query = ReadonlyMap<string, ByteString>

const DOT_SEGMENT = /\/(?:\.|%2e){1,2}(?:\/|$)/i
const ABSOLUTE = /^https?:\/\/([^/?#]*)(.*)$/i
export const NO_QUERY: Query = new Map()

/** Splits any target without validating it, for the router. */
export function splitTarget(target: string): Target {
  const origin = target.startsWith('/') ? target : originForm(target)
  const mark = origin.indexOf('?')
  if (mark < 0) return { path: origin, query: '' }
  return { path: origin.slice(0, mark), query: origin.slice(mark + 1) }
}

/** Validates a target independently of its route. Returns null if it is valid. */
export function targetProblem(
  target: string,
  isOwnHost: (host: string) => boolean,
): Problem | null {
  if (!target.startsWith('/')) {
    const host = ABSOLUTE.exec(target)?.[1]
    if (host === undefined) return problem('bad-request', 'the request target is not a path')
    if (!isOwnHost(host)) return problem('bad-request', 'the request names a foreign host')
  }
  if (target.includes('#') || target.includes('\\')) {
    return problem('bad-request', 'the request target contains # or a backslash: percent-encode it')
  }
  // Cheap check first: almost no target has a segment that begins with a dot.
  const mayHaveDots = target.includes('/.') || target.includes('/%2')
  if (mayHaveDots && DOT_SEGMENT.test(splitTarget(target).path)) {
    return problem('bad-request', 'the path contains dot segments: give such a key as ?key=')
  }
  return null
}

/**
 * Parses a query string. In a key, `+` is a space, as URLSearchParams, Python and Go write it.
 * Unknown or repeated names are rejected: a `?` meant as part of a key would otherwise silently
 * select another key.
 */
export function parseQuery(query: string, allowed: readonly string[]): Query | Problem {
  if (query === '') return NO_QUERY
  const found = new Map<string, ByteString>()
  for (const part of query.split('&')) {
    const equals = part.indexOf('=')
    const name = equals < 0 ? part : part.slice(0, equals)
    if (!allowed.includes(name)) return unknownProblem(name, equals >= 0, allowed)
    if (found.has(name)) return problem('bad-request', `query parameter ${name} is given twice`)
    const text = equals < 0 ? '' : part.slice(equals + 1)
    const value = percentDecoded(isKeyName(name, allowed) ? text.replaceAll('+', ' ') : text)
    if (value === null) return problem('bad-request', `query parameter ${name} is badly escaped`)
    found.set(name, value)
  }
  return found
}

/** Repeats only a short word that has a value: anything else may be a token, or the end of a key. */
function unknownProblem(name: string, hasValue: boolean, allowed: readonly string[]): Problem {
  const isWord = hasValue && /^[a-z_-]{1,20}$/i.test(name)
  const names = allowed.length === 0 ? 'none' : allowed.join(', ')
  const text = `unknown query parameter${isWord ? ` "${name}"` : ''} (known here: ${names})`
  if (isWord && !/token|auth|key/i.test(name)) return problem('bad-request', text)
  const hint =
    name === 'key'
      ? 'the path has a key already: ?key= goes without one, and without a slash before it'
      : 'a token is accepted in the Authorization header only'
  return problem('bad-request', `${text}; ${hint}`)
}

/** The hint for a route's path behind a prefix, as a base URL with a path gives; else null. */
export function prefixHint(path: string, isRoute: (path: string) => boolean): string | null {
  const start = path.indexOf('/v1/', 1)
  if (start < 0 || !isRoute(path.slice(start))) return null
  return 'the path has a prefix before /v1/, so give the client an address without a path'
}

/** The advice for a path of etcd's API, or null. */
export function etcdHint(path: string): string | null {
  if (!/^\/(?:version$|v3(?:alpha|beta)?\/)/.test(path)) return null
  return "etcd's API is on the front's port, the base port + 279"
}

/**
 * Whether a query parameter holds a key. The parameters `after`, `from` and `to` are keys on routes
 * that take a `prefix`. Elsewhere they are numbers or times.
 */
function isKeyName(name: string, allowed: readonly string[]): boolean {
  return name === 'key' || allowed.includes('prefix')
}

/** Decodes the key in a path: everything after the route's prefix, including slashes. */
export function keyInPath(path: string, prefix: string): ByteString | Problem {
  const key = percentDecoded(path.slice(prefix.length))
  if (key === null) return problem('bad-request', 'the key contains an invalid percent escape')
  return checkedKey(key)
}

/** Validates a decoded key: 1–1,024 bytes of valid UTF-8. */
export function checkedKey(key: ByteString): ByteString | Problem {
  if (key.length === 0) return problem('bad-request', 'the key is empty')
  if (key.length > KEY_BYTES_MAX) {
    return problem('bad-request', `the key exceeds ${KEY_BYTES_MAX} bytes`)
  }
  if (!/^[ -~]*$/.test(key) && !isUtf8(Buffer.from(key, 'latin1'))) {
    return problem('bad-request', 'the key is not valid UTF-8')
  }
  return key
}

/** Percent-decodes exactly once, to one character per byte. Returns null for an invalid escape. */
export function percentDecoded(text: string): ByteString | null {
  if (!text.includes('%')) return text
  if (/%(?![\da-f]{2})/i.test(text)) return null
  return text.replace(/%(..)/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)))
}

function originForm(target: string): string {
  const rest = ABSOLUTE.exec(target)?.[2] ?? ''
  return rest.startsWith('/') ? rest : `/${rest}`
}

/** RFC 9110 §7.2: a name or an address, with a port or none. */
const HOST = /^(?:[\w.~%!$&'()*+,;=-]*|\[[0-9a-f:.]+\])(?::\d{0,5})?$/i

/** Validates a Host header. The pattern alone would accept malformed IP addresses. */
export function isHost(text: string): boolean {
  return HOST.test(text) && (text === '' || URL.canParse(`http://${text}`))
}
