// A client that reads some keys in several shards, and changes some of them if none has changed meanwhile. What all
// editors have read, listed, counted and written must fit one order (test/lab/history/transactions.ts).

import { decodeResults } from '../../server/shardkv/atomic/results.ts'
import type { Item } from '../../server/shardkv/kv/operation.ts'
import type { ScanRecord } from '../lab/history/scans.ts'
import type { TransactionRecord } from '../lab/history/transactions.ts'
import type { Random } from '../support/random.ts'
import type { Clerk, Ended } from './clerk.ts'
import type { World } from './world.ts'

export const KEYS = ['a/e', 'c/e', 'e/e', 'g/e', 'i/e', 'k/e'] as const
const AT_ONCE_MAX = 3
/** Keys of one editor, those that it creates included: each makes every move longer. */
const KEYS_MAX = 16
/** µs. */
const PAUSE_MAX = 200_000
const NONE = { type: 'none' } as const

type Read = TransactionRecord['reads'][number]
type Told = Pick<TransactionRecord, 'outcome' | 'reads' | 'writes'>

export type EditorOptions = {
  readonly world: World
  readonly random: Random
  readonly clerk: Clerk
  /** Of all editors. */
  readonly history: TransactionRecord[]
  readonly scans: ScanRecord[]
  /** Keys of other clients, some with a TTL. Editors only lock them. */
  readonly otherKeys: readonly string[]
}

export class Editor {
  private readonly options: EditorOptions
  private readonly keys: string[] = [...KEYS]
  private written = 0
  private isOver = false

  constructor(options: EditorOptions) {
    this.options = options
  }

  get isBusy(): boolean {
    return this.options.clerk.isBusy
  }

  stop(): void {
    this.isOver = true
  }

  next(): void {
    if (this.isOver) return
    const { random, world } = this.options
    const goOn = () => world.after(random.skewed(0, PAUSE_MAX), () => this.next())
    const keys = random.shuffled(KEYS).slice(0, random.between(1, AT_ONCE_MAX))
    const scan = () => this.scan(random.pick(keys), goOn)
    if (random.chance(0.1)) return scan()
    if (random.chance(0.15) && this.keys.length < KEYS_MAX) return this.create(keys, scan)
    if (random.chance(0.15)) return this.put(keys[0] ?? '', goOn)
    if (random.chance(0.15)) return this.change([], keys, goOn)
    if (random.chance(0.15)) return this.swap(keys, goOn)
    this.read(keys, [], reads => {
      const written = keys.filter(() => random.chance(0.6))
      this.change(reads, written, random.chance(0.4) ? scan : goOn)
    })
  }

  /** All keys once more, when everybody is at rest. */
  lookAtAll(): void {
    this.read(KEYS, [], () => undefined)
  }

  private value(): string {
    this.written += 1
    return `${this.options.clerk.name}.${this.written}`
  }

  /** A new key in the shard of each of these. */
  private create(beside: readonly string[], done: () => void): void {
    const keys = beside.map(key => `${key}/${this.value()}`)
    this.change([], keys, ended => {
      if (ended?.type === 'ok') this.keys.push(...keys)
      done()
    })
  }

  /** Lists or counts the keys in the group of this one. As in a node, a count is a list without values. */
  private scan(beside: string, done: () => void): void {
    if (this.isOver) return
    const { clerk, world, random, scans } = this.options
    const calledAt = world.now
    const hasValues = random.chance(0.6)
    clerk.list(beside, hasValues, page => {
      if (page === null || !page.isWhole) return done()
      const keys = this.keys.filter(key => page.shards.includes(clerk.shardOf(key)))
      const entries = page.entries
        .filter(({ key }) => this.keys.includes(key))
        .map(({ key, version, value }) => ({ key, version, value: Buffer.from(value).toString() }))
      const found = hasValues ? entries : entries.length
      scans.push({ client: clerk.name, calledAt, returnedAt: world.now, keys, found })
      world.count(hasValues ? 'editor: listed' : 'editor: counted')
      done()
    })
  }

