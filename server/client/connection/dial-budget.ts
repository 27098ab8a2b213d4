// Limits the TLS handshakes that all clients of this process have in progress with one node. A node
// that is given hundreds at once finishes all of them late, after their callers have gone elsewhere.

import { clearTimeout, setTimeout } from 'node:timers'
import type { FailureMonitor } from './failure-monitor.ts'

export const HANDSHAKES_MAX = 4

/** Begins a handshake, and calls `end` when that is over. Or calls it at once, if none is needed. */
type Dial = (end: (isFinished: boolean) => void) => void

/** The budgets in use, by `host:port`. */
const budgets = new Map<string, DialBudget>()

/** Calls `dial` as soon as the budget for the address allows, in the order of arrival. */
export function dialInTurn(address: string, monitor: FailureMonitor, dial: Dial): void {
  const budget = budgets.get(address) ?? new DialBudget(address, monitor)
  budgets.set(address, budget)
  budget.add(dial)
}

/** Records that a waiting dial was given an idle connection instead. */
export function onHandedOver(address: string): void {
  const budget = budgets.get(address)
  if (budget !== undefined) budget.handedOverAt = performance.now()
}

/** When one of the current dials to the address last got a connection, ms of `performance.now()`. */
export function lastHandshakeAt(address: string): number {
  const budget = budgets.get(address)
  return budget ? Math.max(budget.finishedAt, budget.handedOverAt) : Number.NEGATIVE_INFINITY
}

class DialBudget {
  finishedAt = Number.NEGATIVE_INFINITY
  handedOverAt = Number.NEGATIVE_INFINITY
  private readonly address: string
  private readonly monitor: FailureMonitor
  private readonly waiting: Dial[] = []
  private places = HANDSHAKES_MAX
  private running = 0
  private isStarting = false

  constructor(address: string, monitor: FailureMonitor) {
    this.address = address
    this.monitor = monitor
  }

  /**
   * A handshake gives up its place once none has finished for this long. The delay is then not the
   * node's work on them, but the network, and more handshakes at a time cost nothing.
   */
  private get standstillMs(): number {
    return this.monitor.connectMs / 2
  }

  add(dial: Dial): void {
    this.waiting.push(dial)
    this.startNext()
  }

  private startNext(): void {
    if (this.isStarting) return
    this.isStarting = true
    // While idle connections serve the queue, more than one handshake would only take their CPU.
    const unused =
      performance.now() - this.handedOverAt < this.standstillMs ? HANDSHAKES_MAX - 1 : 0
    while (this.places > unused && this.waiting.length > 0) this.waiting.shift()?.(this.takePlace())
    this.isStarting = false
    if (this.running === 0) budgets.delete(this.address)
  }

  private takePlace(): (isFinished: boolean) => void {
    let hasPlace = true
    const release = (): void => {
      if (hasPlace) this.places += 1
      hasPlace = false
      this.startNext()
    }
    const timer = setTimeout(() => {
      if (performance.now() - this.finishedAt < this.standstillMs) timer.refresh()
      else release()
    }, this.standstillMs).unref()
    this.places -= 1
    this.running += 1
    return isFinished => {
      clearTimeout(timer)
      if (isFinished) this.finishedAt = performance.now()
      this.running -= 1
      release()
    }
  }
}
