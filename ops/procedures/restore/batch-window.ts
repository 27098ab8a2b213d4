// Keeps several batches of a restore in flight to one group. The leader paces them and puts them in
// order. A batch that still overtakes another, as after an election or at a release before 0.5.0,
// has no effect and is sent again.

import type { RestoreBatch } from '../../../server/shardkv/restore/batch.ts'
import { displaced, type Target } from './target.ts'

/** The most batches in flight: enough to overlap sending, logging and applying. */
export const BATCHES_MAX = 4
/** The window grows by this much with each batch that goes well. */
const GROWTH = 1 / 4
/** After a batch this slow the window closes, since batches that share a slow link time out. */
const SLOW_MS = 2_000

export class BatchWindow {
  private readonly target: Pick<Target, 'send' | 'now'>
  private readonly gid: number
  private readonly inFlight: Promise<void>[] = []
  private size = 1
  /** The group's position after all batches so far. */
  private sent = 0

  constructor(target: Pick<Target, 'send' | 'now'>, gid: number) {
    this.target = target
    this.gid = gid
  }

  /** Resolves when the batch is on its way. Rejects if an earlier one has failed. */
  async add(batch: () => RestoreBatch): Promise<void> {
    while (this.inFlight.length + 1 > this.size) await this.inFlight.shift()
    const sending = this.send(batch, this.inFlight.at(-1))
    sending.catch(() => undefined) // a later call reports it
    this.inFlight.push(sending)
  }

  /** Resolves when the group has loaded all batches. */
  async end(): Promise<void> {
    while (this.inFlight.length > 0) await this.inFlight.shift()
  }

  private async send(batch: () => RestoreBatch, previous?: Promise<void>): Promise<void> {
    const { target, gid } = this
    const { upTo } = batch()
    const sentAt = target.now()
    this.sent = Math.max(this.sent, upTo)
    const { position, hasStraggler } = await target.send(gid, batch)
    const isWell = position >= upTo && !hasStraggler && target.now() - sentAt < SLOW_MS
    this.size = isWell ? Math.min(BATCHES_MAX, this.size + GROWTH) : 1
    // The retry of a batch whose response was lost may find later ones loaded.
    if (position >= upTo && position <= this.sent) return
    if (position > this.sent || previous === undefined) throw displaced(gid)
    await previous
    await this.send(batch)
  }
}
