// Protects the copy of a shard that a group has kept (shard.ts), which may hold the only correct
// values. A configuration that brings the shard back deletes that copy. So the leader proposes
// such a configuration only once it has saved the copy outside the store
// (runtime/disk/kept-copy-saver.ts). Nothing here is replicated: a new leader saves its own.

import type { Config } from '../../shardmaster/config/config.ts'
import type { GroupState } from '../state.ts'

/** `config` is the configuration that took the shard away. */
export type KeptCopy = { readonly shard: number; readonly config: number; readonly bytes: number }

export class KeptCopies {
  /** The copies that hold the next configuration back. */
  unsaved: readonly KeptCopy[] = []
  private readonly state: GroupState
  /** Shard → the `config` of its saved copy. */
  private readonly saved = new Map<number, number>()

  constructor(state: GroupState) {
    this.state = state
  }

  /** Call it when the leadership changes. */
  clear(): void {
    this.unsaved = []
  }

  /** Whether adopting `next`, without the moves in `skipped`, would delete an unsaved copy. */
  holdsBack(next: Config, skipped: ReadonlySet<number>): boolean {
    const { gid, shards } = this.state
    this.unsaved = [...shards].flatMap(([shard, { phase, config, keys, bytes }]) => {
      const isDoomed = phase === 'kept' && next.shards[shard] === gid && !skipped.has(shard)
      const isNeeded = isDoomed && keys > 0 && this.saved.get(shard) !== config
      return isNeeded ? [{ shard, config, bytes }] : []
    })
    return this.unsaved.length > 0
  }

  /** Whether the store still has all of the copy. */
  isIntact({ shard, config }: KeptCopy): boolean {
    const record = this.state.shard(shard)
    return record.phase === 'kept' && record.config === config
  }

  onSaved({ shard, config }: KeptCopy): void {
    this.saved.set(shard, config)
    this.unsaved = this.unsaved.filter(copy => copy.shard !== shard)
  }
}
