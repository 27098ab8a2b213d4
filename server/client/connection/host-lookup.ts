// Resolves host names for outgoing connections, so that a slow or failing name server does not cut
// off a healthy node. Every connection resolves again, because addresses change, but falls back on
// the last result. Concurrent connections share one lookup: each blocks a thread and cannot be
// cancelled.

import dns, { type LookupAddress } from 'node:dns'
import { isIP, type LookupFunction } from 'node:net'
import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'

/** After this long the last known address is used, and the lookup goes on in the background. */
const LOOKUP_FRESH_MS = 100
/** Host names whose last addresses a process keeps: more than a cluster has machines. */
const LOOKUP_HOSTS_MAX = 10_000

type Addresses = readonly [LookupAddress, ...LookupAddress[]]
type Result = Addresses | Error

/** Host → the addresses that it last resolved to. The least recently resolved host comes first. */
const lastKnown = new Map<string, Addresses>()
/**
 * Host → its running lookup. An entry stays until the system's resolver returns, which may be after
 * the promise has settled.
 */
const running = new Map<string, Promise<Result>>()

/** Whether a connection to this URL begins with a lookup. */
export function needsLookup({ hostname }: URL): boolean {
  return !hostname.startsWith('[') && isIP(hostname) === 0
}

/** The `lookup` option of a socket or agent. Calls back within REQUEST_TIMEOUT_MS. */
export const lookupHost: LookupFunction = (host, { all, hints = 0 }, callback) => {
  const lookup = running.get(host) ?? startLookup(host, hints)
  // Call back asynchronously, as Node's own lookup does: a request must first attach its listeners
  // to the socket.
  void lookup.then(result =>
    setImmediate(() => {
      // Not `instanceof`: under Jest, Node's errors belong to another realm.
      if ('message' in result) callback(result, [])
      else if (all === true) callback(null, [...result])
      else callback(null, result[0].address, result[0].family)
    }),
  )
}

function startLookup(host: string, hints: number): Promise<Result> {
  const { promise: lookup, resolve: settle } = Promise.withResolvers<Result>()
  running.set(host, lookup)
  // A first lookup gets a whole deadline, since resolvers try the next name server only after 5 s.
  const timer = setTimeout(
    () => settle(lastKnown.get(host) ?? new Error(`the DNS lookup of ${host} timed out`)),
    lastKnown.has(host) ? LOOKUP_FRESH_MS : REQUEST_TIMEOUT_MS,
  )
  dns.lookup(host, { all: true, hints }, (error, addresses) => {
    clearTimeout(timer)
    running.delete(host)
    if (error === null) remember(host, addresses)
    // The name was removed. Its address may be someone else's now, and must not be sent a token.
    else if (error.code === 'ENOTFOUND') lastKnown.delete(host)
    settle(lastKnown.get(host) ?? error ?? new Error(`${host} has no address`))
  })
  return lookup
}

function remember(host: string, [first, ...others]: readonly LookupAddress[]): void {
  lastKnown.delete(host)
  if (first !== undefined) lastKnown.set(host, [first, ...others])
  const [oldest] = lastKnown.keys()
  if (oldest !== undefined && lastKnown.size > LOOKUP_HOSTS_MAX) lastKnown.delete(oldest)
}
