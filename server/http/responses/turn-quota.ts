// Spreads a burst of work over turns of the event loop, in order, so that the node hears its peers
// in between.

import { Fifo } from '../../base/fifo.ts'

export class TurnQuota {
  private readonly quota: number
  private readonly deferred = new Fifo<() => void>()
  private count = 0

  constructor(quota: number) {
    this.quota = quota
  }

  /** Runs `work` now, or in a later turn if this one has had its quota. */
  run(work: () => void): void {
    if (this.count >= this.quota) return this.deferred.push(work)
    this.count += 1
    if (this.count === 1) setImmediate(this.onTurnEnd)
    work()
  }

  private readonly onTurnEnd = (): void => {
    this.count = 0
    while (this.count < this.quota) {
      const work = this.deferred.shift()
      if (work === undefined) return
      this.run(work)
    }
  }
}
