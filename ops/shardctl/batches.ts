// Many changes of keys, some batches of them under way at a time. What a file sets last holds: a key that is under way is
// waited for before it is changed again.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Clerk, Operation } from '../../server/client/clerk.ts'

const BATCH = 1_000
/** … or so many bytes or characters of values, and one value more: a thousand may have a gigabyte. */
const BATCH_BYTES = 1024 * 1024
/** Others wait behind each of them. */
const GENTLE_BATCH = 100
/** A gentle one is followed by a rest of so many times its length. */
const REST = 2
/** … but not long after one that waited for an election. */
const REST_MS_MAX = 500
/** More bring little, and others wait behind all of them. */
const UNDER_WAY = 3

type Sent = { readonly ended: Promise<void>; readonly keys: ReadonlyMap<string, Operation> }

export class Batches {
  /** Operations that are done. */
  done = 0
  /** Batches that were sent, and were not refused as a whole. */
  private effective = 0
  private readonly clerk: Pick<Clerk, 'batch'>
  private readonly isGentle: boolean
  private restedAt = performance.now()
  private waiting = new Map<string, Operation>()
  private waitingBytes = 0
  /** An array: the entries of a long-lived Map outlive their removal. */
  private underWay: readonly Sent[] = []

  /** `isGentle`: most of the time is left to others. */
  constructor(
    clerk: Pick<Clerk, 'batch'>,
    { isGentle = false }: { readonly isGentle?: boolean } = {},
  ) {
    this.clerk = clerk
    this.isGentle = isGentle
  }

  get mayHaveEffect(): boolean {
    return this.effective > 0
  }

  /** Rejects where an earlier one failed: no more are begun then. */
  async add(operations: Iterable<Operation>): Promise<void> {
    for (const operation of operations) {
      if (this.waiting.has(operation.key)) this.send()
      for (const { ended, keys } of this.underWay) if (keys.has(operation.key)) await ended
      this.waiting.set(operation.key, operation)
      if ('value' in operation) this.waitingBytes += operation.value.length
      if (!this.isFull) continue
      this.send()
      if (this.isGentle) await this.rest()
      else if (this.underWay.length >= UNDER_WAY) await Promise.race(this.ends)
    }
  }

  private get isFull(): boolean {
    const most = this.isGentle ? GENTLE_BATCH : BATCH
    return this.waiting.size >= most || this.waitingBytes >= BATCH_BYTES
  }

  private get ends(): readonly Promise<void>[] {
    return this.underWay.map(({ ended }) => ended)
  }

  /** By how long the batch took, with the finding of its keys. */
  private async rest(): Promise<void> {
    await Promise.all(this.ends)
    await sleep(Math.min(REST * (performance.now() - this.restedAt), REST_MS_MAX))
    this.restedAt = performance.now()
  }

  /** Until all are done. Rejects where one failed, once the others have ended. */
  async end(): Promise<void> {
    if (this.waiting.size > 0) this.send()
    const results = await Promise.allSettled(this.ends)
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** Rejects where one of them failed. */
  private async run(operations: readonly Operation[]): Promise<void> {
    this.effective += 1
    const results = await this.clerk.batch(operations)
    const errors = results.flatMap(result => (result.type === 'failed' ? [result.error] : []))
    const refusals = errors.filter(({ outcome }) => outcome === 'not_applied')
    if (refusals.length === operations.length) this.effective -= 1
    const error = errors.find(({ outcome }) => outcome === 'unknown') ?? errors[0]
    if (error !== undefined) throw error
  }

  private send(): void {
    const keys = this.waiting
    this.waiting = new Map()
    this.waitingBytes = 0
    const ended = this.run([...keys.values()]).then(() => {
      this.done += keys.size
      this.underWay = this.underWay.filter(sent => sent.ended !== ended)
    })
    ended.catch(() => undefined) // whoever waits next is told
    this.underWay = [...this.underWay, { ended, keys }]
  }
}
