// Keeps the shardmasters' latest view of the machines, for the Machines page and the timeline.

import { ShardglassError } from '../../server/client/clerk.ts'
import type { FleetView } from '../../server/client/shardmaster/fleet.ts'

/** A cluster without machines is asked only this often. */
const UNMANAGED_MS = 10_000

export class FleetReader {
  /** The latest view; null before the first. */
  view: FleetView | null = null
  /** When `view` was read, in ms since 1970. */
  at = Number.NEGATIVE_INFINITY
  /** Why the last poll failed; null if it succeeded. */
  error: string | null = null
  private isChanged = false
  private readonly read: (token: string) => Promise<FleetView>
  private readonly nowMs: () => number

  constructor(read: FleetReader['read'], nowMs: () => number) {
    this.read = read
    this.nowMs = nowMs
  }

  /** Whether agents run the cluster, or a part of it. */
  get isManaged(): boolean {
    return this.view !== null && this.view.machines.length + this.view.applicants.length > 0
  }

  /** Makes the next poll read the view, even in a cluster without machines. */
  markChanged(): void {
    this.isChanged = true
  }

  async poll(token: string): Promise<void> {
    const isRecent = Math.abs(this.nowMs() - this.at) < UNMANAGED_MS
    if (!this.isManaged && isRecent && !this.isChanged) return
    this.isChanged = false
    try {
      this.view = await this.read(token)
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      this.error = error.detail
      this.isChanged = true
      return
    }
    this.at = this.nowMs()
    this.error = null
  }
}
