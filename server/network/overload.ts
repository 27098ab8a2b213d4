// Notices that a process with many replicas has fallen behind. All its links then look silent at
// once. Replacing them and searching for relays would cost hundreds of TLS handshakes, which keep it
// and its peers behind for good. So an overloaded process leaves its connections to the routine
// pings, sends those less often, and rations its searches.

import { PEER_PING_MS } from '../base/limits.ts'

/** A process with fewer replicas has too few channels to swamp a peer. */
const REPLICAS_MIN = 4
/** A stall of this length outlasts the wait for a pong. */
const STALL_MS = 200
/** This many stalls within MEMORY_MS are an overload. */
const STALLS_MIN = 3
const MEMORY_MS = 20_000
const TICKS_PER_SWEEP = 4
const SEARCH_EVERY_MS = 5_000

/** All times are in ms of `performance.now`. */
export class Overload {
  isActive = false
  private stalls: readonly number[] = []
  private ticks = 0
  private tickedAt = Number.POSITIVE_INFINITY
  private searchedAt = Number.NEGATIVE_INFINITY

  /** Called by a timer every PEER_PING_MS. */
  onTick(now: number, replicas: number): void {
    const recent = this.stalls.filter(at => now - at < MEMORY_MS)
    this.stalls = now - this.tickedAt >= PEER_PING_MS + STALL_MS ? [...recent, now] : recent
    this.tickedAt = now
    this.ticks += 1
    this.isActive = replicas >= REPLICAS_MIN && this.stalls.length >= STALLS_MIN
  }

  /** Whether the last tick is to ping the channels and to count their silence. */
  get isSweepDue(): boolean {
    return !this.isActive || this.ticks % TICKS_PER_SWEEP === 0
  }

  /** Whether a search for a relay may begin. If so, it is counted. */
  admitSearch(now: number): boolean {
    if (!this.isActive) return true
    if (now - this.searchedAt < SEARCH_EVERY_MS) return false
    this.searchedAt = now
    return true
  }
}
