// Caches configurations by number. A decided configuration never changes.

import { type ConfigView, ShardglassError } from '../../server/client/clerk.ts'

const ENTRIES_MAX = 256

export class ConfigCache {
  private readonly query: (num: number) => Promise<ConfigView>
  private readonly known = new Map<number, ConfigView>()

  constructor(query: (num: number) => Promise<ConfigView>) {
    this.query = query
  }

  /** Null if no configuration has that number. Rejects with a ShardglassError. */
  async get(num: number): Promise<ConfigView | null> {
    const known = this.known.get(num)
    if (known !== undefined) return known
    const found = await this.query(num).catch((error: unknown) => {
      // A rebuild of the shardmasters leaves a gap.
      if (error instanceof ShardglassError && error.code === 'not-found') return null
      throw error
    })
    if (found === null) return null
    // For a number above the latest, the shardmasters return the latest configuration.
    this.put(found)
    return found.num === num ? found : null
  }

  put(config: ConfigView): void {
    this.known.set(config.num, config)
    const [oldest] = this.known.keys()
    if (this.known.size > ENTRIES_MAX && oldest !== undefined) this.known.delete(oldest)
  }
}
