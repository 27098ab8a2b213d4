// One queue for each key that transactions wait for. An entry stands in the queues of several keys
// of one shard, and owns all of these keys once it is first in each. Entries have the same order in
// every queue that they share, so they never wait for each other in a circle.

import { assert, isStrict } from '../../base/assert.ts'
import type { ByteString } from '../../base/bytes.ts'

export type Entry<Claim> = {
  readonly claim: Claim
  readonly keys: readonly ByteString[]
  state: 'outside' | 'waiting' | 'owning'
  /** How often an urgent entry has gone ahead while this one was next. */
  overtaken: number
}

/**
 * Waiting entries are served by priority, in this order. `optimistic` entries are served newest
 * first: only one of them can commit, and the newest is the least likely to have outdated reads.
 */
export type Priority = 'urgent' | 'ordinary' | 'optimistic'

type Queue<Claim> = {
  owner: Entry<Claim> | null
  readonly urgent: Set<Entry<Claim>>
  readonly ordinary: Set<Entry<Claim>>
  readonly optimistic: Entry<Claim>[]
}

/** An entry that was overtaken this often becomes urgent itself, so that it cannot starve. */
const OVERTAKEN_MAX = 8

export class KeyQueues<Claim> {
  private readonly queues = new Map<ByteString, Queue<Claim>>()
  private readonly onChanged: (key: ByteString) => void

  /** `onChanged` is called for a key whose first entry may now be another. */
  constructor(onChanged: (key: ByteString) => void) {
    this.onChanged = onChanged
  }

  clear(): void {
    this.queues.clear()
  }

  /** The key's owner, or else the entry that is next. */
  first(key: ByteString): Entry<Claim> | undefined {
    const queue = this.queues.get(key)
    if (queue === undefined) return undefined
    return (
      queue.owner ?? firstOf(queue.urgent) ?? firstOf(queue.ordinary) ?? queue.optimistic.at(-1)
    )
  }

  join(entry: Entry<Claim>, priority: Priority): void {
    assert(entry.state === 'outside', 'an entry stands in a queue once')
    entry.state = 'waiting'
    for (const key of entry.keys) {
      const queue = this.queueOf(key)
      if (priority === 'optimistic') queue.optimistic.push(entry)
      else queue[priority].add(entry)
    }
  }

  own(entry: Entry<Claim>): void {
    assert(entry.state === 'waiting', 'an entry queues before it owns its keys')
    entry.state = 'owning'
    for (const key of entry.keys) {
      const queue = this.queueOf(key)
      if (isStrict) assert(queue.owner === null, 'a key has one owner')
      queue.owner = entry
      queue.ordinary.delete(entry)
      const next = queue.urgent.delete(entry) ? firstOf(queue.ordinary) : undefined
      if (next !== undefined) this.onOvertaken(next)
    }
  }

  leave(entry: Entry<Claim>): void {
    if (entry.state === 'outside') return
    entry.state = 'outside'
    for (const key of entry.keys) {
      const queue = this.queueOf(key)
      if (queue.owner === entry) queue.owner = null
      queue.urgent.delete(entry)
      queue.ordinary.delete(entry)
      removeFrom(queue.optimistic, entry)
      if (this.first(key) === undefined) this.queues.delete(key)
      this.onChanged(key)
    }
  }

  private onOvertaken(entry: Entry<Claim>): void {
    entry.overtaken += 1
    if (entry.overtaken < OVERTAKEN_MAX) return
    this.leave(entry)
    this.join(entry, 'urgent')
  }

  private queueOf(key: ByteString): Queue<Claim> {
    const queue = this.queues.get(key) ?? {
      owner: null,
      urgent: new Set(),
      ordinary: new Set(),
      optimistic: [],
    }
    this.queues.set(key, queue)
    return queue
  }
}

function removeFrom<T>(list: T[], element: T): void {
  const index = list.indexOf(element)
  if (index !== -1) list.splice(index, 1)
}

function firstOf<T>(set: ReadonlySet<T>): T | undefined {
  return set.values().next().value
}
