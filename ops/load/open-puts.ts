// Puts of random keys at a steady rate, whether answers come or not, and what clients feel of them.

import { parseArgs } from 'node:util'
import type { Clerk } from '../../server/client/clerk.ts'
import { pause } from '../chaos/command.ts'
import { newHistogram } from './recorder.ts'

const VALUE = 'v'.repeat(1_000)
const BATCH = 500
const TICK_MS = 5

/** So many values of 1 kB are there, and so many puts a second come. */
export type PutsOptions = { readonly keys: number; readonly rate: number }

/** `--megabytes` and `--rate` of a command line; `--one`: the first change alone is measured. */
export function putsOptions(): PutsOptions & { readonly isOne: boolean } {
  const { values } = parseArgs({
    options: {
      megabytes: { type: 'string', default: '200' },
      rate: { type: 'string', default: '1000' },
      one: { type: 'boolean', default: false },
    },
  })
  return { keys: Number(values.megabytes) * 1_000, rate: Number(values.rate), isOne: values.one }
}

export const putsHead = ['', 's', 'puts', 'failed', 'p50 ms', 'p99 ms', 'max ms']

export class OpenPuts {
  private latencies = newHistogram()
  private failed = 0
  /** The next key to put. */
  draw = (): string => `key ${Math.floor(Math.random() * this.options.keys)}`
  /** Why puts have failed, and how many of them. */
  readonly reasons = new Map<string, number>()
  private readonly clerk: Clerk
  private readonly options: PutsOptions
  private readonly timer: NodeJS.Timeout
  private dueAt = performance.now()
  private rowAt = performance.now()

  private constructor(clerk: Clerk, options: PutsOptions) {
    this.clerk = clerk
    this.options = options
    this.timer = setInterval(() => this.tick(), TICK_MS)
  }

  /** Writes all keys once, then begins. */
  static async begin(clerk: Clerk, options: PutsOptions): Promise<OpenPuts> {
    for (let from = 0; from < options.keys; from += BATCH) {
      const count = Math.min(BATCH, options.keys - from)
      const puts = Array.from({ length: count }, (_, index) => {
        return { op: 'put', key: `key ${from + index}`, value: VALUE } as const
      })
      for (const result of await clerk.batch(puts)) if (result.type === 'failed') throw result.error
    }
    return new OpenPuts(clerk, options)
  }

  /** Latencies count from when a put was due. */
  private tick(): void {
    const { rate } = this.options
    if (rate === 0) return
    for (const now = performance.now(); this.dueAt <= now; this.dueAt += 1_000 / rate) {
      const { dueAt } = this
      const onGood = (): void => {
        this.latencies.recordValue(Math.max(1, Math.round((performance.now() - dueAt) * 1_000)))
      }
      this.clerk.put(this.draw(), VALUE).then(onGood, error => {
        this.failed += 1
        const reason = String(error)
        this.reasons.set(reason, (this.reasons.get(reason) ?? 0) + 1)
      })
    }
  }

  /** All since the last row. */
  row(name: string): readonly string[] {
    const { latencies, failed, rowAt } = this
    this.latencies = newHistogram()
    this.failed = 0
    this.rowAt = performance.now()
    const seconds = ((this.rowAt - rowAt) / 1_000).toFixed(1)
    const ms = (micros: number): string => (micros / 1_000).toFixed(1)
    const times = [50, 99, 100].map(share => ms(latencies.getValueAtPercentile(share)))
    return [name, seconds, String(latencies.totalCount), String(failed), ...times]
  }

  /** A row of so much time. */
  async during(ms: number, name: string): Promise<readonly string[]> {
    await pause(ms)
    return this.row(name)
  }

  stop(): void {
    clearInterval(this.timer)
  }
}
