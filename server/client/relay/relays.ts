// Reaches the nodes that the cluster names through the addresses that the client was given (its
// entries), once one of them has offered to relay. Requests begin on the relay, so an address that is
// black-holed or does not resolve delays none. They go directly once a probe has found that this works.
//
// A request takes a second way only if it had no effect, or only reads. So none runs twice.

import { ROUTE_RECHECK_MS } from '../../base/limits.ts'
import type { Answer } from '../connection/connections.ts'
import { explainTls, TlsError } from '../connection/tls-error.ts'
import { readProblem } from '../problem.ts'
import { RELAY_HEADER, relayedBase } from './protocol.ts'

type Failure = Extract<Answer, { type: 'failed' }>

/** One request, and the connections that it may use. Each function takes a base URL. */
export type Carrier = {
  readonly isRead: boolean
  /** Null once the request's time is over. The first call always sends. */
  send(base: string): Promise<Answer> | null
  /** Resolves to whether the address responds without a relay. */
  probe(base: string): Promise<boolean>
  closeIdle(base: string): void
}

/** `isDirect` is null until it was tried. `probedAt` is in ms of `performance.now()`. */
type Way = { isDirect: boolean | null; probedAt: number; failures: number }

/** How often the time between the probes of a relayed node doubles. */
const DOUBLINGS_MAX = 5
/** Each attempt opens a new connection, which a load balancer may give to another machine. */
export const ENTRY_ATTEMPTS_MAX = 4
/** More nodes than a cluster has. */
const WAYS_MAX = 4_096
/** The form of the addresses that agents give to their processes, and `shardglass dev` to its nodes. */
const RELAYABLE = /^(https:\/\/[^/]+\/?|http:\/\/127\.0\.0\.1:\d+)$/

/** A relayed request did not reach its node. */
export class RelayError extends Error {
  override readonly name = 'RelayError'
  /** Only `node` says something about the node: a machine of the cluster could not reach it. */
  readonly fault: 'node' | 'address' | 'entry'

  constructor(fault: RelayError['fault'], message: string) {
    super(message)
    this.fault = fault
  }
}

export class Relays {
  readonly entries: readonly string[]
  /** The entry in use; null until one has offered to relay. */
  private entry: string | null = null
  /** By the node's base URL. */
  private readonly ways = new Map<string, Way>()
  private hasReachedDirectly = false

  constructor(entries: readonly string[]) {
    this.entries = [...new Set(entries)]
  }

  /** Only an entry's offer counts, since a relay sees the token. */
  onResponse(base: string, headers: Readonly<Record<string, unknown>>): void {
    if (headers[RELAY_HEADER] === 'offered' && this.entries.includes(base)) this.entry = base
  }

  /** Whether the client has no address but this one, which may then be a load balancer. */
  isOnlyEntry(base: string): boolean {
    return this.entries.length === 1 && this.entries[0] === base
  }

  /** Whether a request for this address goes to the only entry, or through it. */
  mayBeBalanced(base: string): boolean {
    const isRelayed = this.covers(base) && this.ways.get(base)?.isDirect !== true
    return this.isOnlyEntry(base) || (this.entries.length === 1 && isRelayed)
  }

  /** Whether requests for this address are to go through `deliver`. */
  covers(base: string): boolean {
    if (this.entry === null || this.entries.includes(base)) return false
    return this.ways.has(base) || (RELAYABLE.test(base) && URL.canParse(base))
  }

  /** Sends the request to the node, by whichever way works. */
  async deliver(node: string, carrier: Carrier): Promise<Answer> {
    const way = this.wayTo(node)
    const first = way.isDirect ? await this.sendDirectly(node, carrier) : null
    if (first !== null && !mayRepeat(first, carrier)) return first
    // Short commands end before a node's first probe. A relay that works is questioned ever less.
    this.probeAfter(ROUTE_RECHECK_MS * 2 ** Math.min(way.failures, DOUBLINGS_MAX), node, carrier)
    const relayed = await this.relay(node, carrier)
    if (relayed.type === 'answer') return relayed
    this.probeAfter(ROUTE_RECHECK_MS, node, carrier)
    if (!mayRepeat(relayed, carrier)) return relayed
    const fault = relayed.cause instanceof RelayError ? relayed.cause.fault : 'node'
    const isHopeless = way.isDirect === false && !this.hasReachedDirectly && fault !== 'address'
    const direct = first ?? (isHopeless ? null : await this.sendDirectly(node, carrier))
    if (direct === null) return relayed
    if (direct.type === 'answer' || !direct.isDefinite || direct.reason === 'aborted') return direct
    return fault === 'address' || this.hasReachedDirectly ? direct : relayed
  }

