// Stops a machine whose volume is from an earlier cluster, and says why. The new cluster cannot
// refuse it, since the two have different peer tokens, so the machine asks those in `--join`.

import type { Log } from '../../../../server/process/log.ts'
import type { StateFile } from '../state-file.ts'
import { type Standing, successorOf, type Volume } from './volume.ts'

export type OldVolumeOptions = {
  readonly volume: Volume
  readonly file: Pick<StateFile, 'state'>
  readonly log: Log
}

/**
 * The refusal outlasts an election in the other cluster, but not that cluster: if all old volumes
 * are put back, they must run again.
 */
export const REFUSAL_MS = 30_000

export class OldVolumeCheck {
  private readonly options: OldVolumeOptions
  private refusedUntil = 0

  constructor(options: OldVolumeOptions) {
    this.options = options
  }

  /** Takes the standings of the listed machines, while this one has no current orders. */
  onStandings(others: readonly Standing[], nowMs: number): void {
    const { volume, file, log } = this.options
    const before = file.state.refusal
    const successor = successorOf(volume, others)
    if (successor === undefined) {
      if (file.state.isOldVolume && nowMs >= this.refusedUntil)
        file.state = { ...file.state, refusal: null, isOldVolume: false }
      return
    }
    const reason = `this data is of cluster ${volume.founding?.id}, but the machines in --join run cluster ${successor.volume.founding?.id}. Keep this data, and check the mounts of the other machines: its cluster returns by itself once their volumes are back. Only to give this data up, start this machine with an empty data folder`
    this.refusedUntil = nowMs + REFUSAL_MS
    if (reason === before) return
    file.state = { ...file.state, refusal: reason, isOldVolume: true }
    log('error', 'the cluster refuses this machine: running nothing', {
      event: 'machineRefused',
      reason,
    })
  }
}
