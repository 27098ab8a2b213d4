// The chunks of a live copy that are sent and not yet acknowledged, and how many there may be.
//
// The window grows while acknowledgements come about as fast as the fastest did, and shrinks once
// chunks queue. So a long link stays full, while a slow link or disk gets no backlog that would
// hold up heartbeats and the requests of a light client. Sizes are in cost (base/pacer.ts).

import { assert } from '../../base/assert.ts'
import { COPY_WINDOW_BYTES, COPY_WINDOW_CHUNKS } from '../../base/limits.ts'
import { STEP_COST_MIN } from '../../base/pacer.ts'
import type { CopyPosition } from '../wire/message.ts'

/** The time that a chunk may queue. It is half of a chunk's shortest timeout. */
const QUEUEING_MICROS = 100_000
/** A window holds at least this many chunks, so that reading, logging and applying overlap. */
const CHUNKS_MIN = 4

export type SentChunk = {
  readonly next: CopyPosition
  readonly cost: number
  /** µs. */
  readonly sentAt: number
  /** Whether the source had more to send at once. */
  readonly hasMore: boolean
}

export class CopyWindow {
  size: number
  private chunks: SentChunk[] = []
  private fastestMicros = Number.POSITIVE_INFINITY

  constructor(size = STEP_COST_MIN) {
    this.size = size
  }

  get newest(): SentChunk | null {
    return this.chunks.at(-1) ?? null
  }

  get chunkCost(): number {
    return Math.max(STEP_COST_MIN, this.size / CHUNKS_MIN)
  }

  /** Whether another chunk fits into both the window and `limit`. */
  hasRoom(limit: number): boolean {
    return (
      this.chunks.length < COPY_WINDOW_CHUNKS && sumOf(this.chunks) < Math.min(this.size, limit)
    )
  }

  add(chunk: SentChunk): void {
    assert(this.chunks.length < COPY_WINDOW_CHUNKS, 'the chunks in flight are bounded')
    this.chunks.push(chunk)
  }

  /**
   * Removes the chunks up to `position`, and returns the round trip of the last, µs. If none ends
   * there, none continues from there either: all are dropped, and the result is null.
   */
  acknowledge(position: CopyPosition, micros: number): number | null {
    const index = this.chunks.findIndex(({ next }) => isSamePosition(next, position))
    const chunk = this.chunks[index]
    if (chunk === undefined) {
      this.clear()
      return null
    }
    const cost = sumOf(this.chunks.splice(0, index + 1))
    const tookMicros = micros - chunk.sentAt
    this.fastestMicros = Math.min(this.fastestMicros, tookMicros)
    const change = tookMicros < this.fastestMicros + QUEUEING_MICROS ? cost : -cost / 2
    this.size = Math.max(STEP_COST_MIN, Math.min(COPY_WINDOW_BYTES, this.size + change))
    return tookMicros
  }

  /** Gives up the chunks in flight, and halves the window if there were any. */
  clear(): void {
    if (this.chunks.length > 0) this.size = Math.max(STEP_COST_MIN, this.size / 2)
    this.chunks = []
  }
}

export function isSamePosition({ cursor, upTo }: CopyPosition, at: CopyPosition): boolean {
  return cursor === at.cursor && upTo === at.upTo
}

/** Whether a copy at `position` has already passed `other`. */
export function isPast(position: CopyPosition, other: CopyPosition): boolean {
  return position.cursor > other.cursor || position.upTo > other.upTo
}

function sumOf(chunks: readonly SentChunk[]): number {
  return chunks.reduce((sum, { cost }) => sum + cost, 0)
}
