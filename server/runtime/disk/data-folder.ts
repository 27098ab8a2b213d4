// The data folder of an agent, the archive or the dashboard, whose volume may not be mounted yet.

import { mkdirSync, statSync } from 'node:fs'
import { every } from '../../process/aligned-timer.ts'
import { closedMountPoint, notMade } from '../../process/file-access.ts'
import { Refusal } from '../../process/lifecycle.ts'
import { transient } from '../../process/transient.ts'
import { checkPinned, pinFolder } from '../../storage/pinned-folder.ts'

const CHECK_MS = 2_000

/** Throws a Refusal if the folder cannot be created, or is a mount point that cannot be written. */
export function makeDataFolder(path: string): void {
  try {
    // On a frozen file system, mkdir waits even if the folder exists.
    if (!statSync(path, { throwIfNoEntry: false })?.isDirectory())
      mkdirSync(path, { recursive: true, mode: 0o700 })
  } catch (error) {
    throw notMade(path, error, why => new Refusal(`${path} cannot be created: ${why}`))
  }
  const denied = closedMountPoint(path)
  if (denied !== null) throw transient(new Refusal(denied))
}

/** Creates the folder, and ends the process once a mount hides it. The next start reads the volume. */
export function keepToDataFolder(path: string): void {
  makeDataFolder(path)
  pinFolder(path)
  every(CHECK_MS, () => checkPinned(path))
}
