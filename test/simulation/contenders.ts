// Clients that contend for one counter in each shard. A wide transaction increments all of them, and a narrow one adds 0
// to a few. So every transaction must see equal counters, and no two increments the same value.

import { decodeResults } from '../../server/shardkv/atomic/results.ts'
import type { Item } from '../../server/shardkv/kv/operation.ts'
import type { Random } from '../support/random.ts'
import type { Clerk } from './clerk.ts'
import { Violation, type World } from './world.ts'

/** µs. */
const PAUSE_MAX = 800_000

export function contendedKeys(shardCount: number): readonly string[] {
  return Array.from({ length: shardCount }, (_, n) => `${String.fromCharCode(97 + n)}/w`)
}

type ContendersOptions = {
  readonly world: World
  readonly random: Random
  readonly clerks: readonly Clerk[]
  readonly keys: readonly string[]
}

export class Contenders {
  private readonly options: ContendersOptions
  private readonly issued = new Set<number>()
  private highest = 0
  private isOver = false

  constructor(options: ContendersOptions) {
    this.options = options
  }

  get isBusy(): boolean {
    return this.options.clerks.some(({ isBusy }) => isBusy)
  }

  stop(): void {
    this.isOver = true
  }

  /** All that are idle start at the same moment, so that few transactions make many conflicts. */
  next(): void {
    if (this.isOver) return
    const { world, random, clerks } = this.options
    for (const clerk of clerks) if (!clerk.isBusy) this.transact(clerk)
    world.after(random.between(1, PAUSE_MAX), () => this.next())
  }

  private transact(clerk: Clerk): void {
    const { world, random, keys } = this.options
    const isWide = random.chance(0.6)
    const chosen = isWide ? keys : random.shuffled(keys).slice(0, random.between(2, 3))
    // Without results it also runs at cluster version 2.
    const hasResults = random.chance(0.6)
    const write = { op: 'add', value: Buffer.from(isWide ? '1' : '0') } as const
    const items = chosen.map((key, resultIndex): Item => {
      return { key, condition: { type: 'none' }, write, ...(hasResults && { resultIndex }) }
    })
    const least = this.highest + Number(isWide)
    clerk.change(items, ended => {
      world.count(`contenders: ${isWide ? 'wide' : 'narrow'} ${ended?.type ?? 'unknown'}`)
      if (ended?.type !== 'ok' || !hasResults) return
      const sums = decodeResults(ended.value).map(({ sum }) => Number(Buffer.from(sum).toString()))
      const [first = 0] = sums
      const areEqual = sums.length === chosen.length && sums.every(sum => sum === first)
      if (!areEqual || first < least || (isWide && this.issued.has(first))) {
        throw new Violation(`I14: ${chosen} are equal and up to date (${least}), not ${sums}`)
      }
      if (isWide) this.issued.add(first)
      this.highest = Math.max(this.highest, first)
    })
  }
}
