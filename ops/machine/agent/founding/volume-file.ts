// `founding.json` in a served machine's data, which says what cluster that data belongs to.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as z from 'zod'
import { assert } from '../../../../server/base/assert.ts'
import { Refusal } from '../../../../server/process/lifecycle.ts'
import { replaceDataFile } from '../../../../server/storage/atomic-file.ts'
import { hasLeftPin } from '../../../../server/storage/pinned-folder.ts'
import { Directories } from '../directories.ts'
import { FILES, readJsonFile } from '../folder.ts'
import { DataChanged } from '../late-mount.ts'
import { blankVolume, clusterOf, VOLUME, type Volume } from './volume.ts'

const NAME = basename(FILES.founding)
const VOLUME_FILE = z.object({ format: z.literal(1), volume: VOLUME })

export class VolumeFile {
  private readonly data: string
  private saved: Volume
  /** The file as it was last read or written; null if there was none. */
  private text: string | null

  /** Throws a Refusal if the file is damaged, or the folder has data that it does not account for. */
  constructor(data: string) {
    const file = join(data, NAME)
    this.data = data
    this.text = textOf(data)
    this.saved =
      this.text !== null
        ? readJsonFile(file, VOLUME_FILE).volume
        : blankVolume(randomBytes(8).toString('hex'))
    if (clusterOf(this.saved) === null && hasData(data)) {
      throw new Refusal(
        `${data} has a machine's data, but no ${NAME} that names its cluster: use an empty folder, or put back the Procfile of a folder from shardglass init`,
      )
    }
  }

  get volume(): Volume {
    return this.saved
  }

  /** Whether the folder has changed since it was read, as by a late mount. */
  get isStale(): boolean {
    const { data } = this
    if (hasLeftPin(data)) return true
    return textOf(data) !== this.text || (clusterOf(this.saved) === null && hasData(data))
  }

  /** Returns once the volume is durable. After an error, `volume` is as before. */
  save(volume: Volume): void {
    if (volume === this.saved) return
    const cluster = clusterOf(this.saved)
    assert(cluster === null || cluster.id === clusterOf(volume)?.id, 'a volume keeps its cluster')
    if (this.isStale) throw new DataChanged(`${this.data} has changed since it was read`)
    const text = volumeText(volume)
    try {
      replaceDataFile(this.data, NAME, text)
    } finally {
      // A write can fail after its rename.
      if (textOf(this.data) === text) this.text = text
    }
    this.saved = volume
  }
}

export function volumeText(volume: Volume): string {
  return `${JSON.stringify({ format: 1, volume }, null, 2)}\n`
}

function textOf(data: string): string | null {
  const file = join(data, NAME)
  return existsSync(file) ? readFileSync(file, 'utf8') : null
}

function hasData(data: string): boolean {
  return existsSync(join(data, basename(FILES.state))) || new Directories(data).list().length > 0
}
