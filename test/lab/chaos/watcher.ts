// A client of a run that watches the keys which editors change. It must hear of each change that was done, once and in
// order, and of none that was refused; only a reset, which says so, may pass some over.

import type { Clerk } from '../../../server/client/clerk.ts'
import type { TransactionRecord } from '../history/transactions.ts'
import { ChaosViolation } from './arena.ts'
import { eventually } from './command.ts'

const LEVEL_MS_MAX = 30_000

export class Watcher {
  private readonly clerk: Clerk
  private readonly prefix: string
  /** Key → the version that it was told last. */
  private readonly versions = new Map<string, number>()
  /** `key=value`; editors write no value twice. */
  private readonly heard = new Set<string>()
  /** Since when it has had no reset, ms. */
  private wholeSince = Number.POSITIVE_INFINITY
  private failure: unknown = null

  /** Ends with its Clerk. */
  constructor(clerk: Clerk, prefix: string) {
    this.clerk = clerk
    this.prefix = prefix
    this.listen().catch(error => {
      this.failure = error
    })
  }

  private async listen(): Promise<void> {
    for await (const event of this.clerk.watch({ prefix: this.prefix })) {
      if (event.type === 'reset') {
        this.versions.clear()
        this.wholeSince = Number.POSITIVE_INFINITY
      }
      if (event.type === 'current') this.wholeSince = Math.min(this.wholeSince, performance.now())
      if (event.type !== 'put') continue
      const { key, version, value } = event
      const last = this.versions.get(key) ?? 0
      if (version <= last) throw new ChaosViolation(`watch: ${key} at ${version} after ${last}`)
      this.versions.set(key, version)
      this.heard.add(`${key}=${value}`)
    }
  }

  /** To be called after the last write. Gives how many changes it had to hear of, and did. */
  async judge(history: readonly TransactionRecord[]): Promise<number> {
    await this.level()
    let owed = 0
    for (const { outcome, calledAt, writes } of history) {
      for (const { key, value } of writes) {
        const isOwed = outcome === 'done' && calledAt > this.wholeSince
        const isWrong = this.heard.has(`${key}=${value}`) ? outcome === 'refused' : isOwed
        if (isWrong)
          throw new ChaosViolation(`watch: ${key}=${value} was ${outcome}, and told otherwise`)
        if (isOwed) owed += 1
      }
    }
    return owed
  }

  /** Until it knows what reads say: they wait for changes that are decided, and not finished yet. */
  private async level(): Promise<void> {
    for await (const { key } of this.clerk.list({ prefix: this.prefix })) {
      const { version = 0 } = (await this.clerk.get(key)) ?? {}
      const hasHeard = () => this.failure !== null || (this.versions.get(key) ?? 0) >= version
      if (await eventually(hasHeard, LEVEL_MS_MAX)) continue
      throw new ChaosViolation(`watch: ${key} at ${version} is not told`)
    }
    if (this.failure !== null) throw this.failure
  }
}
