// Runs start-throttle.ts for the time of some work.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { labProgram } from '../launcher.ts'

/** Holds each of `pids`, with the processes below it, to `quota` of a core until `work` ends. */
export async function throttled<Result>(
  pids: readonly number[],
  quota: number,
  work: () => Promise<Result>,
): Promise<Result> {
  const args = [...labProgram('slow/start-throttle.ts'), ...[quota, ...pids].map(String)]
  // In a session of its own it gets its own share of the CPU, and outlives a kill of our group.
  const child = spawn(process.execPath, args, {
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const exit = once(child, 'exit')
  const lost = exit.then(() => Promise.reject(new Error('the throttle has ended')))
  try {
    await Promise.race([once(child.stdout, 'data'), lost])
    return await Promise.race([work(), lost])
  } finally {
    child.stdin.end()
    await exit
  }
}
