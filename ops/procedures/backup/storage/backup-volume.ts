// Notices that the volume of a backup folder is unmounted. The path then leads to the file system
// beneath the mount point, where the volume's return would hide whatever was written meanwhile.
//
// Any other file system counts as a volume: one may return with another device number, or be
// mounted over the folder later.

import { dirname } from 'node:path'
import { deviceOf, realPathOf } from './file-system.ts'

type Place = {
  /** The real path of a chain that was written there. */
  readonly chain: string
  readonly mountPoint: string
  /** The devices of the file systems that hold the mount point and its ancestors. */
  readonly beneath: readonly number[]
}

export class BackupVolume {
  private readonly folder: string
  private place: Place | null = null

  constructor(folder: string) {
    this.folder = folder
  }

  /** Remembers the volume that holds this chain's directory, unless that is out of reach. */
  async remember(chainPath: string): Promise<void> {
    const chain = await realPathOf(chainPath)
    if (chain === null) return
    const paths = ancestorsOf(chain)
    const devices = await Promise.all(paths.map(deviceOf))
    // Read last, so that an unmount in between leaves the earlier place.
    const own = await deviceOf(chain)
    if (own === null || own !== devices[0]) return
    const mountPoint = paths[devices.lastIndexOf(own)] ?? chain
    const beneath = devices.flatMap(device => (device === null || device === own ? [] : device))
    this.place = { chain, mountPoint, beneath }
  }

  /** The outage, while the volume is not mounted; otherwise null. */
  async outage(): Promise<Error | null> {
    if (this.place === null) return null
    const { chain, mountPoint, beneath } = this.place
    let device = await deviceOf(this.folder)
    for (const path of ancestorsOf(chain)) device ??= await deviceOf(path)
    if (device === null || !beneath.includes(device) || (await deviceOf(chain)) !== null)
      return null
    return new Error(
      `the volume of ${this.folder} is not mounted at ${mountPoint}: mount it, or restart the backup to write without it`,
    )
  }
}

/** Nearest first. */
function ancestorsOf(path: string): readonly string[] {
  const parent = dirname(path)
  return parent === path ? [] : [parent, ...ancestorsOf(parent)]
}
