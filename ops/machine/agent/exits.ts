// How a process or a hosted replica has lately ended, for the agent's report.

import { crashCount, NO_CRASHES, withCrash } from '../../../server/process/crash-streak.ts'
import { hasCode } from '../../../server/process/foreign-errors.ts'
import { OBSTACLES, type Obstacle } from '../../../server/shardmaster/fleet/report.ts'

export type Exit = {
  readonly isClean: boolean
  /** The process did not start. */
  readonly isRefusal?: boolean
  readonly obstacle: Obstacle | null
}

/** What has run this long has overcome its obstacle, and is restarted without backoff. */
const STEADY_MS = 10_000
const CODES: Readonly<Record<Obstacle, string>> = {
  port: 'EADDRINUSE',
  io: 'EIO',
  'read-only': 'EROFS',
}

export function obstacleIn(error: string): Obstacle | null {
  return OBSTACLES.find(one => hasCode(error, CODES[one])) ?? null
}

export class Exits {
  private crashes = NO_CRASHES
  private lastObstacle: Obstacle | null = null
  /** Null while it does not run. */
  private startedAt: number | null = null

  /** Falls to 0 after 15 minutes without one. */
  get uncleanExits(): number {
    return crashCount(this.crashes, Date.now())
  }

  /** The cause of the last exit, if it is a known one and no steady run has followed. */
  get obstacle(): Obstacle | null {
    return this.isSteady ? null : this.lastObstacle
  }

  get isRunning(): boolean {
    return this.startedAt !== null
  }

  get isSteady(): boolean {
    return this.startedAt !== null && performance.now() - this.startedAt >= STEADY_MS
  }

  /** Whether the current run had begun by this time of the monotonic clock, in ms. */
  hasRunSince(at: number): boolean {
    return this.startedAt !== null && this.startedAt <= at
  }

  onRunning(): void {
    this.startedAt ??= performance.now()
  }

  onExit({ isClean, obstacle }: Exit): void {
    this.startedAt = null
    this.lastObstacle = obstacle
    // Waiting for a port is no crash, and must leave no alert behind once the port is free.
    if (!isClean && obstacle !== 'port') this.crashes = withCrash(this.crashes, Date.now())
  }
}
