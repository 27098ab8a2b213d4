// Memory that a call, a stream or a feed holds in a front, and the account of a token that it counts
// for. budget.ts has the rules.

import type { Lane } from './lanes.ts'
import type { Share } from './share.ts'

/**
 * `requests` are arriving or await their turn, and `calls` run. `responses` are being read or sent.
 * `events` are what streams have yet to send. `watchers` is all that lasts as long as its client likes.
 */
export type Use = 'requests' | 'calls' | 'responses' | 'events' | 'watchers'

/** A claim of up to this part of the budget always fits. */
export const SMALL_PART = 1 / 32
/** The `onLost` of a holder that checks `isOver` as it goes on. */
export const IGNORE_LOSS = (): void => {}
const UNFILED = -1

/** The heap is smaller than the budget, and needs room for garbage, so its bytes count threefold. */
export function onHeap(bytes: number): number {
  return 3 * bytes
}

export class Account {
  readonly share: Share
  bytes = 0
  /** The claims that can be taken back, by the power of two of their size. The oldest come first. */
  readonly revocable: Set<Claim>[] = []

  constructor(share: Share) {
    this.share = share
  }

  /** Without `onLost` the claim is never taken back. */
  claim(use: Use, onLost: (() => void) | null = null): Claim {
    return new Claim(this, use, onLost)
  }

  /** The oldest of its largest claims. */
  get victim(): Claim | undefined {
    const largest = this.revocable.findLast(claims => claims?.size > 0)
    return largest?.values().next().value
  }
}

export class Claim {
  readonly account: Account
  bytes = 0
  use: Use
  /** It was released or taken back, and counts nothing from then on. */
  isOver = false
  /** From this time on its client counts as stuck, in ms of `nowMs`. */
  dueAt = Number.POSITIVE_INFINITY
  /** Must let go of the memory. It is called in a microtask of its own. */
  private onLost: (() => void) | null
  private sizeClass = UNFILED
  private endWait: (() => void) | null = null

  constructor(account: Account, use: Use, onLost: (() => void) | null) {
    this.account = account
    this.use = use
    this.onLost = onLost
  }

  get share(): Share {
    return this.account.share
  }

  /** For a claim that cannot be taken back: whether its holder may keep it. */
  get fits(): boolean {
    const { share } = this
    return this.bytes <= SMALL_PART * share.budget.bytesMax || share.admits(this.use)
  }

  /** The bytes may take the budget over its total, and so end this claim or another. */
  resize(bytes: number): void {
    if (this.isOver) return
    const { account } = this
    const change = bytes - this.bytes
    const sizeClass = this.onLost === null || bytes === 0 ? UNFILED : Math.floor(Math.log2(bytes))
    this.bytes = bytes
    if (sizeClass !== this.sizeClass) this.file(sizeClass)
    account.bytes += change
    account.share.add(this.use, change)
  }

  add(bytes: number): void {
    this.resize(this.bytes + bytes)
  }

  /** Continues as a claim of another use and size. */
  become(use: Use, bytes: number, onLost: (() => void) | null): void {
    const { held } = this.share
    held[this.use] -= this.bytes
    held[use] += this.bytes
    this.use = use
    this.onLost = onLost
    this.dueAt = Number.POSITIVE_INFINITY
    this.resize(bytes)
  }

  /** Resolves at the lane's turn, or at `wake`. */
  turn(lane: Lane): Promise<void> {
    return new Promise(resolve => {
      this.endWait = resolve
      lane.enqueue(resolve)
    })
  }

  wake(): void {
    this.endWait?.()
  }

  release(): void {
    this.resize(0)
    this.isOver = true
    this.share.endRead(this)
    this.wake()
  }

  revoke(): void {
    this.release()
    if (this.onLost !== null) queueMicrotask(this.onLost)
  }

  [Symbol.dispose](): void {
    this.release()
  }

  private file(sizeClass: number): void {
    const { revocable } = this.account
    if (this.sizeClass !== UNFILED) revocable[this.sizeClass]?.delete(this)
    this.sizeClass = sizeClass
    if (sizeClass === UNFILED) return
    revocable[sizeClass] ??= new Set()
    revocable[sizeClass].add(this)
  }
}
