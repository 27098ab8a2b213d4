// FIFO semaphores. They bound the memory that watches use when many start at once.

export class Permits {
  private free: number
  private readonly queue = new Set<() => void>()

  constructor(count: number) {
    this.free = count
  }

  get isContended(): boolean {
    return this.queue.size > 0
  }

  /** Resolves to an idempotent function that releases the permit, or to null if aborted first. */
  acquire(signal: AbortSignal): Promise<(() => void) | null> {
    return new Promise(resolve => {
      if (signal.aborted) return resolve(null)
      const leave = (release: (() => void) | null): void => {
        this.queue.delete(grant)
        signal.removeEventListener('abort', abort)
        resolve(release)
      }
      const grant = (): void => leave(this.take())
      const abort = (): void => leave(null)
      if (this.free > 0) return grant()
      this.queue.add(grant)
      signal.addEventListener('abort', abort)
    })
  }

  private take(): () => void {
    let isHeld = true
    this.free -= 1
    return () => {
      if (!isHeld) return
      isHeld = false
      this.free += 1
      const [next] = this.queue
      next?.()
    }
  }
}

/**
 * Returns a lookup of one semaphore per group or shard number, so that an unavailable group or
 * shard cannot use up the permits of the others.
 */
export function permitsByNumber(count: number): (id: number) => Permits {
  const all = new Map<number, Permits>()
  return id => {
    return all.getOrInsertComputed(id, () => new Permits(count))
  }
}
