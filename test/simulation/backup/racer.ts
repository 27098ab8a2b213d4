// Starts a transaction just before a cut, so that the fences meet it at some step of its two-phase commit. Left to
// chance, few cuts would.

import type { TransactionRecord } from '../../lab/history/transactions.ts'
import type { Random } from '../../support/random.ts'
import type { Clerk } from '../clerk.ts'
import type { World } from '../world.ts'

const KEYS = ['a/r', 'b/r', 'c/r', 'd/r']
const HEAD_START_MICROS_MAX = 150_000

export class Racer {
  readonly history: TransactionRecord[] = []
  private readonly world: World
  private readonly random: Random
  private readonly clerk: Clerk
  /** Of its last transaction, µs. */
  private duration = HEAD_START_MICROS_MAX
  private cut = ''
  private fenceAt = 0

  constructor(world: World, random: Random, clerk: Clerk) {
    this.world = world
    this.random = random
    this.clerk = clerk
  }

  /** Returns how long a fence of this cut should wait, ms. */
  onFence(cut: string): number {
    const { world, random } = this
    if (cut !== this.cut && !this.clerk.isBusy) {
      this.cut = cut
      this.fenceAt = world.now + this.duration * (0.4 + random.next())
      this.transact(cut)
    }
    return Math.max(0, this.fenceAt - world.now) / 1000
  }

  private transact(value: string): void {
    const { world, clerk, history } = this
    const writes = KEYS.map(key => ({ key, value, version: null }))
    const call = { client: clerk.name, calledAt: world.now, reads: [], writes }
    const index =
      history.push({ ...call, outcome: 'unknown', returnedAt: Number.POSITIVE_INFINITY }) - 1
    const write = { op: 'put', value: Buffer.from(value) } as const
    const items = KEYS.map(key => ({ key, write, condition: { type: 'none' } }) as const)
    clerk.change(items, ended => {
      if (ended === null) return
      const outcome = ended.type === 'ok' ? 'done' : 'refused'
      history[index] = { ...call, outcome, returnedAt: world.now }
      this.duration = Math.min(HEAD_START_MICROS_MAX, world.now - call.calledAt)
    })
  }
}
