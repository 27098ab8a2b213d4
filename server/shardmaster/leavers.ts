// Groups that have left and still report shards. They serve them until they are copied, which may take hours, and
// are to be watched for so long. Not part of the replicated state: the leader hears all reports, others some.

import { GROUP_SILENT_MS } from '../base/limits.ts'
import type { MachineContext } from '../base/machine.ts'
import { isPresent } from './change.ts'
import { type Config, placesOf } from './config.ts'
import type { ConfigHistory } from './history.ts'

type Context = Pick<MachineContext<never>, 'now' | 'store'>

export class Leavers {
  private readonly history: ConfigHistory
  /** gid → where its replicas were last, and when it reported a shard, µs. */
  private readonly heard = new Map<number, { places: readonly string[]; at: number }>()

  constructor(history: ConfigHistory) {
    this.history = history
  }

  /** Each group's poll also tells the time. `shards`: how many it reports. */
  onPoll(gid: number, shards: number, { now: { micros }, store }: Context): void {
    const { latest } = this.history
    if (latest === null) return
    for (const [other, { at }] of this.heard) {
      const isSilent = micros - at >= GROUP_SILENT_MS * 1000
      if (isSilent || isPresent(latest, other)) this.heard.delete(other)
    }
    if (shards === 0 || isPresent(latest, gid)) return
    const places = this.heard.get(gid)?.places ?? this.lastPlacesOf(gid, store)
    if (places !== null) this.heard.set(gid, { places, at: micros })
  }

  /** gid → base URLs by replica id, '' where there is none. */
  places(): Config['groups'] {
    return Object.fromEntries([...this.heard].map(([gid, { places }]) => [gid, places]))
  }

  /** Null: it has never joined. */
  private lastPlacesOf(gid: number, store: Context['store']): readonly string[] | null {
    if (this.history.formerServers(store, gid) === null) return null
    for (let num = this.history.latestNum; num >= 0; num--) {
      const config = this.history.read(store, num)
      if (config !== null && isPresent(config, gid)) return placesOf(config, gid)
    }
    return null
  }
}
