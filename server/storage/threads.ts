// Worker threads that use a native library. An exiting process terminates its threads wherever they
// are. Inside a transaction of LMDB that deadlocks the exit, and inside other native calls it aborts
// the process. So an exit first lets each thread finish its turn of the event loop.

import {
  getEnvironmentData,
  setEnvironmentData,
  Worker,
  type WorkerOptions,
} from 'node:worker_threads'

const STATE_NAME = 'shardglass thread state'
const RUNNING = 0
const ASKED_TO_PAUSE = 1
const PAUSED = 2
/** A process whose thread takes longer, as on a stalled disk, kills itself instead of exiting. */
const PAUSE_MS_MAX = 10_000

/** Each state is one number in memory that both sides share. */
const states = new Map<Worker, Int32Array>()

/** The thread's module must call `pauseAtExit`. */
export function startThread(file: URL, options: WorkerOptions): Worker {
  const state = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  setEnvironmentData(STATE_NAME, state)
  const worker = new Worker(file, options).once('exit', () => states.delete(worker))
  if (!process.listeners('exit').includes(pauseThreads)) process.on('exit', pauseThreads)
  states.set(worker, state)
  return worker
}

/** Only for a thread that has no work left. */
export async function stopThread(worker: Worker): Promise<void> {
  states.delete(worker)
  await worker.terminate()
}

function pauseThreads(): void {
  for (const state of states.values()) {
    Atomics.compareExchange(state, 0, RUNNING, ASKED_TO_PAUSE)
    Atomics.notify(state, 0)
  }
  for (const state of states.values()) {
    if (Atomics.wait(state, 0, ASKED_TO_PAUSE, PAUSE_MS_MAX) === 'timed-out')
      process.kill(process.pid, 'SIGKILL')
  }
}

/** Called in a thread. When the process exits, the thread stops between two turns. */
export function pauseAtExit(): void {
  const state = getEnvironmentData(STATE_NAME) as Int32Array
  const reportPaused = (): void => {
    Atomics.store(state, 0, PAUSED)
    Atomics.notify(state, 0)
  }
  process.on('exit', reportPaused)
  void Promise.resolve(Atomics.waitAsync(state, 0, RUNNING).value).then(() => {
    reportPaused()
    Atomics.wait(state, 0, PAUSED)
  })
}
