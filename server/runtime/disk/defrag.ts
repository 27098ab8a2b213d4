// POST /v1/defrag: returns the free pages of this replica's store to the file system, in the
// background. The balancer orders the same through disk-reporter.ts.

import { statfsSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { anyText } from '../../base/lenient-schema.ts'
import { described } from '../../base/schema.ts'
import type { DefragStatus } from '../../base/status.ts'
import { type Problem, problem } from '../../http/gate/problem.ts'
import { jsonResponse, jsonWith, type Route } from '../../http/route.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import type { DiskUsage } from '../../shardmaster/balancer/messages.ts'
import type { LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import type { DiskMonitor } from './disk-monitor.ts'

const MIB = 1024 * 1024
/** Extra space for the changes that arrive during the copy. */
const MARGIN_BYTES = 4 * MIB

type Parts = {
  readonly store: LmdbStore
  readonly monitor: DiskMonitor
  readonly log: Log
  readonly dir: string
}

export class Defrag {
  /** Called when a run has ended, well or not. */
  onEnd: () => void = () => {}
  private readonly parts: Parts
  private ended = 0
  private last: DefragStatus | null = null

  constructor(parts: Parts) {
    this.parts = parts
  }

  /** The status of the latest run since the process started. */
  status(): DefragStatus | null {
    if (this.last?.state !== 'running') return this.last
    return { ...this.last, copiedBytes: this.parts.store.defragmentedBytes ?? 0 }
  }

  /** The figures from which the balancer decides on moves and defragmentations. */
  usage(): DiskUsage {
    const { store, monitor, dir } = this.parts
    const { fileBytes, usedBytes, layerBytes } = store.space()
    const { volume, freeBytes } = volumeOf(dir)
    return {
      volume,
      freeBytes: Math.max(0, freeBytes - Math.ceil(2 * layerBytes)),
      reserveBytes: Math.ceil(monitor.status().reserveBytes),
      usedBytes,
      reclaimableBytes: Math.max(0, fileBytes - usedBytes),
      isDefragmenting: this.last?.state === 'running',
      defrags: this.ended,
    }
  }

  /** Starts a run unless one is in progress. Returns a problem if space is lacking, else null. */
  start(): Problem | null {
    const { store, monitor } = this.parts
    if (this.last?.state === 'running') return null
    const missing = monitor.makeSpaceFor(store.usage().usedBytes + MARGIN_BYTES)
    if (missing > 0) {
      const needed = `a copy of the live data needs ${Math.ceil(missing / MIB)} MiB more free space`
      return problem(
        'disk-full',
        `${needed}: delete more keys, or rebuild the replica from its peers`,
      )
    }
    void this.run()
    return null
  }

  private async run(): Promise<void> {
    const { store, log } = this.parts
    const beforeBytes = store.usage().fileBytes
    this.last = { state: 'running', beforeBytes }
    try {
      await store.defragment()
      const afterBytes = store.usage().fileBytes
      this.last = { state: 'done', beforeBytes, afterBytes }
      log('info', 'defragmented the store', { event: 'defragDone', beforeBytes, afterBytes })
    } catch (cause) {
      const error = describe(cause)
      this.last = { state: 'failed', beforeBytes, error }
      log('warn', 'defragmentation failed: the store is unchanged', {
        event: 'defragFailed',
        error,
      })
    }
    this.ended += 1
    this.onEnd()
  }
}

function volumeOf(dir: string): Pick<DiskUsage, 'volume' | 'freeBytes'> {
  try {
    const { bavail, bsize } = statfsSync(dir)
    // Some network file systems claim exabytes, which a message cannot carry.
    const freeBytes = Math.min(bavail * bsize, Number.MAX_SAFE_INTEGER)
    return { volume: `${hostname()} ${statSync(dir).dev}`, freeBytes }
  } catch {
    // A disk that cannot be measured gets no more data. The monitor deals with the cause.
    return { volume: '', freeBytes: 0 }
  }
}

/** Returns the route. `defrag` is null if the replica keeps its data in memory. */
export function defragRoute(): Route<{ readonly defrag: Defrag | null }> {
  return {
    method: 'POST',
    path: '/v1/defrag',
    role: 'admin',
    unreadBody: [],
    doc: {
      operationId: 'defrag',
      summary: "Return the free pages of this replica's store to the file system",
      description:
        'The replica keeps serving. `disk.defrag` in /v1/status shows the progress and the result.',
      responses: {
        200: {
          description: 'it is running',
          ...jsonWith({ state: described(anyText, { const: 'running' }) }),
        },
        409: { description: 'the replica stores nothing on disk' },
        507: { description: 'there is no space for a copy of the live data' },
      },
    },
    handle: (_, { defrag }) => {
      if (defrag === null) return problem('conflict', 'this replica stores nothing on disk')
      return defrag.start() ?? jsonResponse({ state: 'running' })
    },
  }
}
