// The state that the scheduled backup reports to its agent.

import type { BackupAnswer } from '../../machine/agent/backup-runner.ts'

/**
 * A stall is reported again at each retry, at most 40 s apart. Without that it is over, even if the
 * next cut is hours away: the controller would otherwise move every long full backup that has met
 * one obstacle.
 */
export const STALL_MS = 45_000

export class ServiceState {
  private readonly onState: (state: BackupAnswer) => void
  private hasCut = false
  private stallEnd: NodeJS.Timeout | undefined

  constructor(onState: (state: BackupAnswer) => void) {
    this.onState = onState
  }

  onCut(): void {
    this.hasCut = true
    this.endStall()
  }

  onObstacle(problem: string): void {
    this.stop()
    this.stallEnd = setTimeout(() => this.endStall(), STALL_MS)
    this.onState({ state: 'stalled', problem })
  }

  /** Reports nothing more by itself. */
  stop(): void {
    clearTimeout(this.stallEnd)
  }

  private endStall(): void {
    this.stop()
    this.onState({ state: this.hasCut ? 'running' : 'starting' })
  }
}