  private async sendDirectly(node: string, carrier: Carrier): Promise<Answer | null> {
    const answer = await carrier.send(node)
    if (answer?.type === 'answer') this.onTried(node, true)
    else if (answer?.reason === 'unreachable' && answer.isDefinite) this.onTried(node, false)
    // A node that is only slow keeps its direct way, since a relay would add to the load.
    else this.probeAfter(ROUTE_RECHECK_MS, node, carrier)
    return answer
  }

  private async relay(node: string, carrier: Carrier): Promise<Answer> {
    const cause = new Error('no response in time')
    let last: Answer = { type: 'failed', isDefinite: true, reason: 'timeout', cause }
    for (let attempt = 0; attempt < ENTRY_ATTEMPTS_MAX; attempt++) {
      const { entries } = this
      const entry = this.entry ?? ''
      const base = relayedBase(entry, node)
      const answer = await carrier.send(base)
      if (answer === null) break
      last = unwrapped(answer, { entry, node })
      if (last.type === 'answer' || last.reason === 'aborted') break
      const isEntryAtFault = last.cause instanceof RelayError && last.cause.fault === 'entry'
      if (this.entry === entry && (isEntryAtFault || last.reason === 'timeout'))
        this.entry = entries[(entries.indexOf(entry) + 1) % entries.length] ?? entry
      if (isEntryAtFault) carrier.closeIdle(base)
      if (!isEntryAtFault || !mayRepeat(last, carrier)) break
    }
    return last
  }

  private probeAfter(ms: number, node: string, carrier: Carrier): void {
    const way = this.wayTo(node)
    if (performance.now() - way.probedAt < ms) return
    way.probedAt = Number.POSITIVE_INFINITY
    void carrier.probe(node).then(responds => {
      way.probedAt = performance.now()
      this.onTried(node, responds)
    })
  }

  private onTried(node: string, isDirect: boolean): void {
    const way = this.wayTo(node)
    way.isDirect = isDirect
    way.failures = isDirect ? 0 : way.failures + 1
    this.hasReachedDirectly ||= isDirect
  }

  private wayTo(node: string): Way {
    const known = this.ways.get(node)
    if (known !== undefined) return known
    if (this.ways.size >= WAYS_MAX) this.ways.clear()
    const way = { isDirect: null, probedAt: performance.now(), failures: 0 }
    this.ways.set(node, way)
    return way
  }
}

/** After a timeout the caller decides, since it may know a better node. */
function mayRepeat(answer: Answer, { isRead }: Carrier): boolean {
  if (answer.type === 'answer') return false
  return answer.reason === 'unreachable' && (answer.isDefinite || isRead)
}

/** Turns what the entry says in the node's place into a failure, as a direct request would have. */
function unwrapped(
  answer: Answer,
  { entry, node }: { readonly entry: string; readonly node: string },
): Answer {
  const failed = (fault: RelayError['fault'], text: string, isDefinite = true): Failure => {
    const cause = new RelayError(fault, `through ${entry}: ${text}`)
    return { type: 'failed', reason: 'unreachable', isDefinite, cause }
  }
  if (answer.type === 'failed') {
    const { reason, isDefinite, cause } = answer
    if (reason === 'aborted') return answer
    // Silence after the request was sent may be the node's or the entry's.
    if (reason === 'timeout' && !isDefinite)
      return { ...answer, cause: new Error(`through ${entry}: ${cause.message}`) }
    return { ...failed('entry', cause.message, isDefinite), reason }
  }
  const { status, headers, body } = answer
  const [mark, code] = String(headers[RELAY_HEADER]).split(' ')
  if (mark === 'passed') return answer
  const problem = readProblem(status, body)
  if (mark === 'refused') return failed('address', problem.detail)
  if (mark === 'failed') {
    const failure = failed('node', problem.detail)
    const cause = explainTls(Object.assign(new Error(code), { code, host: new URL(node).hostname }))
    if (cause instanceof TlsError) return { ...failure, cause }
    return code === 'ETIMEDOUT' ? { ...failure, reason: 'timeout' } : failure
  }
  if (status === 404) return failed('entry', 'this address does not relay')
  // An HTTP proxy's own 502 or 504 leaves the outcome unknown.
  return status < 500 ? answer : failed('entry', problem.detail, problem.code === 'not-ready')
}