  /** A single key, as most clients write. */
  private put(key: string, done: () => void): void {
    const { clerk } = this.options
    const value = this.value()
    const note = this.begin()
    clerk.run(key, { op: 'put', value, condition: NONE }, outcome => {
      const version = outcome?.type === 'ok' ? outcome.version : null
      const writes = [{ key, version, value }]
      note({ outcome: outcome === null ? 'unknown' : 'done', reads: [], writes })
      done()
    })
  }

  /** One after the other, each by itself. */
  private read(
    keys: readonly string[],
    known: readonly Read[],
    done: (reads: readonly Read[]) => void,
  ): void {
    const key = keys[known.length]
    if (key === undefined) return done(known)
    const note = this.begin()
    this.options.clerk.run(key, { op: 'get' }, outcome => {
      if (outcome === null) return this.read(keys, known, done)
      const isThere = outcome.type === 'ok'
      const { version, value } = isThere ? outcome : { version: 0, value: null }
      note({ outcome: 'done', reads: [{ key, version, value }], writes: [] })
      this.read(keys, [...known, { key, version, value }], done)
    })
  }

  /** Those of `keys` are written, all of `reads` looked at. */
  private change(
    reads: readonly Read[],
    keys: readonly string[],
    done: (ended: Ended | null) => void,
  ): void {
    const { clerk, world, random, otherKeys } = this.options
    const writes = keys.map(key => ({ key, version: null, value: this.value() }))
    const items = [...new Set([...reads.map(({ key }) => key), ...keys])].map(key => {
      return itemOf(key, reads, writes)
    })
    if (random.chance(0.2)) items.push(itemOf(random.pick(otherKeys), [], []))
    const note = this.begin()
    clerk.change(items, ended => {
      const outcome = outcomeOf(ended)
      world.count(`editor: ${outcome}`)
      note({ outcome, reads, writes })
      done(ended)
    })
  }

  /** One transaction that gets all the keys, and writes the first. */
  private swap(keys: readonly string[], done: () => void): void {
    const { clerk, world } = this.options
    const writes = [{ key: keys[0], version: null, value: this.value() }]
    const items = keys.map((key, index) => ({
      ...itemOf(key, [], writes),
      get: { index, bytesMax: 100 },
    }))
    const note = this.begin()
    clerk.change(items, ended => {
      const results = ended?.type === 'ok' ? decodeResults(ended.value) : []
      const reads = results.map(({ index, version, sum }) => {
        return { key: keys[index], version, value: version === 0 ? null : `${Buffer.from(sum)}` }
      })
      world.count('editor: gets beside a write', reads.length)
      note({ outcome: outcomeOf(ended), reads, writes })
      done()
    })
  }

  private begin(): (told: Told) => void {
    const { clerk, world, history } = this.options
    const calledAt = world.now
    return told => {
      const returnedAt = told.outcome === 'unknown' ? Number.POSITIVE_INFINITY : world.now
      history.push({ client: clerk.name, calledAt, returnedAt, ...told })
    }
  }
}

function outcomeOf(ended: Ended | null): TransactionRecord['outcome'] {
  if (ended === null) return 'unknown'
  return ended.type === 'ok' ? 'done' : 'refused'
}

function itemOf(
  key: string,
  reads: readonly Read[],
  writes: readonly { readonly key: string; readonly value: string }[],
): Item {
  const read = reads.find(one => one.key === key)
  const written = writes.find(one => one.key === key)
  const write = written === undefined ? null : putOf(written.value)
  if (read === undefined) return { key, condition: NONE, write }
  const { version } = read
  return version === 0
    ? { key, condition: { type: 'ifAbsent' }, write }
    : { key, condition: { type: 'ifVersion', version }, write }
}

function putOf(value: string) {
  return { op: 'put', value: Buffer.from(value) } as const
}
