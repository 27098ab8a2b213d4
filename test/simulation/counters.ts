// A client with expiring counters in several shards. It raises them by adds with a TTL and by puts that keep the TTL,
// and touches them, singly and in transactions with results. Nobody else writes them, so it can check every result
// and read it back.

import { decodeResults, type WriteResult } from '../../server/shardkv/atomic/results.ts'
import type { Item } from '../../server/shardkv/kv/operation.ts'
import type { Random } from '../support/random.ts'
import type { Clerk, Ended } from './clerk.ts'
import { Violation, type World } from './world.ts'

const PREFIXES = ['a/n', 'd/n', 'h/n'] as const
/** µs. */
const PAUSE_MAX = 200_000

/** As last written; it may have expired since. `ttlMs` is that of the add that created it, or of a touch. */
type Counter = { readonly key: string; count: number; version: number; ttlMs: number }
type Step = Item & { readonly write: NonNullable<Item['write']> }

export class Counters {
  private readonly world: World
  private readonly random: Random
  private readonly clerk: Clerk
  private counters: readonly Counter[] = []
  private generation = 0
  private isOver = false

  constructor(world: World, random: Random, clerk: Clerk) {
    this.world = world
    this.random = random
    this.clerk = clerk
    this.useNewKeys()
  }

  get isBusy(): boolean {
    return this.clerk.isBusy
  }

  stop(): void {
    this.isOver = true
  }

  next(): void {
    if (this.isOver) return
    const { random, clerk } = this
    const chosen = random.shuffled(this.counters).slice(0, random.between(1, PREFIXES.length))
    const steps = chosen.map((counter, resultIndex) => ({ ...this.stepFor(counter), resultIndex }))
    const single = steps.length === 1 ? steps[0] : undefined
    const done = (ended: Ended | null): void => {
      // A write with an unknown outcome may still be applied at any time.
      if (ended === null) this.useNewKeys()
      if (ended?.type !== 'ok') return this.readBack([])
      const { version, value } = ended
      const results = single ? [{ index: 0, version, sum: value }] : decodeResults(value)
      for (const [at, counter] of chosen.entries()) {
        const result = results.find(({ index }) => index === at)
        this.record(counter, steps[at]?.write, result)
      }
      if (single === undefined) this.world.count('counters: transaction results')
      this.readBack(chosen)
    }
    if (single === undefined) clerk.change(steps, done)
    else clerk.write(single, done)
  }

  private useNewKeys(): void {
    this.generation += 1
    const unwritten = { count: 0, version: 0, ttlMs: 0 }
    this.counters = PREFIXES.map(prefix => ({ key: prefix + this.generation, ...unwritten }))
  }

  private stepFor({ key, count, version }: Counter): Step {
    if (count > 0 && this.random.chance(0.3)) {
      const write = { op: 'put', value: Buffer.from(String(count + 1)), keepTtl: true } as const
      return { key, condition: { type: 'ifVersion', version }, write }
    }
    const ttlMs = this.random.between(200, 4_000)
    if (count > 0 && this.random.chance(0.15)) {
      return { key, condition: { type: 'none' }, write: { op: 'touch', ttlMs } }
    }
    const write = { op: 'add', value: Buffer.from('1'), ttlMs } as const
    return { key, condition: { type: 'none' }, write }
  }

  private record(counter: Counter, write?: Step['write'], result?: WriteResult): void {
    if (write?.op === 'touch') {
      check(result?.version === counter.version, counter, 'keeps its version when touched')
      counter.ttlMs = write.ttlMs
      return this.world.count('counters: touched')
    }
    check(result !== undefined && result.version > counter.version, counter, 'gets a new version')
    const count = write?.op === 'add' ? numberOf(result.sum) : counter.count + 1
    check(count === 1 || count === counter.count + 1, counter, `is raised once, not to ${count}`)
    if (write?.op === 'add' && count === 1) counter.ttlMs = write.ttlMs ?? 0
    else this.world.count(`counters: TTL kept by ${write?.op}`)
    counter.count = count
    counter.version = result.version
  }

  private readBack([counter, ...others]: readonly Counter[]): void {
    if (counter === undefined || this.isOver) {
      this.world.after(this.random.skewed(0, PAUSE_MAX), () => this.next())
      return
    }
    this.clerk.get(counter.key, ended => {
      if (ended?.type === 'noSuchKey') counter.count = 0
      if (ended?.type === 'ok') {
        const { version, value, ttlMs = Number.POSITIVE_INFINITY } = ended
        const isSame = version === counter.version && numberOf(value) === counter.count
        check(isSame, counter, `is read as written, not as ${numberOf(value)} (${version})`)
        check(ttlMs <= counter.ttlMs, counter, `keeps its TTL, and has not ${ttlMs} ms left`)
      }
      this.readBack(others)
    })
  }
}

function numberOf(digits: Uint8Array): number {
  return Number(Buffer.from(digits).toString())
}

function check(condition: boolean, counter: Counter, claim: string): asserts condition {
  if (!condition) throw new Violation(`I9: counter ${JSON.stringify(counter)} ${claim}`)
}
