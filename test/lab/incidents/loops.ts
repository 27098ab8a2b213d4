// Activities that repeat until they are stopped together.

import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'

/** Keeps an activity that fails at once from spinning. */
const RETRY_MS = 100

export class Loops {
  readonly failures: unknown[] = []
  private readonly control = new AbortController()
  private readonly running: Promise<void>[] = []
  readonly signal = this.control.signal

  /** Runs `step` again `pauseMs` after each time that it has settled. */
  repeat(pauseMs: number, step: (turn: number) => Promise<unknown>): this {
    const { signal } = this
    setMaxListeners(0, signal)
    const loop = async (): Promise<void> => {
      for (let turn = 0; !signal.aborted; turn++) {
        await step(turn).catch(error => {
          if (!signal.aborted) this.failures.push(error)
          return sleep(RETRY_MS)
        })
        await sleep(pauseMs, null, { signal }).catch(() => undefined)
      }
    }
    this.running.push(loop())
    return this
  }

  async stop(): Promise<void> {
    this.control.abort()
    await Promise.all(this.running)
  }
}
