// Run by threads.test.ts: exits with code 3 while its threads work.

import { once } from 'node:events'
import { join } from 'node:path'
import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { startWorker } from '../../../ops/archive/thread.ts'
import { openLmdbFile } from '../../../server/storage/lmdb/file.ts'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import { pauseAtExit, startThread } from '../../../server/storage/threads.ts'

const [folder, when] = process.argv.slice(2)

if (!isMainThread) {
  pauseAtExit()
  const { root } = openLmdbFile({ dir: workerData.folder, mapBytes: 2 ** 30 })
  root.transactionSync(() => {
    parentPort.postMessage('in a transaction')
    Atomics.wait(workerData.exiting, 0, 0)
    // Long enough for an exit that does not wait to terminate this thread.
    Atomics.wait(workerData.exiting, 0, 1, 200)
  })
  setInterval(() => {}, 1_000)
} else if (when === 'transaction') {
  const exiting = new Int32Array(new SharedArrayBuffer(4))
  await once(startThread(new URL(import.meta.url), { workerData: { folder, exiting } }), 'message')
  Atomics.store(exiting, 0, 1)
  Atomics.notify(exiting, 0)
  process.exit(3)
} else {
  const closed = await openLmdbStore(join(folder, 'closed'), { onFailure: console.error })
  void closed.close()
  void openLmdbStore(join(folder, 'opening'), { onFailure: console.error })
  const data = { folder, sync: 'normal', bytesMax: 2 ** 30, ageMsMax: 60_000 }
  startWorker('writer-thread', data)
  startWorker('reader-thread', data)
  process.exit(3)
}
