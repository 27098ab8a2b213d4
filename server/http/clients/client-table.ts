// A node's requests by the name of their token. Only the node that a client calls counts the
// request, so a sum over nodes counts a forwarded request once. Names come from the list of tokens,
// never from a request: all unknown secrets share one row.

import { type TokenEntry, tokenState } from '../../base/tokens.ts'
import { BACKUP_GRANT, type Caller, DASHBOARD_GRANT, type Grant, PEER_GRANT } from '../gate/auth.ts'
import { ClientCounters, REPORT_PERIODS, type RecentCalls } from './client-counters.ts'
import { type ClientRefusal, type ClientRow, reasonOf, UNKNOWN_CLIENT } from './client-report.ts'
import { classOf, type Ending } from './endings.ts'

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

/** The sender of a request. `grant` is null without a valid token. */
export type Sender = { readonly grant: Pick<Grant, 'name'> | null; readonly op: string }

export class ClientTable {
  /** When counting began, in ms since 1970. */
  readonly since = Date.now()
  tokens: KnownTokens | null = null
  onRefusal: ((name: string, refusal: ClientRefusal, count: number) => void) | null = null
  onFailure: ((name: string, cause: Ending, client: ClientCounters) => void) | null = null
  /** The failures of all known tokens since the start. */
  readonly failures = new Map<Ending, number>()
  private readonly byName = new Map<string, ClientCounters>()
  private readonly servesKeys: boolean

  /**
   * Of a shardmaster's requests, only refusals are among the recent calls. An operator's rejected
   * change is no failing application, and the queries between a Clerk's retries are no successes.
   */
  constructor(servesKeys = true) {
    this.servesKeys = servesKeys
  }

  get size(): number {
    return this.byName.size
  }

  /** Null on public routes, and for the cluster's own processes. */
  of(grant: Sender['grant']): ClientCounters | null {
    if (!grant || grant === PEER_GRANT || grant === DASHBOARD_GRANT || grant === BACKUP_GRANT)
      return null
    return this.named(grant.name)
  }

  /** Counts an ending if it is a failure or a hangup. The request itself is counted with its response. */
  note({ grant, op }: Sender, cause: Ending, count = 1, nowMs = performance.now()): void {
    const kind = classOf(cause)
    const isHangup = cause === 'wait-cancelled'
    const client = kind === 'expected' && !isHangup ? null : this.of(grant)
    if (grant === null || client === null || count === 0) return
    client.advance(nowMs)
    if (isHangup) {
      client.totals.hangups += count
      return
    }
    this.addFailures(client, cause, count, nowMs)
    if (kind === 'refused') return
    client.totals[kind === 'failed' ? 'errors' : 'otherFailures'] += count
    client.lastFailure = { at: Date.now(), cause, op }
    this.onFailure?.(grant.name, cause, client)
  }

  /** Counts a 403 if `isForbidden`, and otherwise a 401 or 429. */
  refuse(request: RefusedRequest, isForbidden: boolean, nowMs: number): void {
    const { op, remoteAddress: address } = request
    const entry = this.tokens?.entryOf(request)
    const hasEnded = entry !== undefined && tokenState(entry, Date.now()) !== 'valid'
    // Peers report their own rejections, and tools try routes to learn what their token may do.
    if ((op === 'other' && !hasEnded) || (isForbidden && entry === undefined)) return
    this.addRefusals(entry, { op, address }, { count: 1, nowMs, isForbidden })
  }

  /** `entry` is the token that was presented, if it is known. */
  addRefusals(
    entry: TokenEntry | undefined,
    { op, address }: Pick<ClientRefusal, 'op' | 'address'>,
    { count, nowMs, isForbidden }: { count: number; nowMs: number; isForbidden?: boolean },
  ): void {
    const at = Date.now()
    const state = entry === undefined ? 'unknown' : tokenState(entry, at)
    const hasEnded = state === 'expired' || state === 'revoked'
    const name = entry?.name ?? UNKNOWN_CLIENT
    const client = this.named(name)
    client.advance(nowMs)
    client.totals.requests += count
    client.totals.refused += count
    const denial =
      reasonOf({ reason: 'forbidden', op }) === 'wrong-login' ? 'wrong-login' : 'forbidden'
    if (entry !== undefined)
      this.addFailures(client, (isForbidden ?? !hasEnded) ? denial : 'unauthorized', count, nowMs)
    const endedAt = hasEnded ? (entry?.revoked?.at ?? entry?.expiresAt ?? null) : null
    const reason = state === 'valid' ? 'forbidden' : state
    client.lastRefusal = { at, reason, endedAt, op, address }
    this.onRefusal?.(name, client.lastRefusal, client.totals.refused)
  }

  rows(nowMs = performance.now()): readonly ClientRow[] {
    return [...this.byName].map(([name, client]) => client.row(name, nowMs, REPORT_PERIODS))
  }

  /** The rows of the clients that have traffic within the window. */
  activeRows(nowMs = performance.now()): readonly ClientRow[] {
    const active = [...this.byName].filter(([, client]) => client.isActive(nowMs))
    return active.map(([name, client]) => client.row(name, nowMs))
  }

  /** The recent calls of the known tokens. */
  recent(nowMs = performance.now()): readonly RecentCalls[] {
    return [...this.byName].flatMap(([name, client]) => {
      const calls = name === UNKNOWN_CLIENT ? null : client.recent(name, nowMs)
      if (calls === null) return []
      return this.servesKeys ? calls : { ...calls, requests: 0, retries: 0 }
    })
  }

  /** The bytes of all request and response bodies of a client. */
  bytesOf(name: string): number {
    const { bytesIn = 0, bytesOut = 0 } = this.byName.get(name)?.totals ?? {}
    return bytesIn + bytesOut
  }

  private addFailures(client: ClientCounters, cause: Ending, count: number, nowMs: number): void {
    this.failures.set(cause, (this.failures.get(cause) ?? 0) + count)
    if (this.servesKeys || classOf(cause) === 'refused') client.addRecent(cause, count, nowMs)
  }

  named(name: string): ClientCounters {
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
