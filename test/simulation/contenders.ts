// Clients that contend for one counter in each shard. A wide transaction increments all of them, and a narrow one adds 0
// to a few. So every transaction must see equal counters, and no two increments the same value.
// In other rounds they read a few counters and commit with checks, so that most are doomed, or renew a lease that
// some of these transactions check.

import { decodeResults } from '../../server/shardkv/atomic/results.ts'
import type { Item } from '../../server/shardkv/kv/operation.ts'
import type { Random } from '../support/random.ts'
import type { Clerk } from './clerk.ts'
import { Violation, type World } from './world.ts'

/** µs. */
const PAUSE_MAX = 800_000
const LEASE = { key: 'c/lease', condition: { type: 'none' } } as const
const LEASE_MS = 4_000
/** Several in a row, so that one meets the lock of a transaction that began with the first. */
const RENEWALS = 3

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
  /** The versions that a checked write has replaced, as `key version`. */
  private readonly replaced = new Set<string>()
  /** For each key: a lower bound on its version, from the responses so far. */
  private readonly versions = new Map<string, number>()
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
    const { world, random, clerks, keys } = this.options
    const isChecked = random.chance(0.4)
    for (const clerk of clerks.filter(({ isBusy }) => !isBusy)) {
      if (!isChecked || random.chance(0.15)) this.transact(clerk)
      else this.read(clerk, random.shuffled(keys).slice(0, 3), new Map())
    }
    world.after(random.between(1, PAUSE_MAX), () => this.next())
  }

  /** Reads the versions of the keys, and then commits with checks or renews the lease. */
  private read(clerk: Clerk, keys: readonly string[], versions: Map<string, number>): void {
    const key = keys[versions.size]
    if (this.isOver) return
    if (key === undefined) {
      return this.options.random.chance(0.2)
        ? this.renew(clerk, RENEWALS)
        : this.commit(clerk, versions)
    }
    clerk.get(key, ended => {
      if (ended === null) return
      this.read(clerk, keys, versions.set(key, ended.type === 'ok' ? ended.version : 0))
    })
  }

  private renew(clerk: Clerk, times: number): void {
    if (times === 0 || this.isOver) return
    clerk.write({ ...LEASE, write: { op: 'touch', ttlMs: LEASE_MS } }, ended => {
      this.options.world.count(`contenders: touch ${ended?.type ?? 'unknown'}`)
      if (ended?.type !== 'noSuchKey') return this.renew(clerk, times - 1)
      const write = { op: 'put', value: Buffer.from('held'), ttlMs: LEASE_MS } as const
      clerk.write({ ...LEASE, write }, () => this.renew(clerk, times - 1))
    })
  }

  /** A version is replaced once, and a failed check reports a version that is not out of date. */
  private commit(clerk: Clerk, read: ReadonlyMap<string, number>): void {
    const { world, random } = this.options
    const items = [...read].map(
      ([key, version]): Item => ({
        key,
        condition: version === 0 ? { type: 'ifAbsent' } : { type: 'ifVersion', version },
        write: random.chance(0.7) ? { op: 'add', value: Buffer.from('0') } : null,
      }),
    )
    const known = new Map(this.versions)
    const guard: Item = { key: LEASE.key, condition: { type: 'ifPresent' }, write: null }
    clerk.change(random.chance(0.4) ? [...items, guard] : items, ended => {
      world.count(`contenders: checked ${ended?.type ?? 'unknown'}`)
      if (ended?.type === 'checkFailed' && ended.key !== LEASE.key) {
        const { key, version } = ended
        if (version > read.get(key)! && version >= (known.get(key) ?? 0)) return
        throw new Violation(
          `I14: the failed check of ${key} reports a current version, not ${version}`,
        )
      }
      if (ended?.type !== 'ok') return
      for (const { key, write } of items) {
        const version = read.get(key)!
        const isRepeated = write !== null && this.replaced.has(`${key} ${version}`)
        if (isRepeated || version < (known.get(key) ?? 0)) {
          throw new Violation(`I14: the check of ${key} fails once version ${version} is replaced`)
        }
        if (write === null) continue
        this.replaced.add(`${key} ${version}`)
        this.versions.set(key, Math.max(version + 1, this.versions.get(key) ?? 0))
      }
    })
  }

  private transact(clerk: Clerk): void {
    const { world, random, keys } = this.options
    const isWide = random.chance(0.6)
    const chosen = isWide ? keys : random.shuffled(keys).slice(0, random.between(2, 3))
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
