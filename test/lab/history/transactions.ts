// Is there one order of these transactions, each between its call and its return, that a single copy could have run one
// after the other? Their values are all different and their versions are known, so what must come before what follows
// from what was read (as Elle does it, Kingsbury & Alvaro 2020): where that goes in a circle, there is no such order.

import { Graph } from './graph.ts'

/** `value` null, version 0: absent. No key is deleted. */
type Read = { readonly key: string; readonly version: number; readonly value: string | null }
/** `version` null: it was not told. */
type Written = { readonly key: string; readonly version: number | null; readonly value: string }

export type TransactionRecord = {
  readonly client: string
  readonly calledAt: number
  /** Infinity while the outcome is not known. */
  readonly returnedAt: number
  /** `unknown`: it counts as done if somebody has seen something of it. */
  readonly outcome: 'done' | 'refused' | 'unknown'
  readonly reads: readonly Read[]
  /** No other transaction writes the same value to the same key. */
  readonly writes: readonly Written[]
}

/** What cannot have been; null: nothing of the kind. */
export function findAnomaly(history: readonly TransactionRecord[]): string | null {
  try {
    return new Orders(history).findCircle()
  } catch (error) {
    if (error instanceof Impossible) return error.message
    throw error
  }
}

class Impossible extends Error {}

/** One version of a key, who wrote it, and who has read it. */
type Version = {
  readonly version: number
  readonly value: string | null
  readonly writer: TransactionRecord | null
  readonly readers: TransactionRecord[]
}

class Orders {
  private readonly done: readonly TransactionRecord[]
  private readonly writers = new Map<string, TransactionRecord>()
  /** Values that have a version. */
  private readonly seen = new Set<string>()
  private readonly keys = new Map<string, Map<number, Version>>()
  private readonly graph = new Graph<TransactionRecord>()

  constructor(history: readonly TransactionRecord[]) {
    for (const one of history) {
      for (const { key, value } of one.writes) this.writers.set(`${key} ${value}`, one)
    }
    this.done = withSeen(history, this.writers)
    for (const one of this.done) {
      for (const { key, version, value } of one.reads) {
        this.versionOf(key, version, value).readers.push(one)
      }
      for (const { key, version, value } of one.writes) {
        if (version !== null) this.versionOf(key, version, value)
      }
    }
  }

  private versionOf(key: string, version: number, value: string | null): Version {
    const versions = this.keys.get(key) ?? new Map<number, Version>()
    this.keys.set(key, versions)
    const known = versions.get(version)
    if (known !== undefined) {
      if (known.value === value) return known
      throw new Impossible(`${key} has two values in version ${version}: ${known.value}, ${value}`)
    }
    const writer = this.writerOf(key, value)
    const name = `${key} ${value}`
    if (writer !== null && this.seen.has(name)) throw new Impossible(`${key} has ${value} twice`)
    this.seen.add(name)
    const added = { version, value, writer, readers: [] }
    versions.set(version, added)
    return added
  }

  private writerOf(key: string, value: string | null): TransactionRecord | null {
    if (value === null) return null
    const writer = this.writers.get(`${key} ${value}`)
    if (writer === undefined) throw new Impossible(`${key} has ${value}, which nobody wrote`)
    if (writer.outcome === 'refused') throw new Impossible(`${key} has ${value}, which was refused`)
    return writer
  }

  findCircle(): string | null {
    for (const [key, versions] of this.keys) {
      const inOrder = [...versions.values()].sort((one, other) => one.version - other.version)
      for (const [at, one] of inOrder.entries()) this.order(key, one, inOrder[at + 1] ?? null)
    }
    this.orderInTime()
    const circle = this.graph.shortestCircle()
    if (circle === null) return null
    return circle.map(({ from, why }) => `${describe(from)} ${why}`).join(' → ')
  }

  private order(key: string, one: Version, next: Version | null): void {
    const { writer, readers, version } = one
    const isReplaced = (reader: TransactionRecord) => reader.writes.some(write => write.key === key)
    // An absent key was read before every write to it, also before one that nobody has seen.
    const followers = (one.value === null ? this.done : readers).filter(isReplaced)
    if (next?.writer != null) followers.push(next.writer)
    for (const reader of readers) {
      if (writer !== null) this.graph.add(writer, reader, `wrote ${key} (${version}), read by`)
      for (const follower of followers) {
        this.graph.add(reader, follower, `read ${key} (${version}), replaced by`)
      }
    }
    if (writer === null) return
    for (const follower of followers) {
      this.graph.add(writer, follower, `wrote ${key} (${version}), replaced by`)
    }
  }

  /** By a chain of moments: who has returned comes before all who call later. */
  private orderInTime(): void {
    const calls = [...this.done].sort((one, other) => one.calledAt - other.calledAt)
    const returns = [...this.done].sort((one, other) => one.returnedAt - other.returnedAt)
    let moment: object | null = null
    let at = 0
    for (const call of calls) {
      for (let one = returns[at]; one !== undefined; one = returns[++at]) {
        if (one.returnedAt >= call.calledAt) break
        const next = {}
        if (moment !== null) this.graph.pass(moment, next)
        this.graph.enter(one, next, 'returned before')
        moment = next
      }
      if (moment !== null) this.graph.leave(moment, call)
    }
  }
}

/** Without those of which it is not known that they ever happened. */
function withSeen(
  history: readonly TransactionRecord[],
  writers: ReadonlyMap<string, TransactionRecord>,
): readonly TransactionRecord[] {
  const done = new Set(history.filter(({ outcome }) => outcome === 'done'))
  for (const one of done) {
    for (const { key, value } of one.reads) {
      const writer = writers.get(`${key} ${value}`)
      // Its own reads count as well from now on: a set also goes through what is added meanwhile.
      if (writer?.outcome === 'unknown') done.add(writer)
    }
  }
  return [...done]
}

function describe({ client, calledAt, returnedAt }: TransactionRecord): string {
  return `${client} [${calledAt}, ${returnedAt}]`
}
