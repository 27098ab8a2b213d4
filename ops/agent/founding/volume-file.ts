// `founding.json` in a served machine's data, which says what cluster that data belongs to.

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as z from 'zod'
import { assert } from '../../../server/base/assert.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { replaceDataFile } from '../../../server/storage/atomic-file.ts'
import { Directories } from '../directories.ts'
import { FILES, readJsonFile } from '../folder.ts'
import { blankVolume, clusterOf, VOLUME, type Volume } from './volume.ts'

const NAME = 'founding.json'
const VOLUME_FILE = z.object({ format: z.literal(1), volume: VOLUME })

export class VolumeFile {
  private readonly data: string
  private saved: Volume

  /** Throws a Refusal if the file is damaged, or the folder has data that it does not account for. */
  constructor(data: string) {
    const file = join(data, NAME)
    this.data = data
    this.saved = existsSync(file)
      ? readJsonFile(file, VOLUME_FILE).volume
      : blankVolume(randomBytes(8).toString('hex'))
    if (clusterOf(this.saved) === null && hasData(data)) {
      throw new Refusal(
        `${data} has a machine's data, but no ${NAME} that names its cluster: use an empty folder, or shardglass run for a folder from shardglass init`,
      )
    }
  }

  get volume(): Volume {
    return this.saved
  }

  /** Returns once the volume is durable. After an error, `volume` is as before. */
  save(volume: Volume): void {
    if (volume === this.saved) return
    const cluster = clusterOf(this.saved)
    assert(cluster === null || cluster.id === clusterOf(volume)?.id, 'a volume keeps its cluster')
    replaceDataFile(this.data, NAME, `${JSON.stringify({ format: 1, volume }, null, 2)}\n`)
    this.saved = volume
  }
}

function hasData(data: string): boolean {
  return existsSync(join(data, basename(FILES.state))) || new Directories(data).list().length > 0
}
