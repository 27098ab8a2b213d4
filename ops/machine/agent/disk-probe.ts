// Finds out whether a machine's data disk has stopped completing writes, as when it is frozen or
// its storage network is down. From outside, the replicas that wait for it only time out.

import { open } from 'node:fs/promises'
import { every } from '../../../server/process/aligned-timer.ts'
import type { Log } from '../../../server/process/log.ts'
import { syncAndClose } from '../../../server/storage/atomic-file.ts'
import { checkPinned } from '../../../server/storage/pinned-folder.ts'

/** Time is counted in ticks, so that a pause of the whole machine is not blamed on its disk. */
const TICK_MS = 1_000
/** A busy disk takes a second or two for a sync. */
const STALLED_TICKS = 6

export class DiskProbe {
  private readonly folder: string
  private readonly log: Log
  /** For how long the probe in flight has waited; null without one. */
  private ticks: number | null = null

  constructor(folder: string, log: Log) {
    this.folder = folder
    this.log = log
  }

  get isStalled(): boolean {
    return this.ticks !== null && this.ticks >= STALLED_TICKS
  }

  /** Probes the disk, unless the previous probe still waits. Never rejects. */
  async run(): Promise<void> {
    if (this.ticks !== null) return
    const path = this.folder
    this.ticks = 0
    const stopTicks = every(TICK_MS, () => {
      this.ticks = (this.ticks ?? 0) + 1
      if (this.ticks === STALLED_TICKS)
        this.log('error', 'the data disk completes no writes', { event: 'diskStalled', path })
    })
    // An error is a response too, and the write that meets it reports it.
    await touch(path).catch(() => undefined)
    stopTicks()
    if (this.isStalled) this.log('info', 'the data disk responds again', { path })
    this.ticks = null
  }
}

/** A durable write that needs no space, and leaves no file. */
async function touch(path: string): Promise<void> {
  checkPinned(path)
  const folder = await open(path, 'r')
  try {
    await folder.utimes(new Date(), new Date())
  } finally {
    await syncAndClose(folder)
  }
}
