// Holds back small and frequent changes of the figures in a picture. Every write changes a size, and
// a live part is sent again whenever one of its bytes differs.

/** Figures change together, and at most this often. */
const INTERVAL_MS = 5_000

export class SteadyFigures {
  /** Its names are those of shards and groups, which bounds it. */
  private readonly shown = new Map<string, number>()
  private changedAt = Number.NEGATIVE_INFINITY

  /**
   * The value to show for the view of time `at`: the one shown before, unless `value` differs from
   * it by more than the share `tolerance`. An unknown value is unknown at once.
   */
  of(name: string, value: number | null, when: { at: number; tolerance: number }): number | null {
    if (Math.abs(when.at - this.changedAt) >= INTERVAL_MS) this.changedAt = when.at
    if (value === null) {
      this.shown.delete(name)
      return null
    }
    const shown = this.shown.get(name)
    const isDue = when.at === this.changedAt
    if (shown !== undefined && (!isDue || Math.abs(value - shown) <= when.tolerance * shown))
      return shown
    this.shown.set(name, value)
    return value
  }
}
