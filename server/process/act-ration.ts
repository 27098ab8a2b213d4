// Limits the lines that a token can add to the audit log without being an admin, so that it cannot
// displace the others.

export const PERIOD_MS = 600_000
export const RATION_LINES = 20

export class Ration {
  /** Name → its lines in the period. Only known tokens have a name, which bounds the map. */
  private readonly counts = new Map<string, number>()
  private since = Number.NEGATIVE_INFINITY

  /** Counts a line, and returns whether it is within the ration. */
  admits(name: string, now: number): boolean {
    if (Math.abs(now - this.since) >= PERIOD_MS) {
      this.since = now
      this.counts.clear()
    }
    const count = (this.counts.get(name) ?? 0) + 1
    this.counts.set(name, count)
    return count <= RATION_LINES
  }
}
