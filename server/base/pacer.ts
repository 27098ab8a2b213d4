// Paces the bulk work of one host, so that it takes what the clients leave.
//
// The pacer keeps one rate. It halves when too many requests of clients are late, and rises
// otherwise. A few late requests per second are allowed, so a light client never lowers it, however
// slow the machine is. The kinds of work that are running share the rate, and each has a floor.
//
// The pacer has no clock and is not replicated: `apply` must not depend on it. Times are µs of the
// host's monotonic clock.

/** `repair` restores a group's redundancy and goes first. The other kinds get equal shares. */
export const BULK_KINDS = ['repair', 'move', 'backup', 'restore', 'delete', 'scan'] as const
export type BulkKind = (typeof BULK_KINDS)[number]

/** The size of one step of bulk work. `keys` counts the entries that are handled one by one. */
export type BulkWork = { readonly bytes: number; readonly keys?: number }

const MIB = 1024 * 1024
/** Handling a key takes about as long as handling this many bytes. */
export const KEY_COST = 256
/** The bounds of the rate, in cost per second. The upper one is more than a thread can do. */
export const RATE_MIN = 4 * MIB
export const RATE_MAX = 1024 * MIB
/** A repair gets this multiple of the rate, since it must outrun the clients' writes. */
const REPAIR_FACTOR = 8
/** A request is late if it has queued for longer than this. */
export const LATE_MICROS = 5_000
/** The late requests that are allowed: this many per second, plus a share of all requests. */
const LATE_PER_SECOND = 40
const LATE_SHARE = 0.01
/** The rate changes once per interval. */
const INTERVAL_MICROS = 100_000
/** The rate's growth per interval beside busy clients, and beside light ones or none. */
const GROWTH_BUSY = 1.1
const GROWTH_LIGHT = 2
/** A step is worth this much time at the current rate, within the bounds below. */
const STEP_SECONDS = 0.004
export const STEP_COST_MIN = 64 * 1024
export const STEP_COST_MAX = 512 * 1024
/** Unused time is credited up to this, so that coarse timers do not lower the rate. */
export const CREDIT_MICROS = 4_000
/** A kind counts as running for this long after its latest pause. */
const RUNNING_MICROS = 500_000
/** Requests are timed for this long after the latest pause of any kind. */
const ACTIVE_MICROS = 2_000_000
/** A step waits at most this long for the turns of others, even if some did not pause. */
const BACKLOG_MICROS_MAX = 2_000_000
/** Clients count as busy for this long after an interval with twice the allowance in requests. */
const BUSY_MICROS = 1_000_000

/** What one kind of work has spent, and when that is paid. */
type Account = { cost: number; paidAt: number }

export function costOf({ bytes, keys = 0 }: BulkWork): number {
  return bytes + KEY_COST * keys
}

export class Pacer {
  /** The requests that were late during bulk work. */
  lateRequests = 0
  /** How long input waits for the host's thread at present. The host measures it. */
  threadLagMicros = 0
  private rate = RATE_MAX
  private busyUntil = Number.NEGATIVE_INFINITY
  private readonly accounts = new Map<BulkKind, Account>()
  private activeUntil = Number.NEGATIVE_INFINITY
  private intervalAt = Number.NEGATIVE_INFINITY
  /** The requests of the current interval. */
  private requests = 0
  private late = 0
  /** The unused allowance of late requests, at most one second's. */
  private allowance = LATE_PER_SECOND

  /**
   * Accounts for one step, and returns when the caller may start its next one; `now` for at once.
   * Callers of one kind get their turns in order.
   */
  spend(kind: BulkKind, work: BulkWork, now: number): number {
    const cost = costOf(work)
    const account = this.accounts.get(kind) ?? {
      cost: 0,
      paidAt: now - CREDIT_MICROS,
    }
    this.accounts.set(kind, account)
    const after = Math.min(account.paidAt, now + BACKLOG_MICROS_MAX)
    account.paidAt = paidAt({ after, cost, rate: this.rateOf(kind, now) }, now)
    account.cost += cost
    this.activeUntil = Math.max(this.activeUntil, account.paidAt + ACTIVE_MICROS)
    return Math.max(now, account.paidAt)
  }

