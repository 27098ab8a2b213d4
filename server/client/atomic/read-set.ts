// The fallback of a `transact` that only reads. Validating separate reads may never succeed beside
// busy writers. So after a conflict, the keys of earlier runs are fetched at one instant, and a run
// that reads no others needs no validation.

import { ATOMIC_KEYS_MAX } from '../../base/limits.ts'
import type { Entry } from '../calls/unwrap-result.ts'
import { ShardglassError } from '../problem.ts'
import type { OperationResult } from './form.ts'
import type { Transaction } from './transaction.ts'

/** Keys as they were at one instant; null for an absent key. */
export type Prefetched = ReadonlyMap<string, Entry | null>
type Fetch = (keys: readonly string[]) => Promise<readonly OperationResult[]>

export class ReadSet {
  private readonly fetch: Fetch
  private keys: readonly string[] = []
  private isAvailable = true

  constructor(fetch: Fetch) {
    this.fetch = fetch
  }

  /** A run that writes gains nothing from a snapshot, which would only delay its competitors. */
  onConflict({ checks, operations }: Transaction): void {
    const keys = new Set([...checks.map(({ key }) => key), ...this.keys])
    this.keys = operations.length > 0 ? [] : [...keys].slice(0, ATOMIC_KEYS_MAX)
  }

  /** The keys for the next run; none if it must read them one by one. */
  async prefetch(): Promise<Prefetched> {
    if (this.keys.length === 0 || !this.isAvailable) return new Map()
    try {
      const results = await this.fetch(this.keys)
      return new Map(
        results.map(({ key, value, version }) => [key, value ? { value, version } : null]),
      )
    } catch (error) {
      // The values may exceed the size of a snapshot.
      if (!(error instanceof ShardglassError && error.code === 'too-large')) throw error
      this.isAvailable = false
      return new Map()
    }
  }
}
