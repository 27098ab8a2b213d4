// Runs the steps of a process's replicas together. One timer wakes all that are due, and their steps
// run back to back. Only then are their messages written, in one system call per peer, and after
// that their logs, so that no accept waits for a disk. A replica that steps alone writes at once.

import { assert, isStrict } from '../base/assert.ts'
import { runChoresEarly } from '../process/aligned-timer.ts'
import { Alarm, type Clock } from '../process/clock.ts'

/** A replica's driver (driver.ts). None of its functions may throw. */
export type Stepper = {
  /** When `onAlarm` is due, in µs; Infinity for never. Set through `wakeAt`. */
  alarmAt: number
  onAlarm(): void
  /** If `isShared`, the step leaves its writes to `write`. */
  step(isShared: boolean): void
  write(): void
}

export class Turns {
  private readonly clock: Clock
  private readonly alarm = new Alarm(() => this.onAlarm())
  private steppers: readonly Stepper[] = []
  private due: Stepper[] = []

  constructor(clock: Clock) {
    this.clock = clock
  }

  join(stepper: Stepper): void {
    assert(!this.steppers.includes(stepper), 'a replica joins once')
    this.steppers = [...this.steppers, stepper]
  }

  leave(stepper: Stepper): void {
    this.steppers = this.steppers.filter(other => other !== stepper)
    if (this.steppers.length === 0) this.alarm.clear()
  }

  /** Steps the replica once the event loop has read its sockets. */
  schedule(stepper: Stepper): void {
    if (isStrict) assert(this.steppers.includes(stepper), 'only a replica that has joined steps')
    if (this.due.length === 0) setImmediate(this.run)
    if (!this.due.includes(stepper)) this.due.push(stepper)
  }

  wakeAt(stepper: Stepper, at: number, now: number): void {
    stepper.alarmAt = at
    this.arm(now)
  }

  private readonly run = (): void => {
    // Chores come first, so that their frames leave with those of the steps.
    runChoresEarly()
    const { due } = this
    assert(due.length > 0, 'a turn runs once for the replicas that are due')
    const isShared = due.length > 1
    this.due = []
    for (const stepper of due) stepper.step(isShared)
    if (isShared) for (const stepper of due) stepper.write()
  }

  private arm(now: number): void {
    let earliest = Number.POSITIVE_INFINITY
    for (const { alarmAt } of this.steppers) if (alarmAt < earliest) earliest = alarmAt
    this.alarm.set(earliest, now)
  }

  private onAlarm(): void {
    const now = this.clock.micros()
    for (const stepper of this.steppers) {
      if (stepper.alarmAt > now) continue
      stepper.alarmAt = Number.POSITIVE_INFINITY
      stepper.onAlarm()
    }
    this.arm(now)
  }
}
