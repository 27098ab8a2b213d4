// POST /v1/defrag: returns the free pages of this replica's store to the file system, in the
// background.

import type { DefragStatus } from '../../base/backend.ts'
import { type Problem, problem } from '../../http/gate/problem.ts'
import { jsonResponse, jsonWith, type Route } from '../../http/route.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import type { LmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import type { DiskMonitor } from './disk-monitor.ts'

const MIB = 1024 * 1024
/** Extra space for the changes that arrive during the copy. */
const MARGIN_BYTES = 4 * MIB

type Parts = { readonly store: LmdbStore; readonly monitor: DiskMonitor; readonly log: Log }

export class Defrag {
  private readonly parts: Parts
  private last: DefragStatus | null = null

  constructor(parts: Parts) {
    this.parts = parts
  }

  /** The status of the latest run since the process started. */
  status(): DefragStatus | null {
    if (this.last?.state !== 'running') return this.last
    return { ...this.last, copiedBytes: this.parts.store.defragmentedBytes ?? 0 }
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
  }
}

/** Returns the route. `defrag` is null if the replica keeps its data in memory. */
export function defragRoute(defrag: Defrag | null): Route {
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
        200: { description: 'it is running', ...jsonWith({ state: { const: 'running' } }) },
        409: { description: 'the replica stores nothing on disk' },
        507: { description: 'there is no space for a copy of the live data' },
      },
    },
    handle: () => {
      if (defrag === null) return problem('conflict', 'this replica stores nothing on disk')
      return defrag.start() ?? jsonResponse({ state: 'running' })
    },
  }
}
