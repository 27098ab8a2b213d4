// The renewals of one keyspace that its leader has acknowledged and not logged. Such a renewal costs a
// read, and waits for no disk. The next `keyspaceUpkeep` command logs them all, before it ends any
// lease, and so does a command before each configuration, which may move the shard.
//
// An election loses them. The grace period (leases.ts) makes up for that.

/** `at` is in ms of the shard's clock. */
export type Renewal = { readonly lease: bigint; readonly at: number }

/** The slot in the reply to renewals that are not logged. Slots begin at 1. */
export const NO_SLOT = 0
/** From this many on, renewals go through the log, and the first of those has these logged too. */
export const RENEWALS_MAX = 1_000

export class Renewals {
  /** Whether one is in no proposed command. */
  hasUnproposed = false
  private readonly times = new Map<bigint, number>()

  get size(): number {
    return this.times.size
  }

  get isFull(): boolean {
    return this.times.size >= RENEWALS_MAX
  }

  /** Undefined if the log has the lease's last renewal. */
  timeOf(lease: bigint): number | undefined {
    return this.times.get(lease)
  }

  add({ lease, at }: Renewal): void {
    this.times.set(lease, at)
    this.hasUnproposed = true
  }

  /** Includes those that are proposed, since that command may not be applied. */
  all(): readonly Renewal[] | undefined {
    if (this.times.size === 0) return undefined
    return Array.from(this.times, ([lease, at]) => ({ lease, at }))
  }

  onLogged(logged: readonly Renewal[]): void {
    for (const { lease, at } of logged) if (this.times.get(lease) === at) this.times.delete(lease)
  }
}