  /** The cost that one step should have. Clients wait behind each step, so it follows the rate. */
  stepCost(kind: BulkKind, now: number): number {
    return stepCostAt(this.rateOf(kind, now))
  }

  /** The cost per second that this kind of work may spend. */
  rateOf(kind: BulkKind, now: number): number {
    const rate = this.rateAt(now)
    if (kind === 'repair') return REPAIR_FACTOR * rate
    let shared = rate
    let sharers = 1
    for (const [other, account] of this.accounts) {
      if (other === kind || now >= account.paidAt + RUNNING_MICROS) continue
      if (other === 'repair') shared = RATE_MIN
      else sharers += 1
    }
    return shared / sharers
  }

  /** The cost per second that the clients leave. */
  rateAt(now: number): number {
    if (now >= this.intervalAt + INTERVAL_MICROS) this.adjust(now)
    return this.rate
  }

  /** Whether bulk work has run lately. Only then is it worth timing requests. */
  isActive(now: number): boolean {
    return now < this.activeUntil
  }

  /** Whether clients hold running work at its floor, or within one halving of it. */
  isHeld(now: number): boolean {
    return this.isActive(now) && this.rateAt(now) < 2 * RATE_MIN
  }

  /** Whether the host has enough requests that they could lower the rate. */
  hasBusyClients(now: number): boolean {
    return now < this.busyUntil
  }

  /**
   * Counts a client's request. One that was not timed (null) counts as late, so work that begins
   * beside busy clients begins at the floor.
   */
  onRequest(queuedMicros: number | null, now: number): void {
    this.rateAt(now)
    this.requests += 1
    if (queuedMicros !== null && queuedMicros <= LATE_MICROS) return
    this.late += 1
    if (queuedMicros !== null) this.lateRequests += 1
  }

  spentBy(kind: BulkKind): number {
    return this.accounts.get(kind)?.cost ?? 0
  }

  /** Ends the current interval, and those without any request that have passed since. */
  private adjust(now: number): void {
    const elapsed = now - this.intervalAt
    const earned = (LATE_PER_SECOND * elapsed) / 1e6
    const left = this.allowance + earned + LATE_SHARE * this.requests - this.late
    const isBusy = left < 0 || this.requests > 2 * earned
    if (isBusy) this.busyUntil = this.intervalAt + BUSY_MICROS
    const growth = isBusy ? GROWTH_BUSY : GROWTH_LIGHT
    const adjusted = Math.max(RATE_MIN, this.rate * (left < 0 ? 0.5 : growth))
    const emptyIntervals = Math.floor(elapsed / INTERVAL_MICROS) - 1
    this.rate = Math.min(RATE_MAX, adjusted * GROWTH_LIGHT ** emptyIntervals)
    this.allowance = Math.max(0, Math.min(LATE_PER_SECOND, left))
    this.intervalAt = now
    this.requests = 0
    this.late = 0
  }
}

/** When a step's `cost` is paid at `rate`, if the steps before it are paid at `after`. */
export function paidAt(
  { after, cost, rate }: { readonly after: number; readonly cost: number; readonly rate: number },
  now: number,
): number {
  // A peer may report any rate, and the work must still end.
  const micros = (1e6 * cost) / Math.max(rate, RATE_MIN / BULK_KINDS.length)
  return Math.max(after, now - CREDIT_MICROS) + Math.ceil(micros)
}

/** The cost of one step at `rate`. */
export function stepCostAt(rate: number): number {
  return Math.max(STEP_COST_MIN, Math.min(STEP_COST_MAX, Math.floor(rate * STEP_SECONDS)))
}
