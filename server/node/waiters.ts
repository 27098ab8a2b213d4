// The callbacks of pending requests, by request id. This is an array instead of a Map: V8 keeps
// rehashing a long-lived Map with high turnover and links each old table to the next, which
// promotes their contents to the old generation. That costs a third of a replica's garbage
// collection.

import { assert } from '../base/assert.ts'

/**
 * The capacity of the table. An id combines an index into the table with the number of times that
 * the index was used.
 */
const INDEXES = 2 ** 17
/** Ids wrap around here, because V8 allocates larger numbers on the heap. */
const IDS_END = 2 ** 31

const IGNORE = (): void => {}

export class Waiters<Reply> {
  private readonly waiting: (((reply: Reply) => void) | null)[] = []
  /** Index → its current or most recent id. */
  private readonly ids: number[] = []
  private readonly tokenNames: (string | null)[] = []
  private readonly free: number[] = []
  private count = 0

  get size(): number {
    return this.count
  }

  /**
   * Stores the callback and returns the request's id. The id is positive, and differs from the last
   * 16,000 ids that used the same index.
   */
  add(done: (reply: Reply) => void, tokenName: string | null = null): number {
    const index = this.free.pop() ?? this.waiting.length
    assert(index < INDEXES, 'the pending requests fit the table')
    assert(!this.waiting[index], 'a free index has no request', index)
    const next = (this.ids[index] ?? index + 1 - INDEXES) + INDEXES
    const id = next < IDS_END ? next : index + 1
    this.waiting[index] = done
    this.ids[index] = id
    this.tokenNames[index] = tokenName
    this.count += 1
    return id
  }

  /** The name of the token that sent the request; null if it is not known. */
  tokenOf(id: number): string | null {
    const index = (id - 1) % INDEXES
    return this.ids[index] === id ? (this.tokenNames[index] ?? null) : null
  }

  /** Removes and returns the callback, or undefined if the id is not pending. */
  take(id: number): ((reply: Reply) => void) | undefined {
    const index = (id - 1) % INDEXES
    const done = this.waiting[index]
    if (done === undefined || done === null || this.ids[index] !== id) return undefined
    this.waiting[index] = null
    this.free.push(index)
    this.count -= 1
    return done
  }

  /** Gives this reply to all callers now. Their ids stay pending until the core replies too. */
  answerEarly(reply: Reply): void {
    for (const [index, done] of [...this.waiting].entries()) {
      if (done === null || done === IGNORE) continue
      this.waiting[index] = IGNORE
      done(reply)
    }
  }

  clear(): void {
    this.waiting.length = 0
    this.ids.length = 0
    this.free.length = 0
    this.count = 0
  }
}
