// Two minutes of light traffic on sample keys, so that a new cluster has something to show.
//
// It must raise no warning. So it sends one request at a time, reads only keys that it has written,
// spreads its reads, and ends at its first failure.

import { randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { KeyOperation, KeyResult } from './key-client.ts'
import { samplePut } from './sample-keys.ts'

export const SAMPLE_RUN_MS = 120_000
export const SAMPLE_REQUESTS_PER_SECOND = 20
const REQUESTS_PER_PUT = 4

type Send = (operation: KeyOperation) => Promise<KeyResult>

export type SampleRun = {
  readonly requests: number
  /** Null once the run has ended. */
  readonly secondsLeft: number | null
  /** The failure that ended it. */
  readonly problem: string | null
}

type Run = { endsAt: number; requests: number; problem: string | null; isOver: boolean }

export class SampleTraffic {
  private readonly options: {
    readonly nowMs: () => number
    readonly onFault: (error: unknown) => void
  }
  private run: Run | null = null
  private sending: Promise<void> = Promise.resolve()

  constructor(options: SampleTraffic['options']) {
    this.options = options
  }

  get isRunning(): boolean {
    return this.run?.isOver === false
  }

  /** The current or last run; null before the first. */
  get latest(): SampleRun | null {
    if (this.run === null) return null
    const { endsAt, requests, problem, isOver } = this.run
    const seconds = Math.max(0, Math.ceil((endsAt - this.options.nowMs()) / 1000))
    return { requests, problem, secondsLeft: isOver ? null : seconds }
  }

  /** Does nothing during a run. */
  start(send: Send): void {
    if (this.isRunning) return
    const endsAt = this.options.nowMs() + SAMPLE_RUN_MS
    const run = { endsAt, requests: 0, problem: null, isOver: false }
    this.run = run
    this.sending = this.sendAll(run, send)
      .catch(this.options.onFault)
      .finally(() => {
        run.isOver = true
      })
  }

  /** Resolves once the request in flight has ended. */
  stop(): Promise<void> {
    if (this.run !== null) this.run.isOver = true
    return this.sending
  }

  private async sendAll(run: Run, send: Send): Promise<void> {
    const keys: string[] = []
    // The count also ends a run during which the clock is set back.
    const requestsMax = (SAMPLE_RUN_MS / 1000) * SAMPLE_REQUESTS_PER_SECOND
    while (!run.isOver && this.options.nowMs() < run.endsAt && run.requests < requestsMax) {
      const key = run.requests % REQUESTS_PER_PUT === 0 ? undefined : keys[randomInt(keys.length)]
      const operation: KeyOperation = key === undefined ? samplePut() : { op: 'get', key }
      const pause = sleep(1000 / SAMPLE_REQUESTS_PER_SECOND)
      const { problem, isAbsent } = await send(operation)
      // A user may have deleted the key.
      if (problem !== null && !isAbsent) {
        run.problem = problem
        return
      }
      if (key === undefined) keys.push(operation.key)
      run.requests += 1
      await pause
    }
  }
}
