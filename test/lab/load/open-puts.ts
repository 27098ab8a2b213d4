// Puts of random keys at a steady rate, whether answers come or not, and what clients feel of them.

import type { Clerk } from '../../../server/client/clerk.ts'
import { pause } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { newHistogram } from './recorder.ts'

const VALUE = 'v'.repeat(1_000)
const BATCH = 500
const TICK_MS = 5
/** The greatest rate is that of so many callers in so much time, after as long for warming up. */
const CALLERS = 256
const GREATEST_MS = 3_000

const FLAGS = `  --megabytes N    of values that are there, 1 kB each (200)
  --rate N|half    puts a second (1000); half: of the most that the group takes
  --one            the first change alone`

/** So many values of 1 kB are there, and so many puts a second come. */
export type PutsOptions = { readonly keys: number; readonly rate: number | 'half' }

type Switches = { readonly isOne: boolean; readonly has: (name: string) => boolean }

/** Those of this program's command line. `switches`: name → meaning, of flags that it alone has. */
export function putsOptions(
  program: string,
  switches: Readonly<Record<string, string>> = {},
): PutsOptions & Switches {
  const own = Object.entries(switches)
  const lines = own.map(([name, meaning]) => `\n  --${name.padEnd(14)} ${meaning}`)
  const { values } = flagsOf(`${program} -- [flags]\n\n${FLAGS}${lines.join('')}`, {
    options: {
      ...Object.fromEntries(own.map(([name]) => [name, { type: 'boolean' } as const])),
      megabytes: { type: 'string', default: '200' },
      rate: { type: 'string', default: '1000' },
      one: { type: 'boolean', default: false },
    },
  })
  const rate = values.rate === 'half' ? 'half' : Number(values.rate)
  const has = (name: string): boolean => Object.hasOwn(values, name)
  return { keys: Number(values.megabytes) * 1_000, rate, isOne: values.one, has }
}

function keyAmong(keys: number): string {
  return `key ${Math.floor(Math.random() * keys)}`
}

/** Puts a second, where each caller puts again as soon as it has its answer. */
async function greatestRate(clerk: Clerk, keys: number): Promise<number> {
  const from = performance.now() + GREATEST_MS
  let puts = 0
  const call = async (): Promise<void> => {
    while (performance.now() < from + GREATEST_MS) {
      await clerk.put(keyAmong(keys), VALUE)
      if (performance.now() >= from) puts += 1
    }
  }
  await Promise.all(Array.from({ length: CALLERS }, call))
  return (puts * 1_000) / (performance.now() - from)
}

export const putsHead = ['', 's', 'puts', 'failed', 'p50 ms', 'p99 ms', 'max ms']

export class OpenPuts {
  private latencies = newHistogram()
  private failed = 0
  /** The next key to put. */
  draw = (): string => keyAmong(this.keys)
  /** Why puts have failed, and how many of them. */
  readonly reasons = new Map<string, number>()
  /** Puts a second. */
  readonly rate: number
  private readonly clerk: Clerk
  private readonly keys: number
  private readonly timer: NodeJS.Timeout
  private dueAt = performance.now()
  private rowAt = performance.now()

  private constructor(clerk: Clerk, keys: number, rate: number) {
    this.clerk = clerk
    this.keys = keys
    this.rate = rate
    this.timer = setInterval(() => this.tick(), TICK_MS)
  }

  /** Writes all keys once, then begins. */
  static async begin(clerk: Clerk, { keys, rate }: PutsOptions): Promise<OpenPuts> {
    for (let from = 0; from < keys; from += BATCH) {
      const count = Math.min(BATCH, keys - from)
      const puts = Array.from({ length: count }, (_, index) => {
        return { op: 'put', key: `key ${from + index}`, value: VALUE } as const
      })
      for (const result of await clerk.batch(puts)) if (result.type === 'failed') throw result.error
    }
    if (rate !== 'half') return new OpenPuts(clerk, keys, rate)
    return new OpenPuts(clerk, keys, Math.round((await greatestRate(clerk, keys)) / 2))
  }

  /** Latencies count from when a put was due. */
  private tick(): void {
    const { rate } = this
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
