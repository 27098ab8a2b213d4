// The caller's half of at-most-once, for clients and for the writes that a node numbers itself. Requests
// are numbered in lanes, each a client id of its own; a server forgets the replies of numbers that a lane
// says are over, so numbers out at once stay near to each other. A lane with an old request still under
// way is left alone until that one is over.

import { randomBytes } from 'node:crypto'
import { CLIENT_OUTSTANDING_MAX } from '../base/limits.ts'

/** One or more consecutive numbers, held until each of them was released. */
export type Numbers = {
  readonly client: string
  readonly first: number
  readonly count: number
  readonly lane: Lane
  /** How many of them are not released yet. */
  left: number
}

type Lane = {
  readonly client: string
  next: number
  /** All numbers up to here are over. */
  acked: number
  /** Those above, oldest first. An array: the entries of a long-lived Set outlive their removal. */
  readonly out: Numbers[]
}

export class Numbering {
  /** Numbers that are not released. */
  outstanding = 0
  private readonly prefix = `c-${randomBytes(16).toString('hex')}`
  private readonly lanes: Lane[] = []
  private readonly span: number

  /** `span`: how far the numbers of a lane may run apart. */
  constructor(span = CLIENT_OUTSTANDING_MAX) {
    this.span = span
  }

  /** A batch larger than the usual span gets a lane in which nothing else is under way. */
  take(count: number): Numbers {
    const lane = this.lanes.find(candidate => this.hasRoom(candidate, count)) ?? this.open()
    const numbers = { client: lane.client, first: lane.next, count, lane, left: count }
    lane.next += count
    lane.out.push(numbers)
    this.outstanding += count
    return numbers
  }

  /** All numbers of this lane up to the returned one are over: they never come again. */
  acked(numbers: Numbers): number {
    return numbers.lane.acked
  }

  /** So many of them are answered, or will never be sent again. */
  release(numbers: Numbers, count = 1): void {
    numbers.left -= count
    this.outstanding -= count
    const { lane } = numbers
    for (let [oldest] = lane.out; oldest?.left === 0; [oldest] = lane.out) {
      lane.acked += oldest.count
      lane.out.shift()
    }
  }

  private hasRoom({ out, next, acked }: Lane, count: number): boolean {
    return out.length === 0 || next + count - 1 - acked <= this.span
  }

  private open(): Lane {
    const client = `${this.prefix}-${this.lanes.length}`
    const lane: Lane = { client, next: 1, acked: 0, out: [] }
    this.lanes.push(lane)
    return lane
  }
}

/** Whether it is the name of a lane, of this process or another. */
export function isGeneratedName(client: string): boolean {
  return /^c-[0-9a-f]{32}-\d+$/.test(client)
}

/** By what a server knows a request when it comes again, or the first of a batch's writes. */
export function sessionHeaders(
  { lane }: Numbers,
  number: number,
): Readonly<Record<string, string>> {
  const { client, acked } = lane
  return { 'idempotency-key': `${client}/${number}`, 'shardglass-acked': String(acked) }
}
