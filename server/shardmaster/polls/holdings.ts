// The shards that each group reported holding in its latest configuration poll. This state is not
// replicated, and is up to one poll old. It guides clients to the source of an unfinished move, and
// is used to check that a forced cancellation of a move is safe.

import { GROUP_SILENT_MS } from '../../base/limits.ts'
import { type Config, placesOf } from '../config/config.ts'
import type { PendingHandoff } from '../config/schema.ts'
import type { AnyChange } from '../operation.ts'

type Report = { readonly at: number; readonly held: readonly { readonly shard: number }[] }

export class Holdings {
  private readonly reports = new Map<number, Report>()

  onPoll(gid: number, held: Report['held'], micros: number): void {
    // Ignore gid 0: at cluster version 0, a poll forwarded by a follower does not name its group.
    if (gid !== 0) this.reports.set(gid, { at: micros, held })
  }

  /** The unfinished moves. `departed` has the addresses of groups that have left. */
  pending(latest: Config, departed: Config['groups'], micros: number): readonly PendingHandoff[] {
    return [...this.recent(micros)].flatMap(([from, { held }]) => {
      const byOwner = new Map<number, number[]>()
      for (const { shard } of held) {
        const to = latest.shards[shard] ?? 0
        if (to === from || to === 0) continue
        if (!byOwner.has(to)) byOwner.set(to, [])
        byOwner.get(to)?.push(shard)
      }
      const servers = placesOf(latest, from) ?? departed[from] ?? []
      return [...byOwner].map(([to, shards]) => ({ from, to, shards, servers }))
    })
  }

  /** Evidence that a forced cancellation would give a shard two owners; null if there is none. */
  objectionTo(change: AnyChange, micros: number): string | null {
    if (change.op !== 'cancel' || !change.force) return null
    const { gid } = change
    const reports = this.recent(micros)
    if (reports.has(gid)) {
      return `group ${gid} is running: stop all its replicas for good and wait ${GROUP_SILENT_MS / 1000} s, or let the move finish`
    }
    const holders = new Map<number, number>()
    for (const [holder, { held }] of reports) {
      for (const { shard } of held) {
        const other = holders.get(shard)
        if (other !== undefined) {
          return `groups ${other} and ${holder} both hold shard ${shard}, so it was handed over: try again, and if this persists recover group ${gid} instead`
        }
        holders.set(shard, holder)
      }
    }
    return null
  }

  private recent(micros: number): ReadonlyMap<number, Report> {
    for (const [gid, { at }] of this.reports) {
      if (micros - at >= GROUP_SILENT_MS * 1000) this.reports.delete(gid)
    }
    return this.reports
  }
}
