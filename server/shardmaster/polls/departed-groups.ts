// Tracks groups that have left the configuration but still hold shards. Such a group serves its
// shards until they are copied, which may take hours, and must be monitored until then. Groups
// report their shards whenever they poll a shardmaster for new configurations. This state is not
// replicated: the leader receives all polls, and followers only some.

import { GROUP_SILENT_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { isPresent } from '../changes/change.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { ConfigHistory } from '../config/history.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store'>

export class DepartedGroups {
  private readonly history: ConfigHistory
  /** Gid → the group's last addresses, and when it last reported a shard, µs. */
  private readonly groups = new Map<number, { addresses: readonly string[]; at: number }>()

  constructor(history: ConfigHistory) {
    this.history = history
  }

  /**
   * Records that a group has reported holding `shards` shards. Also drops the groups that have gone
   * silent or rejoined.
   */
  onPoll(gid: number, shards: number, { now: { micros }, store }: Context): void {
    const { latest } = this.history
    if (latest === null) return
    for (const [other, { at }] of this.groups) {
      const isSilent = micros - at >= GROUP_SILENT_MS * 1000
      if (isSilent || isPresent(latest, other)) this.groups.delete(other)
    }
    if (shards === 0 || isPresent(latest, gid)) return
    const addresses =
      placesOf(latest, gid) ?? this.groups.get(gid)?.addresses ?? this.lastAddressesOf(gid, store)
    if (addresses !== null) this.groups.set(gid, { addresses, at: micros })
  }

  /** Gid → base URLs by replica id, with '' for a removed replica. */
  addresses(): Config['groups'] {
    return Object.fromEntries([...this.groups].map(([gid, { addresses }]) => [gid, addresses]))
  }

  /** The group's addresses in the last configuration that contained it; null if it never joined. */
  private lastAddressesOf(gid: number, store: Context['store']): readonly string[] | null {
    if (this.history.formerServers(store, gid) === null) return null
    for (let num = this.history.latestNum; num >= 0; num--) {
      const config = this.history.read(store, num)
      if (config !== null && isPresent(config, gid)) return placesOf(config, gid)
    }
    return null
  }
}
