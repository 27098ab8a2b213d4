// Reads the configurations in a shardmaster's message for the checkers, whether they are whole or deltas.

import type { Message } from '../../server/base/contract.ts'
import type { Config } from '../../server/shardmaster/config/config.ts'
import { applyDeltas } from '../../server/shardmaster/config/delta.ts'
import { Violation } from './world.ts'

export class SentConfigs {
  /** A shardmaster sends the same bytes to every group. */
  private readonly seen = new WeakSet<Uint8Array>()

  /** `known` has every configuration that was sent before, by number. */
  configsIn(message: Message, known: ReadonlyMap<number, Config>): readonly Config[] {
    if (message.type !== 'configs') return []
    const { after, deltas = [] } = message
    if (deltas.every(delta => this.seen.has(delta))) return message.configs
    const configs = applyDeltas(known.get(after) ?? null, deltas)
    if (configs.length < deltas.length) {
      throw new Violation(
        `configuration ${after + configs.length} has two contents: a delta does not fit it`,
      )
    }
    for (const delta of deltas) this.seen.add(delta)
    return configs
  }
}
