// The threads that write the files of a host's stores (writer.ts). A thread takes more memory than
// an idle replica, so the stores share a few. Each store has a channel of its own, and closing it
// leaves the others alone. A thread ends with its last store.
//
// The cost is that a flush may wait for a neighbour's. That delays requests only if the store
// becomes backlogged (paxos/apply-lag.ts).

import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import { startThread, stopThread } from '../threads.ts'
import type { WriterOptions, WriterStart } from './file.ts'

/** One store's use of a thread. */
export type WriterChannel = {
  readonly port: MessagePort
  /** Call it once the thread has closed the file, or has failed. */
  release(): Promise<void>
}

type OnFailure = (error: Error) => void
type Thread = { readonly worker: Worker; readonly users: Set<OnFailure> }

/** One thread can work while the other waits for the disk, and one main thread feeds no more. */
const THREADS_MAX = 2
/**
 * Keeps a thread's young generation small. Its garbage is mostly off-heap buffers, which are freed
 * only when that generation is collected; at V8's default size they would add up to 50 MB.
 */
const LIMITS = { maxYoungGenerationSizeMb: 3 }

export class WriterThreads {
  /** The number of open channels. */
  stores = 0
  private readonly threads = new Set<Thread>()

  /** Has the least used thread open a file. `onFailure` is called if that thread dies. */
  open(options: WriterOptions, onFailure: OnFailure): WriterChannel {
    const [leastUsed] = [...this.threads].sort((one, other) => one.users.size - other.users.size)
    const thread = leastUsed && this.threads.size >= THREADS_MAX ? leastUsed : this.start()
    const { port1: port, port2 } = new MessageChannel()
    thread.worker.postMessage({ ...options, port: port2 } satisfies WriterStart, [port2])
    thread.users.add(onFailure)
    this.stores += 1
    const release = async (): Promise<void> => {
      port.close()
      this.stores -= 1
      thread.users.delete(onFailure)
      if (thread.users.size > 0) return
      this.threads.delete(thread)
      await stopThread(thread.worker)
    }
    return { port, release }
  }

  private start(): Thread {
    const thread: Thread = { worker: startWorker(), users: new Set() }
    let cause = new Error('its thread has ended')
    thread.worker.on('error', (error: Error) => {
      cause = error
    })
    thread.worker.on('exit', () => {
      this.threads.delete(thread)
      for (const onFailure of thread.users) onFailure(cause)
    })
    this.threads.add(thread)
    return thread
  }
}

/** Starts the compiled file, or the TypeScript file when running from source. */
function startWorker(): Worker {
  const file = import.meta.url.endsWith('.ts')
    ? new URL('writer.ts', import.meta.url)
    : new URL('writer.js', import.meta.url)
  return startThread(file, { resourceLimits: LIMITS })
}
