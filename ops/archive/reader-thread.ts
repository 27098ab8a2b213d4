// The reader thread: executes queries one at a time, each within a time budget (query.ts).

import { parentPort, workerData } from 'node:worker_threads'
import { pauseAtExit } from '../../server/storage/threads.ts'
import { readPage } from './copies/page.ts'
import { readHistory } from './history/history-store.ts'
import { QUERY_MS_MAX, runQuery } from './query.ts'
import { Search, timeUpAfter } from './search.ts'
import type { FromReader, ToReader } from './thread.ts'

const search = new Search()

pauseAtExit()
parentPort?.on('message', (message: ToReader) => {
  switch (message.type) {
    case 'segments':
      search.update(message.segments)
      return
    case 'query':
      post(execute(message))
      return
    case 'close':
      search.close()
      process.exit(0) // in a worker, this ends only the thread
  }
})

/** Runs one query and catches its errors, so that a damaged segment file fails only that query. */
function execute({ id, query }: Extract<ToReader, { readonly type: 'query' }>): FromReader {
  try {
    const found =
      query.type === 'keyHistory'
        ? readHistory(workerData, query, timeUpAfter(QUERY_MS_MAX))
        : query.type === 'feed'
          ? readPage(workerData.folder, search, query.after)
          : runQuery(search, query)
    return { type: 'answer', id, json: found === null ? null : JSON.stringify(found) }
  } catch (error) {
    return { type: 'failed', id, reason: error instanceof Error ? error.message : String(error) }
  }
}

function post(message: FromReader): void {
  parentPort?.postMessage(message)
}
