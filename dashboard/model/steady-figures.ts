// Holds back small and frequent changes of the figures in a picture. Every write changes a size, and
// a live part is sent again whenever one of its bytes differs.

/** Figures change together, and at most this often. */
const INTERVAL_MS = 5_000

export class SteadyFigures {
  /** Kind of figure → shard or group → value. */
  private readonly shown = new Map<string, Map<number, number>>()
  private changedAt = Number.NEGATIVE_INFINITY

  /**
   * The value to show for the view of time `at`: the one shown before, unless `value` differs from
   * it by more than the share `tolerance`. An unknown value is unknown at once.
   */
  of(
    kind: string,
    id: number,
    value: number | null,
    when: { at: number; tolerance: number },
  ): number | null {
    if (Math.abs(when.at - this.changedAt) >= INTERVAL_MS) this.changedAt = when.at
    const values = this.shown.get(kind) ?? new Map<number, number>()
    if (values.size === 0) this.shown.set(kind, values)
    if (value === null) {
      values.delete(id)
      return null
    }
    const shown = values.get(id)
    const isDue = when.at === this.changedAt
    if (shown !== undefined && (!isDue || Math.abs(value - shown) <= when.tolerance * shown))
      return shown
    values.set(id, value)
    return value
  }
}
