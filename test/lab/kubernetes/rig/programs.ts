// Starts programs in the sandbox. None blocks the event loop, on which the drill's clients run.

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

/** Longer than a rollout of five pods on a busy machine. */
const WAIT_MS_MAX = 360_000
/** Most polls start a process, which takes CPU from the pods. */
const POLL_MS = 1_000

/** Splits `command` at white space. Resolves to the output, and rejects unless the exit code is 0. */
export function run(command: string, input = ''): Promise<string> {
  const [program, ...args] = command.trim().split(/\s+/)
  return new Promise((resolve, reject) => {
    const options = { timeout: WAIT_MS_MAX, maxBuffer: 2 ** 26 }
    const child = execFile(program, args, options, (error, output) =>
      error === null ? resolve(output) : reject(new Error(`${error.message}${output}`)),
    )
    // A program may exit without reading its input.
    child.stdin?.on('error', () => undefined).end(input)
  })
}

/** Starts a server that ends with the sandbox, and logs to log/NAME.log, by default its program's. */
export function start(command: string, name?: string): ChildProcess {
  const [program, ...args] = command.trim().split(/\s+/)
  const log = openSync(`log/${name ?? program}.log`, 'a')
  const child = spawn(program, args, { stdio: ['ignore', log, log] })
  closeSync(log)
  return child.on('exit', code => {
    if (code !== null) throw new Error(`${name ?? program} exited with ${code}: see its log`)
  })
}

/** Repeats `attempt` until it does not throw. At the deadline it rejects with the last error. */
export async function eventually<T>(attempt: () => Promise<T>): Promise<T> {
  const deadline = performance.now() + WAIT_MS_MAX
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > deadline) throw error
      await sleep(POLL_MS)
    }
  }
}

/** Announces a step, and prints its duration. */
export async function timed<T>(name: string, work: () => Promise<T>): Promise<T> {
  console.log(name)
  const began = performance.now()
  const result = await work()
  console.log(`  passed in ${Math.round((performance.now() - began) / 1000)} s`)
  return result
}
