// Puts of random keys at a steady rate, whether answers come or not, and what clients feel of them.

import type { Clerk } from '../../../server/client/clerk.ts'
import { pause } from '../chaos/command.ts'
import { DEADLINE_MS } from '../slow/tally.ts'
import { flagsOf } from '../usage.ts'
import { newHistogram } from './recorder.ts'

const BATCH = 500
const TICK_MS = 5
/** The greatest rate is that of so many callers in so much time, after as long for warming up. */
const CALLERS = 256
const GREATEST_MS = 3_000

const FLAGS = `  --megabytes N    of values that are there (200)
  --value-bytes N  the size of each (1000)
  --rate N|half    puts a second (1000); half: of the most that the group takes
  --delay MS       between the nodes, each way (0)
  --one            the first change alone
  --speed          only compare moves of all shards without a client and beside --rate

Exits with 1 if a put fails. Each has 10 s.`

/** So many keys with this value are there, and so many puts a second come. */
export type PutsOptions = {
  readonly keys: number
  readonly value: string
  readonly rate: number | 'half'
  /** Of each put in the open loop. Default: the Clerk's. */
  readonly timeoutMs?: number
}

type Switches = { readonly isOne: boolean; readonly isSpeed: boolean; readonly delayMs: number }

/** Those of this program's command line. */
export function putsOptions(program: string): PutsOptions & Switches {
  const { values } = flagsOf(`${program} -- [flags]\n\n${FLAGS}`, {
    options: {
      megabytes: { type: 'string', default: '200' },
      'value-bytes': { type: 'string', default: '1000' },
      rate: { type: 'string', default: '1000' },
      delay: { type: 'string', default: '0' },
      one: { type: 'boolean', default: false },
      speed: { type: 'boolean', default: false },
    },
  })
  const rate = values.rate === 'half' ? 'half' : Number(values.rate)
  const value = 'v'.repeat(Number(values['value-bytes']))
  const keys = Math.round((Number(values.megabytes) * 1e6) / value.length)
  return {
    keys,
    value,
    rate,
    timeoutMs: DEADLINE_MS,
    isOne: values.one,
    isSpeed: values.speed,
    delayMs: Number(values.delay),
  }
}

function keyAmong(keys: number): string {
  return `key ${Math.floor(Math.random() * keys)}`
}

/** Puts a second, where each caller puts again as soon as it has its answer. */
async function greatestRate(clerk: Clerk, { keys, value }: PutsOptions): Promise<number> {
  const from = performance.now() + GREATEST_MS
  let puts = 0
  const call = async (): Promise<void> => {
    while (performance.now() < from + GREATEST_MS) {
      await clerk.put(keyAmong(keys), value)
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
  isPaused = false
  /** The next key to put. */
  draw = (): string => keyAmong(this.keys)
  /** Why puts have failed, and how many of them. */
  readonly reasons = new Map<string, number>()
  /** Puts a second. */
  readonly rate: number
  private readonly clerk: Clerk
  private readonly keys: number
  private readonly value: string
  private readonly callOptions: { readonly timeoutMs?: number }
  private readonly pending = new Set<Promise<unknown>>()
  private readonly timer: NodeJS.Timeout
  private dueAt = performance.now()
  private rowAt = performance.now()

  private constructor(clerk: Clerk, { keys, value, timeoutMs }: PutsOptions, rate: number) {
    this.callOptions = timeoutMs === undefined ? {} : { timeoutMs }
    this.value = value
    this.clerk = clerk
    this.keys = keys
    this.rate = rate
    this.timer = setInterval(() => this.tick(), TICK_MS)
  }

  /** Writes all keys once, then begins. */
  static async begin(clerk: Clerk, options: PutsOptions): Promise<OpenPuts> {
    const { keys, value, rate } = options
    for (let from = 0; from < keys; from += BATCH) {
      const count = Math.min(BATCH, keys - from)
      const puts = Array.from({ length: count }, (_, index) => {
        return { op: 'put', key: `key ${from + index}`, value } as const
      })
      for (const result of await clerk.batch(puts)) if (result.type === 'failed') throw result.error
    }
    if (rate !== 'half') return new OpenPuts(clerk, options, rate)
    return new OpenPuts(clerk, options, Math.round((await greatestRate(clerk, options)) / 2))
  }

  /** Latencies count from when a put was due. */
  private tick(): void {
    const { rate } = this
    if (rate === 0) return
    for (const now = performance.now(); this.dueAt <= now; this.dueAt += 1_000 / rate) {
      if (this.isPaused) continue
      const { dueAt } = this
      const onGood = (): void => {
        this.latencies.recordValue(Math.max(1, Math.round((performance.now() - dueAt) * 1_000)))
      }
      const onFailed = (error: unknown): void => {
        this.failed += 1
        const reason = String(error)
        this.reasons.set(reason, (this.reasons.get(reason) ?? 0) + 1)
      }
      const put = this.clerk.put(this.draw(), this.value, this.callOptions).then(onGood, onFailed)
      this.pending.add(put)
      void put.then(() => this.pending.delete(put))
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

  /** Resolves when the last put has ended, so that `reasons` is complete. */
  async stop(): Promise<void> {
    clearInterval(this.timer)
    await Promise.all(this.pending)
  }
}
