// Sends a stream of writes as pipelined batches. The last write to a key wins, because a write
// waits for any batch in flight that has the same key.

import type { Clerk, Operation } from '../clerk.ts'

const BATCH_OPS = 1_000
/** A batch is also full once its values have this size, since 1,000 values could be a gigabyte. */
const BATCH_BYTES = 1024 * 1024
/** More batches in flight add little throughput, and delay other clients. */
const IN_FLIGHT_MAX = 3

type Sent = { readonly ended: Promise<void>; readonly keys: ReadonlyMap<string, Operation> }

export class Batches {
  /** Operations completed so far. */
  done = 0
  /** Completed operations that found no key. */
  absent = 0
  /** The number of batches that were sent and not entirely rejected. */
  private effective = 0
  private readonly clerk: Pick<Clerk, 'batch'>
  private waiting = new Map<string, Operation>()
  private waitingBytes = 0
  /** The batches in flight. An array, because a long-lived Map is slow to free removed entries. */
  private inFlight: readonly Sent[] = []

  constructor(clerk: Pick<Clerk, 'batch'>) {
    this.clerk = clerk
  }

  get mayHaveEffect(): boolean {
    return this.effective > 0
  }

  /** Queues operations, and sends full batches. Rejects, and sends no more, once a batch failed. */
  async add(operations: Iterable<Operation>): Promise<void> {
    for (const operation of operations) {
      if (this.waiting.has(operation.key)) this.send()
      for (const { ended, keys } of this.inFlight) if (keys.has(operation.key)) await ended
      this.waiting.set(operation.key, operation)
      if ('value' in operation) this.waitingBytes += operation.value.length
      if (!this.isFull) continue
      this.send()
      if (this.inFlight.length >= IN_FLIGHT_MAX) await Promise.race(this.completions)
    }
  }

  private get isFull(): boolean {
    return this.waiting.size >= BATCH_OPS || this.waitingBytes >= BATCH_BYTES
  }

  private get completions(): readonly Promise<void>[] {
    return this.inFlight.map(({ ended }) => ended)
  }

  /** Sends the last batch and waits for all to settle. Rejects if any failed. */
  async end(): Promise<void> {
    if (this.waiting.size > 0) this.send()
    const results = await Promise.allSettled(this.completions)
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** Executes one batch. Rejects if any of its operations failed. */
  private async run(operations: readonly Operation[]): Promise<void> {
    this.effective += 1
    const results = await this.clerk.batch(operations)
    const errors = results.flatMap(result => (result.type === 'failed' ? [result.error] : []))
    const rejections = errors.filter(({ outcome }) => outcome === 'not_applied')
    if (rejections.length === operations.length) this.effective -= 1
    const error = errors.find(({ outcome }) => outcome === 'unknown') ?? errors[0]
    if (error !== undefined) throw error
    this.done += operations.length
    this.absent += results.filter(({ type }) => type === 'noSuchKey').length
  }

  private send(): void {
    const keys = this.waiting
    this.waiting = new Map()
    this.waitingBytes = 0
    const ended = this.run([...keys.values()]).then(() => {
      this.inFlight = this.inFlight.filter(sent => sent.ended !== ended)
    })
    ended.catch(() => undefined) // the next `add` or `end` reports the error
    this.inFlight = [...this.inFlight, { ended, keys }]
  }
}
