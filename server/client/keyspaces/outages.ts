// Measures for how long a link has found no leader for a keyspace. Only failed attempts count, never
// the time that a response takes, so a slow group has no outage however slow it is.

import type { Environment } from './keyspace-client.ts'

type Outage = {
  /** The time that failures have covered so far. */
  lengthMs: number
  failedAt: number
  /** When a caller last asked for the length; null while no check runs. */
  askedAt: number | null
  /** Whether the group's nodes are being probed. */
  isProbing: boolean
}

/** The most that one failure adds: the time since the last may have gone to a slow leader. */
const GAP_MS_MAX = 2_500
/** A node that answers no probe for this long is not merely slow. */
const SILENCE_MS = 5_000
/** The checks go on for this long after the last caller, so that the next is refused at once. */
const CHECKING_MS = 60_000
const CHECK_PAUSE_MS = 250

export class Outages {
  private readonly environment: Environment
  private readonly check: (id: number) => Promise<boolean>
  private readonly byKeyspace = new Map<number, Outage>()

  /** `check` makes attempts, which report here. It resolves to false once the link is closed. */
  constructor(environment: Environment, check: Outages['check']) {
    this.environment = environment
    this.check = check
  }

  /** 0 without an outage. Refused callers make no attempts, so checks then look for its end. */
  lengthMs(id: number): number {
    const outage = this.current(id)
    if (outage === undefined) return 0
    const isChecked = outage.askedAt !== null
    outage.askedAt = this.environment.nowMs()
    if (!isChecked) void this.checkUntilOver(id, outage)
    return outage.lengthMs
  }

  /** A leader has responded, even if only to refuse. */
  onLeader(id: number): void {
    this.byKeyspace.delete(id)
  }

  /** A node could not be reached, or knows no leader. */
  onFailure(id: number): void {
    this.extend(this.begin(id), GAP_MS_MAX)
  }

  /**
   * A node has missed a probe. If all others are silent too, its attempt never fails, so that silence
   * counts as a failure. `probe` asks each node of the group whether it responds.
   */
  async onSilence(id: number, probe: () => readonly Promise<boolean>[]): Promise<void> {
    const { environment } = this
    const outage = this.begin(id)
    if (outage.isProbing) return
    outage.isProbing = true
    const responses = probe().map(async responds => (await responds) || Promise.reject())
    // The last step reads the sockets first: this process may have been the one that stood still.
    const silence = environment.idle(SILENCE_MS).then(() => environment.sleep(0))
    const isAlive = await Promise.race([Promise.any(responses).catch(() => false), silence])
    if (!isAlive) this.extend(outage, SILENCE_MS)
    outage.isProbing = false
  }

  /** Forgets an outage that may have ended unseen. */
  private current(id: number): Outage | undefined {
    const outage = this.byKeyspace.get(id)
    if (outage === undefined || outage.askedAt !== null) return outage
    if (this.environment.nowMs() - outage.failedAt <= GAP_MS_MAX) return outage
    this.byKeyspace.delete(id)
    return undefined
  }

  private begin(id: number): Outage {
    const failedAt = this.environment.nowMs()
    const outage = this.current(id) ?? { lengthMs: 0, failedAt, askedAt: null, isProbing: false }
    this.byKeyspace.set(id, outage)
    return outage
  }

  private extend(outage: Outage, msMax: number): void {
    const now = this.environment.nowMs()
    outage.lengthMs += Math.min(now - outage.failedAt, msMax)
    outage.failedAt = now
  }

  private async checkUntilOver(id: number, outage: Outage): Promise<void> {
    const { environment } = this
    const isWanted = (): boolean =>
      this.byKeyspace.get(id) === outage &&
      environment.nowMs() - (outage.askedAt ?? 0) < CHECKING_MS
    while (isWanted() && (await this.check(id))) await environment.idle(CHECK_PAUSE_MS)
    outage.askedAt = null
  }
}
