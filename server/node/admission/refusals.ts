// Paces the replies to refused requests. A refusal takes nearly as much CPU as a put, and many
// clients send again at once. Unpaced refusals would crowd out the admitted requests, and thousands
// in one turn would delay heartbeats. Each step sends at least one, and with spare CPU the next
// step follows immediately, so refusals wait only on a node that has none.

import { Fifo } from '../../base/fifo.ts'

/** The time for refusals, as a share of the time that the last step spent on other work. */
const SHARE = 1 / 5
/** The share while some refusals are close to their deadline, or a backlog was dropped. */
const URGENT_SHARE = 1 / 2
/** Limits that time after a step that stalled. */
const STEP_MICROS_MAX = 20_000
/** What it took to parse one unit of a refused request's cost, roughly. */
const PARSE_MICROS = 2

type Refused<Reply> = {
  readonly request: unknown
  readonly cost: number
  readonly done: (reply: Reply) => void
}

export class Refusals<Item extends Refused<Reply>, Reply> {
  private readonly early = new Fifo<{ item: Item; reply: Reply }>()
  private readonly urgent = new Fifo<{ item: Item; reply: Reply }>()
  /** Requests that have waited in a queue. They go last, so that new ones are refused at once. */
  private readonly dropped = new Fifo<{ item: Item; reply: Reply }>()
  private readonly requests = new Set<unknown>()

  get length(): number {
    return this.early.length + this.urgent.length + this.dropped.length
  }

  has(request: unknown): boolean {
    return this.requests.has(request)
  }

  add(item: Item, reply: Reply, list: 'early' | 'dropped' = 'early'): void {
    this.requests.add(item.request)
    this[list].push({ item, reply })
  }

  /** Lets the refusals that are close to their deadline go first. */
  promote(isUrgent: (item: Item) => boolean): void {
    for (const list of [this.dropped, this.early])
      for (const refusal of list.extract(({ item }) => isUrgent(item))) this.urgent.push(refusal)
  }

  sendSome(lastStepMicros: number, nowMicros: () => number): void {
    const share = this.length > this.early.length ? URGENT_SHARE : SHARE
    let endAt = nowMicros() + Math.min(STEP_MICROS_MAX, share * lastStepMicros)
    do endAt -= PARSE_MICROS * this.sendNext()
    while (this.length > 0 && nowMicros() < endAt)
  }

  sendAll(): void {
    while (this.length > 0) this.sendNext()
  }

  /** Returns the cost of the refused request. */
  private sendNext(): number {
    const next = this.urgent.shift() ?? this.early.shift() ?? this.dropped.shift()
    if (next === undefined) return 0
    this.requests.delete(next.item.request)
    next.item.done(next.reply)
    return next.item.cost
  }
}
