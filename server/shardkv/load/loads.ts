// Measures the request rate of each shard, so that the shardmasters can balance load
// (shardmaster/changes/balance.ts). Every replica counts the requests that it applies or serves, but only
// the leader's rates are reported. Also emits events for a sample of the keys, and for conflicts.

import type { ByteString } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import { isProbeKey } from '../../base/probe-key.ts'
import type { Condition } from '../kv/operation.ts'
import { Sampler } from './sampler.ts'

type Context = Pick<MachineContext<never>, 'now' | 'isLeader' | 'event'>

const SECOND = 1e6
/** The time constant of the moving average. */
const MEMORY_SECONDS = 20

export class Loads {
  private counts = new Map<number, number>()
  private readonly rates = new Map<number, number>()
  private countedAt: number | null = null
  private readonly sampler = new Sampler()

  onRead(shard: number, key: ByteString, context: Context): void {
    if (isProbeKey(key)) return
    this.add(shard)
    this.sample(shard, key, false, context)
  }

  /** Counts a write or a transaction's check. All replicas apply it, so only the leader samples. */
  onApplied(shard: number, key: ByteString, isWrite: boolean, context: Context): void {
    this.add(shard)
    if (context.isLeader) this.sample(shard, key, isWrite, context)
  }

  /**
   * Reports a failed condition on a key at `version`, if it is a conflict: another writer has
   * replaced the expected version. A key that exists or is absent against expectation is no
   * conflict. That is the normal result of, say, trying a lock, and clients do not retry it at
   * once.
   */
  onUnmet(
    shard: number,
    { key, condition }: { readonly key: ByteString; readonly condition: Condition },
    version: number,
    context: Context,
  ): void {
    const isConflict = condition.type === 'ifVersion' && condition.version > 0 && version > 0
    if (isConflict && context.isLeader) context.event({ type: 'keyConflicted', shard, key })
  }

  onKeyspaceCalls(shard: number, count: number): void {
    this.add(shard, count)
  }

  /** `key` returns ROW_MARK and `keyspace:key`, which is built only for a sample. */
  onKeyspaceKey(
    shard: number,
    { key, isWrite, isConflict }: { key(): ByteString; isWrite: boolean; isConflict: boolean },
    context: Context,
  ): void {
    const weight = this.sampler.weigh(context.now.micros)
    if (weight > 0) context.event({ type: 'keySampled', shard, key: key(), isWrite, weight })
    if (isConflict) context.event({ type: 'keyConflicted', shard, key: key() })
  }

  private sample(shard: number, key: ByteString, isWrite: boolean, context: Context): void {
    const weight = this.sampler.weigh(context.now.micros)
    if (weight > 0) context.event({ type: 'keySampled', shard, key, isWrite, weight })
  }

  private add(shard: number, count = 1): void {
    this.counts.set(shard, (this.counts.get(shard) ?? 0) + count)
  }

  /** Updates the averages, at most once a second, and returns shard → requests per second. */
  at(micros: number): ReadonlyMap<number, number> {
    const seconds = (micros - (this.countedAt ?? micros)) / SECOND
    if (this.countedAt !== null && seconds < 1) return this.rates
    const { counts } = this
    this.counts = new Map()
    this.countedAt = micros
    if (seconds === 0) return this.rates
    for (const shard of new Set([...counts.keys(), ...this.rates.keys()])) {
      const before = this.rates.get(shard) ?? 0
      const share = seconds / (seconds + MEMORY_SECONDS)
      const rate = before + share * ((counts.get(shard) ?? 0) / seconds - before)
      if (rate < 0.01) this.rates.delete(shard)
      else this.rates.set(shard, rate)
    }
    return this.rates
  }
}
