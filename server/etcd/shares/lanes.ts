// Shares the front's thread. Each keyspace has a lane for each kind of work, and a lane does only so
// much in one turn of the event loop. The rest waits for the next, so other lanes and the sockets are
// served in between. Work is counted rather than timed, since TLS encrypts a write only later.

import { Fifo } from '../../base/fifo.ts'
import type { Environment } from '../../client/keyspaces/keyspace-client.ts'

/** The work of one lane in one turn. A small message costs 1, and takes about 0.1 ms. */
export const TURN_COST = 128
/** Shorter turns make smaller batches, which costs CPU time, so a keyspace alone does not get them. */
const SHARED_TURN_COST = 32
/** Beside a neighbour, a lane that has overrun its turn sits out up to so many. */
const SKIPPED_TURNS_MAX = 16
const BYTES_PER_COST = 16 * 1024

export class Lane {
  /** The lane's work since the budget's last sweep. */
  spent = 0
  private readonly turns: Turns
  private readonly hasRoom: () => boolean
  private readonly waiting = new Fifo<() => void>()
  /** The lane's work since its last turn began, and what it had overrun before. */
  private cost = 0

  /** The lane also waits until `hasRoom`. Call `Turns.wake` when that may have changed. */
  constructor(turns: Turns, hasRoom: () => boolean = () => true) {
    this.turns = turns
    this.hasRoom = hasRoom
  }

  /** Whether work must await `turn` first. */
  get isBusy(): boolean {
    return this.cost >= this.turns.cost || this.waiting.length > 0 || !this.hasRoom()
  }

  get isIdle(): boolean {
    return this.waiting.length === 0
  }

  get lacksRoom(): boolean {
    return !this.isIdle && !this.hasRoom()
  }

  /** Spend and claim memory right after the await, so that the next waiter is judged by that. */
  turn(): Promise<void> {
    return new Promise(resolve => this.enqueue(resolve))
  }

  enqueue(wake: () => void): void {
    this.waiting.push(wake)
    this.turns.add(this)
  }

  spend(messages: number, bytes = 0): void {
    const cost = messages + bytes / BYTES_PER_COST
    this.cost += cost
    this.spent += cost
  }

  async serve(): Promise<void> {
    const max = this.turns.cost
    const overrun = this.turns.isShared ? Math.max(0, this.cost - max) : 0
    this.cost = Math.min(overrun, SKIPPED_TURNS_MAX * max)
    for (let left = max; left > 0 && this.cost < max && this.hasRoom(); left--) {
      const wake = this.waiting.shift()
      if (wake === undefined) return
      // The waiter's continuation is queued before this one.
      await wake()
    }
  }
}

/** The lanes that have waiters. */
export class Turns {
  /** Whether several keyspaces have lately done work. */
  isShared = false
  private readonly environment: Pick<Environment, 'sleep'>
  private readonly lanes = new Set<Lane>()
  private isScheduled = false

  constructor(environment: Pick<Environment, 'sleep'>) {
    this.environment = environment
  }

  get cost(): number {
    return this.isShared ? SHARED_TURN_COST : TURN_COST
  }

  add(lane: Lane): void {
    this.lanes.add(lane)
    this.wake()
  }

  wake(): void {
    if (this.isScheduled || this.lanes.size === 0) return
    this.isScheduled = true
    void this.serve()
  }

  private async serve(): Promise<void> {
    await this.environment.sleep(0)
    this.isScheduled = false
    for (const lane of [...this.lanes]) {
      await lane.serve()
      if (lane.isIdle) this.lanes.delete(lane)
      else if (!lane.lacksRoom) this.wake()
    }
  }
}
