// Preloaded into a node by run-work.ts. On SIGUSR2 it saves the work since the last signal: calls of
// JavaScript functions and heap allocation on the main thread, and the system calls of all threads
// that read or write. Counting calls turns V8's optimizer off, which makes allocation repeatable too.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { isMainThread } from 'node:worker_threads'

const sum = numbers => numbers.reduce((one, other) => one + other, 0)

function systemCalls() {
  const counts = readFileSync('/proc/self/io', 'utf8').matchAll(/^sysc[rw]: (\d+)/gm)
  return sum([...counts].map(([, count]) => Number(count)))
}

/** The functions of one script, as pairs of `url#offset function` and calls. */
function callsIn({ url, functions }) {
  return functions.map(({ functionName, ranges: [{ startOffset, count }] }) => [
    `${url}#${startOffset} ${functionName || '(anonymous)'}`,
    count,
  ])
}

/** Starts to count, and returns the function that stops. */
function count(session) {
  const collections = new GCProfiler()
  collections.start()
  const before = {
    heap: getHeapStatistics().used_heap_size,
    syscalls: systemCalls(),
    at: performance.now(),
  }
  return async () => {
    const grown = getHeapStatistics().used_heap_size - before.heap
    const freed = collections
      .stop()
      .statistics.map(
        ({ beforeGC, afterGC }) =>
          beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize,
      )
    const work = {
      bytes: grown + sum(freed),
      syscalls: systemCalls() - before.syscalls,
      ms: performance.now() - before.at,
    }
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const functions = result.filter(({ url }) => url !== import.meta.url).flatMap(callsIn)
    return { ...work, calls: sum(functions.map(([, calls]) => calls)), functions }
  }
}

if (isMainThread) {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true })
  let stop = count(session)
  process.on('SIGUSR2', async () => {
    const path = `${process.env.WORK_FOLDER}/${process.pid}`
    writeFileSync(`${path}.new`, JSON.stringify(await stop()))
    renameSync(`${path}.new`, `${path}.json`)
    stop = count(session)
  })
}
