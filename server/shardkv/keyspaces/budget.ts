// Bounds the work of one step on a keyspace. Costs count rows and bytes as the log determines them,
// so that all replicas stop at the same place.

/** Beside reading its row, writing a key costs this much. */
export const WRITE_COST = 4
export const BYTES_PER_COST = 512
/** What an unlogged read pays for scanning a row, which takes much less than looking one up. */
export const SCAN_COST = 1 / 8

export class Budget {
  spent = 0
  /** Set only if no logged command depends on where the work stops. Scans may then take shortcuts. */
  readonly isUnlogged: boolean
  private readonly max: number

  constructor(max: number, isUnlogged = false) {
    this.max = max
    this.isUnlogged = isUnlogged
  }

  get isSpent(): boolean {
    return this.spent >= this.max
  }

  get left(): number {
    return this.max - this.spent
  }

  charge(cost: number, bytes = 0): void {
    this.spent += cost + Math.floor(bytes / BYTES_PER_COST)
  }

  /** For a value that is not sent on, but that the store may have to load to find its row. */
  chargePassed(cost: number, bytes: number): void {
    this.charge(cost, bytes / 4)
  }
}

/** The budget of a page or a slice. It is a part of a step's, so that clients are served between. */
export function sliceBudget(
  { keyspaceWork }: { readonly keyspaceWork: number },
  isUnlogged = false,
): Budget {
  return new Budget(keyspaceWork / 4, isUnlogged)
}
