// The requests that wait for room in the core. Tokens take turns, and so do the flows of one token.
// A flow is a FIFO of requests with similar timeouts: renewals, requests on hot keys, or others. A
// backlog thus delays neither another token, nor other keys, nor a lock's renewal, nor requests with
// a shorter timeout.
//
// A flow has overflowed once one of its requests has run out of time, and until it is empty again.
// Only then does it predict waiting times. An earlier prediction would rest on the rate of a stall or
// a cold start, and would refuse bursts that fit.

import { assert, isStrict } from '../../base/assert.ts'
import { Fifo } from '../../base/fifo.ts'
import { ADMISSION_COST_MAX, HOT_KEY_REQUESTS } from '../../base/limits.ts'
import { nextInTurn } from './round-robin.ts'

/** What the queue needs to know of a request. Times are in µs. */
export type Demand = {
  readonly tokenName: string
  readonly keys: readonly string[]
  readonly isRenewal: boolean
  readonly cost: number
  readonly arrivedAt: number
  readonly timeout: number
}

type Entry<Item> = {
  readonly item: Item
  /** The flow's `served` when the item arrived. */
  readonly servedBefore: number
}

type Flow<Item> = {
  readonly id: number
  readonly entries: Fifo<Entry<Item>>
  credit: number
  /** The cost that waits. */
  cost: number
  /** The cost that has started. */
  served: number
  /** The time that one unit of cost has lately taken; 0 while the flow makes no predictions. */
  microsPerCost: number
}

type Share<Item> = { readonly flows: Map<number, Flow<Item>>; credit: number; cost: number }

export class FairQueue<Item extends Demand> {
  length = 0
  private cost = 0
  /** Token name → its waiting requests. */
  private readonly shares = new Map<string, Share<Item>>()
  /** Key → the number of requests that wait for it. */
  private readonly keyCounts = new Map<string, number>()

  /** A token may hold as much as is still free, so there is always room for another token. */
  isFullFor(tokenName: string): boolean {
    return (this.shares.get(tokenName)?.cost ?? 0) >= ADMISSION_COST_MAX - this.cost
  }

  /** How long the item would wait, µs; 0 if there is no prediction. */
  predictWait(item: Item): number {
    const flow = this.shares.get(item.tokenName)?.flows.get(this.flowIdOf(item))
    return flow === undefined ? 0 : flow.cost * flow.microsPerCost
  }

  push(item: Item): void {
    const id = this.flowIdOf(item)
    const share: Share<Item> = this.shares.get(item.tokenName) ?? {
      flows: new Map(),
      credit: 0,
      cost: 0,
    }
    const flow = share.flows.get(id) ?? newFlow<Item>(id)
    this.shares.set(item.tokenName, share)
    share.flows.set(id, flow)
    flow.entries.push({ item, servedBefore: flow.served })
    this.account(share, flow, item, 1)
  }

  /** Removes the item whose turn it is. */
  shift(now: number): Item | undefined {
    const share = nextInTurn(this.shares)
    const flow = share && nextInTurn(share.flows)
    const entry = flow?.entries.shift()
    if (!share || !flow || !entry) return undefined
    const { item } = entry
    share.credit -= item.cost
    flow.credit -= item.cost
    flow.served += item.cost
    if (flow.microsPerCost > 0) measure(flow, entry, now)
    this.account(share, flow, item, -1)
    return item
  }

  /**
   * Removes and returns the items that have run out of time, asking for the oldest first. `backlog`
   * is the predicted time for the items behind it in its flow, µs; 0 without a prediction.
   */
  expire(now: number, isOverdue: (item: Item, backlog: number) => boolean): readonly Item[] {
    const expired: Item[] = []
    for (const share of this.shares.values()) {
      for (const flow of share.flows.values()) {
        let { cost } = flow
        const isDropped = ({ item }: Entry<Item>): boolean => {
          cost -= item.cost
          return isOverdue(item, cost * flow.microsPerCost)
        }
        for (const entry of flow.entries.extract(isDropped)) {
          // An entry that is dropped for the backlog may be too young to show the speed.
          if (isOverdue(entry.item, 0)) measure(flow, entry, now)
          this.account(share, flow, entry.item, -1)
          expired.push(entry.item)
        }
      }
    }
    return expired
  }

  /** Timeouts between the same two powers of two share a flow. */
  private flowIdOf({ keys, timeout, isRenewal }: Item): number {
    const isHot = keys.some(key => (this.keyCounts.get(key) ?? 0) >= HOT_KEY_REQUESTS)
    return 4 * Math.clz32(timeout) + 2 * Number(isRenewal) + Number(isHot)
  }

  private account(share: Share<Item>, flow: Flow<Item>, item: Item, sign: 1 | -1): void {
    this.length += sign
    this.cost += sign * item.cost
    share.cost += sign * item.cost
    flow.cost += sign * item.cost
    if (flow.cost === 0) share.flows.delete(flow.id)
    if (share.cost === 0) this.shares.delete(item.tokenName)
    for (const key of item.keys) addTo(this.keyCounts, key, sign)
    if (isStrict && this.length === 0)
      assert(
        this.cost + this.shares.size + this.keyCounts.size === 0,
        'an empty queue keeps nothing',
      )
  }
}

/** Changes a count, and forgets it at 0. */
export function addTo(counts: Map<string, number>, name: string, change: number): void {
  const count = (counts.get(name) ?? 0) + change
  assert(count >= 0, 'only what was counted is taken away')
  if (count === 0) counts.delete(name)
  else counts.set(name, count)
}

function newFlow<Item>(id: number): Flow<Item> {
  return { id, entries: new Fifo(), credit: 0, cost: 0, served: 0, microsPerCost: 0 }
}

/** Measures the flow's speed during an entry's wait. A standstill says nothing about its end. */
function measure<Item extends Demand>(flow: Flow<Item>, entry: Entry<Item>, now: number): void {
  const served = flow.served - entry.servedBefore
  flow.microsPerCost = served === 0 ? 0 : (now - entry.item.arrivedAt) / served
}
