// Builds the rejection of an operation that needs a newer cluster version. The rejection is final
// if the cluster has not been upgraded, and temporary if only this group is still catching up.

import { VERSION_CATCH_UP_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { RefusedReply, ShardkvReply } from '../wire/reply.ts'

export class VersionLag {
  /** When this process first had a configuration, µs. */
  private configuredAt = Number.POSITIVE_INFINITY

  onConfigured(micros: number): void {
    this.configuredAt = Math.min(this.configuredAt, micros)
  }

  refusal({ rules, now }: MachineContext<ShardkvReply>): RefusedReply {
    const { number } = rules.current
    // Every group starts at version 0, and only its leader hears from the shardmasters.
    const isNew = number === 0 && now.micros < this.configuredAt + VERSION_CATCH_UP_MS * 1000
    // A member's `marked` is the cluster version that its log already requires.
    const isUpgrading = rules.members().some(({ marked }) => marked > number)
    return isNew || isUpgrading ? { type: 'olderRules', isPending: true } : { type: 'olderRules' }
  }
}
