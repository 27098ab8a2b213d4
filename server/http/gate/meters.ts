// Holds the tokens and keyspaces to their operator's limits (base/tenant-limits.ts), within this
// process. A call's size is known only afterwards, so it is charged then, and later calls pay for it.

import { bytesText } from '../../base/bytes-text.ts'
import type { LimitList, TenantLimits } from '../../base/tenant-limits.ts'

type Kind = 'token' | 'keyspace'
export type Closing = { once(event: 'close', listener: () => void): unknown }

/** A token within this part of its keyspace's calls is served while another has used them up. */
const RESERVE_PART = 1 / 8

/** A leaky bucket that takes one second's worth at once. */
class Bucket {
  perSecond = 0
  private level = 0
  private drainedAt = 0

  add(amount: number): void {
    if (this.perSecond > 0) this.level += amount
  }

  /** How long the bucket stays full, in ms; 0 if it has room. */
  waitMs(nowMs: number): number {
    if (this.perSecond === 0) return 0
    this.level = Math.max(0, this.level - ((nowMs - this.drainedAt) * this.perSecond) / 1000)
    this.drainedAt = nowMs
    return Math.max(0, (1000 * (this.level + 1 - this.perSecond)) / this.perSecond)
  }

  limit(perSecond = 0): void {
    if (perSecond !== this.perSecond) this.level = 0
    this.perSecond = perSecond
  }
}

/** One token or keyspace. Each refusal is a sentence that names the limit. */
export class Meter {
  readonly calls = new Bucket()
  readonly bytes = new Bucket()
  /** Its watchers at this front. */
  watchers = 0
  limits: TenantLimits | undefined
  /** The connections that have made a call while there was a limit on them. */
  private readonly connections = new Set<Closing>()

  /** For a keyspace, the calls of each token. */
  private readonly reserves = new WeakMap<Meter, Bucket>()

  limit(limits: TenantLimits | undefined): void {
    this.limits = limits
    this.calls.limit(limits?.callsPerSecond)
    this.bytes.limit(limits?.bytesPerSecond)
  }

  /** `token` is the caller's meter. Calls from its reserve put the limit in debt, by a second at most. */
  rateRefusal(nowMs: number, token: Meter = this): string | null {
    const { calls, bytes } = this
    const debtMs = this.reserveOf(token)?.waitMs(nowMs) === 0 ? 1000 : 0
    if (calls.waitMs(nowMs) > debtMs) return this.refusal(`${calls.perSecond} calls per second`)
    return bytes.waitMs(nowMs) > 0 ? this.refusal(`${bytesText(bytes.perSecond)} per second`) : null
  }

  onCall(token: Meter = this): void {
    this.calls.add(1)
    this.reserveOf(token)?.add(1)
  }

  /** A connection that is not refused counts until it closes. */
  connectionRefusal(connection: Closing): string | null {
    const { connections } = this
    const max = this.limits?.connections
    if (max === undefined || connections.has(connection)) return null
    if (connections.size >= max) return this.refusal(`${max} connections`)
    connections.add(connection)
    connection.once('close', () => connections.delete(connection))
    return null
  }

  watcherRefusal(watchers: number = this.watchers): string | null {
    const max = this.limits?.watchers
    return max !== undefined && watchers >= max ? this.refusal(`${max} watchers`) : null
  }

  private reserveOf(token: Meter): Bucket | null {
    if (token === this || this.calls.perSecond === 0) return null
    const reserve = this.reserves.getOrInsertComputed(token, () => new Bucket())
    reserve.limit(RESERVE_PART * this.calls.perSecond)
    return reserve
  }

  private refusal(limit: string): string {
    return `the ${this.limits?.kind} ${this.limits?.name} has reached its limit of ${limit}: see shardctl limit list`
  }
}

export class Meters {
  /** The prefixes that have a quota. */
  prefixes: readonly TenantLimits[] = []
  private readonly byName = { token: new Map<string, Meter>(), keyspace: new Map<string, Meter>() }

  /** The names come from valid tokens, never from a request. */
  of(kind: Kind, name: string): Meter {
    return this.byName[kind].getOrInsertComputed(name, newMeter)
  }

  replace({ entries }: LimitList = { at: 0, entries: [] }): void {
    this.prefixes = entries.filter(({ kind }) => kind === 'prefix')
    for (const kind of ['token', 'keyspace'] as const) {
      const limited = new Map(entries.filter(one => one.kind === kind).map(one => [one.name, one]))
      for (const name of new Set([...this.byName[kind].keys(), ...limited.keys()]))
        this.of(kind, name).limit(limited.get(name))
    }
  }
}

function newMeter(): Meter {
  return new Meter()
}
