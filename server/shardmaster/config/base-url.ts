// Parses a replica's base URL: scheme, host, port and an optional path. `URL` is not used, because
// every replica must get the same result whatever its Node version, and because `URL` accepts
// spellings of addresses (http://2852039166) that the checks here would not recognize.

import { BASE_URL_LENGTH_MAX } from '../../base/limits.ts'

export type BaseUrl = {
  /** The normalized URL: lower case except for the path, no trailing slash, no default port. */
  readonly url: string
  /** A key for detecting duplicates: two spellings of the same endpoint have the same key. */
  readonly identity: string
}

const FORM = /^(https?):\/\/(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(?::(\d{1,5}))?((?:\/[\w.~-]+)*)\/*$/i
const NAME = /^(?!-)[a-z0-9_-]{1,63}(?<!-)(\.(?!-)[a-z0-9_-]{1,63}(?<!-))*$/
const DECIMAL = /^(0|[1-9]\d{0,2})$/
const HEX = /^[0-9a-f]{1,4}$/

/** Parses a base URL; null unless it is http(s) and has a host that a replica may have. */
export function parseBaseUrl(text: string): BaseUrl | null {
  if (text.length > BASE_URL_LENGTH_MAX) return null
  const [, givenScheme, givenHost, portText, path] = FORM.exec(text) ?? []
  if (givenScheme === undefined || givenHost === undefined || path === undefined) return null
  if (path.split('/').some(segment => segment === '.' || segment === '..')) return null
  const scheme = givenScheme.toLowerCase()
  const host = givenHost.toLowerCase()
  const canonical = canonicalHost(host)
  const defaultPort = scheme === 'http' ? 80 : 443
  const port = portText === undefined ? defaultPort : Number(portText)
  if (canonical === null || port < 1 || port > 65_535) return null
  const suffix = (port === defaultPort ? '' : `:${port}`) + path
  return { url: `${scheme}://${host}${suffix}`, identity: `${canonical}:${port}${path}` }
}

/** The canonical spelling of a host; null if it is malformed or forbidden, such as link-local. */
function canonicalHost(host: string): string | null {
  if (host.startsWith('[')) return canonicalIpv6(host.slice(1, -1))
  const lastLabel = host.slice(host.lastIndexOf('.') + 1)
  if (/^(\d+|0x[0-9a-f]*)$/.test(lastLabel)) return canonicalIpv4(host)
  return host.length <= 253 && NAME.test(host) ? host : null
}

function canonicalIpv4(host: string): string | null {
  const [first = 0, second = 0, ...rest] = host
    .split('.')
    .map(part => (DECIMAL.test(part) ? Number(part) : 256))
  if (rest.length !== 2 || [first, second, ...rest].some(byte => byte > 255)) return null
  // Reject 0.0.0.0/8, link-local addresses (cloud metadata), multicast and the reserved range.
  const isRefused = first === 0 || (first === 169 && second === 254) || first >= 224
  return isRefused ? null : host
}

function canonicalIpv6(host: string): string | null {
  const groups = ipv6Groups(host)
  if (groups === null) return null
  const [first = 0] = groups
  const head = groups.slice(0, 5).every(group => group === 0)
  const [sixth = 0, seventh = 0, eighth = 0] = groups.slice(5)
  if (head && sixth === 0xffff) {
    return canonicalIpv4([seventh >> 8, seventh & 255, eighth >> 8, eighth & 255].join('.'))
  }
  const isLoopback = head && sixth === 0 && seventh === 0 && eighth === 1
  // Reject the unspecified address and the obsolete IPv4-compatible form, then link-local and
  // multicast addresses.
  if (head && sixth === 0 && !isLoopback) return null
  if ((first & 0xffc0) === 0xfe80 || first >= 0xff00) return null
  return `[${groups.map(group => group.toString(16)).join(':')}]`
}

/** The eight groups of an IPv6 address; null if it is malformed or ends in dotted IPv4 form. */
function ipv6Groups(host: string): number[] | null {
  const halves = host.split('::')
  if (halves.length > 2) return null
  const [front, back] = halves.map(half => (half === '' ? [] : half.split(':')))
  const parts = [...(front ?? []), ...(back ?? [])]
  if (!parts.every(part => HEX.test(part))) return null
  if (back === undefined ? parts.length !== 8 : parts.length > 7) return null
  const gap = new Array<string>(8 - parts.length).fill('0')
  return [...(front ?? []), ...gap, ...(back ?? [])].map(part => Number.parseInt(part, 16))
}
