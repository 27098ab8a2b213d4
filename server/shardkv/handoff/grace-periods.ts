// When the grace period of each shard's leases began (keyspaces/leases.ts), as its leader knows it.
// An election begins one. A move does not, or frequent moves would keep an abandoned lease alive:
// the shard's clock stands still while it is frozen, and the shard brings its grace period along.
// Nothing here is replicated. Times are the shard's, in ms.

export class GracePeriods {
  private readonly began = new Map<number, number>()
  /** The same for shards whose last chunk is proposed, but which are not served yet. */
  private readonly arriving = new Map<number, number>()

  /** Forgets all, on a change of leadership. */
  clear(): void {
    this.began.clear()
    this.arriving.clear()
  }

  /** Undefined if this leader has not served the shard. */
  beganAt(shard: number): number | undefined {
    return this.began.get(shard)
  }

  onLastChunk(shard: number, beganAt: number): void {
    this.arriving.set(shard, beganAt)
  }

  onServed(shard: number, time: number): void {
    this.began.set(shard, this.arriving.get(shard) ?? time)
    this.arriving.delete(shard)
  }
}
