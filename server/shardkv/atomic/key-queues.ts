// One queue for each key that transactions wait for. An entry stands in the queues of several keys
// of one shard, and owns all of these keys once it is first in each. Entries have the same order in
// every queue that they share, so they never wait for each other in a circle.

import type { ByteString } from '../../base/bytes.ts'

export type Entry<Claim> = {
  readonly claim: Claim
  readonly keys: readonly ByteString[]
  state: 'outside' | 'waiting' | 'owning'
  /** How often an urgent entry has gone ahead while this one was next. */
  overtaken: number
}

type Queue<Claim> = {
  owner: Entry<Claim> | null
  readonly urgent: Set<Entry<Claim>>
  readonly ordinary: Set<Entry<Claim>>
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
    return queue && (queue.owner ?? firstOf(queue.urgent) ?? firstOf(queue.ordinary))
  }

  /** Queues the entry. An urgent one goes ahead of all ordinary ones that are still waiting. */
  join(entry: Entry<Claim>, isUrgent: boolean): void {
    entry.state = 'waiting'
    for (const key of entry.keys) {
      const queue = this.queueOf(key)
      queue[isUrgent ? 'urgent' : 'ordinary'].add(entry)
    }
  }

  own(entry: Entry<Claim>): void {
    entry.state = 'owning'
    for (const key of entry.keys) {
      const queue = this.queueOf(key)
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
      if (this.first(key) === undefined) this.queues.delete(key)
      this.onChanged(key)
    }
  }

  private onOvertaken(entry: Entry<Claim>): void {
    entry.overtaken += 1
    if (entry.overtaken < OVERTAKEN_MAX) return
    this.leave(entry)
    this.join(entry, true)
  }

  private queueOf(key: ByteString): Queue<Claim> {
    const queue = this.queues.get(key) ?? { owner: null, urgent: new Set(), ordinary: new Set() }
    this.queues.set(key, queue)
    return queue
  }
}

function firstOf<T>(set: ReadonlySet<T>): T | undefined {
  return set.values().next().value
}
