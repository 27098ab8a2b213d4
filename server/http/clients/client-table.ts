// A node's requests by the name of their token. Only the node that a client calls counts the
// request, so a sum over nodes counts a forwarded request once. Names come from the list of tokens,
// never from a request: all unknown secrets share one row.

import { type TokenEntry, tokenState } from '../../base/tokens.ts'
import { type Caller, DASHBOARD_GRANT, type Grant, PEER_GRANT } from '../gate/auth.ts'
import { ClientCounters } from './client-counters.ts'
import { type ClientRefusal, type ClientRow, UNKNOWN_CLIENT } from './client-report.ts'

/** More than the valid tokens of a cluster and a tokens file. The longest idle name makes room. */
export const CLIENTS_MAX = 4_096

/** All tokens that the node knows by their hash, including the expired and revoked ones. */
export type KnownTokens = {
  readonly byHash: ReadonlyMap<string, TokenEntry>
  entryOf(caller: Pick<Caller, 'authorization'>): TokenEntry | undefined
}

export type RefusedRequest = Pick<Caller, 'authorization' | 'remoteAddress'> & {
  readonly op: string
}

export class ClientTable {
  /** When counting began, in ms since 1970. */
  readonly since = Date.now()
  tokens: KnownTokens | null = null
  onRefusal: ((name: string, refusal: ClientRefusal, count: number) => void) | null = null
  private readonly byName = new Map<string, ClientCounters>()

  /** Null on public routes, and for the cluster's own processes. */
  of(grant: Grant | null): ClientCounters | null {
    if (!grant || grant === PEER_GRANT || grant === DASHBOARD_GRANT) return null
    return this.named(grant.name)
  }

  /** Counts a 403 if `isForbidden`, and otherwise a 401 or 429. */
  refuse(request: RefusedRequest, isForbidden: boolean, nowMs: number): void {
    const { op, remoteAddress: address } = request
    const entry = this.tokens?.entryOf(request)
    const at = Date.now()
    const state = entry === undefined ? 'unknown' : tokenState(entry, at)
    const hasEnded = state === 'expired' || state === 'revoked'
    // Peers report their own rejections, and tools try routes to learn what their token may do.
    if ((op === 'other' && !hasEnded) || (isForbidden && entry === undefined)) return
    const name = entry?.name ?? UNKNOWN_CLIENT
    const client = this.named(name)
    client.advance(nowMs)
    client.totals.requests += 1
    client.totals.refused += 1
    const endedAt = hasEnded ? (entry?.revoked?.at ?? entry?.expiresAt ?? null) : null
    const reason = state === 'valid' ? 'forbidden' : state
    client.lastRefusal = { at, reason, endedAt, op, address }
    this.onRefusal?.(name, client.lastRefusal, client.totals.refused)
  }

  rows(nowMs = performance.now()): readonly ClientRow[] {
    return [...this.byName].map(([name, client]) => client.row(name, nowMs))
  }

  /** The rows of the clients that have traffic within the window. */
  activeRows(nowMs = performance.now()): readonly ClientRow[] {
    const active = [...this.byName].filter(([, client]) => client.isActive(nowMs))
    return active.map(([name, client]) => client.row(name, nowMs))
  }

  /** The bytes of all request and response bodies of a client. */
  bytesOf(name: string): number {
    const { bytesIn = 0, bytesOut = 0 } = this.byName.get(name)?.totals ?? {}
    return bytesIn + bytesOut
  }

  private named(name: string): ClientCounters {
    const known = this.byName.get(name)
    if (known !== undefined) return known
    if (this.byName.size >= CLIENTS_MAX) this.forgetIdlest()
    const client = new ClientCounters()
    this.byName.set(name, client)
    return client
  }

  private forgetIdlest(): void {
    let idlest = { name: '', period: Number.POSITIVE_INFINITY }
    for (const [name, { period, watches }] of this.byName) {
      if (watches === 0 && period < idlest.period) idlest = { name, period }
    }
    this.byName.delete(idlest.name)
  }
}
