// Ends the calls by POST to a peer that has stopped responding. A call waits for its whole deadline,
// and POSTs have no pings. So the peer is probed while calls are open and none is answered.

import { afterAwake, type FailureMonitor } from '../failure-monitor.ts'

export type CallWatchOptions = {
  monitor(): FailureMonitor
  /** Whether the peer responds within the monitor's `probeMs`. Never rejects. */
  probe(): Promise<boolean>
}

export class CallWatch {
  /** The last probe is overdue or has failed, and the peer has not responded since. */
  isDown = false
  private readonly options: CallWatchOptions
  /** Each ends one open call. */
  private readonly open = new Set<(lost: null) => void>()
  private heardAt = 0
  private isProbing = false
  private cancelTimer: (() => void) | null = null

  constructor(options: CallWatchOptions) {
    this.options = options
  }

  get isIdle(): boolean {
    return this.open.size === 0 && !this.isProbing && !this.isDown
  }

  /** Resolves as the call does, or to null once the peer is down. */
  during<T>(call: Promise<T>): Promise<T | null> {
    return new Promise(resolve => {
      this.open.add(resolve)
      this.watch()
      void call.then(result => {
        this.open.delete(resolve)
        if (this.open.size === 0) this.stopTimer()
        resolve(result)
      })
    })
  }

  onHeard(): void {
    this.heardAt = performance.now()
    this.isDown = false
  }

  async probe(): Promise<void> {
    if (this.isProbing) return
    this.isProbing = true
    const monitor = this.options.monitor()
    const sentAt = performance.now()
    const onMiss = (): void => void (this.heardAt < sentAt && this.onDown())
    // The probe may need a connection of its own.
    const cancel = afterAwake(3 * monitor.responseMs, onMiss)
    const isReached = await this.options.probe()
    cancel()
    this.isProbing = false
    if (isReached) {
      monitor.onWaited(performance.now() - sentAt)
      this.onHeard()
    } else onMiss()
    this.watch()
  }

  private watch(): void {
    if (this.open.size === 0 || this.isProbing || this.cancelTimer !== null) return
    const since = performance.now()
    this.cancelTimer = afterAwake(this.options.monitor().silenceMs, () => {
      this.cancelTimer = null
      if (this.heardAt < since) void this.probe()
      else this.watch()
    })
  }

  private stopTimer(): void {
    this.cancelTimer?.()
    this.cancelTimer = null
  }

  private onDown(): void {
    this.isDown = true
    for (const end of this.open) end(null)
    this.open.clear()
    this.stopTimer()
  }
}
