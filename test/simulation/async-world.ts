// Runs async code in virtual time. The world stands still while promise callbacks run, so a seed still determines the
// whole run, as long as the code waits only for promises made here.

import { setImmediate as microtasksDone } from 'node:timers/promises'
import type { World } from './world.ts'

export class AsyncWorld {
  private readonly world: World
  private hasResolved = false

  constructor(world: World) {
    this.world = world
  }

  /** Turns a callback that an event of the world calls into a promise. */
  promise<T>(begin: (resolve: (value: T) => void) => void): Promise<T> {
    return new Promise(resolve => {
      begin(value => {
        this.hasResolved = true
        resolve(value)
      })
    })
  }

  sleep(ms: number): Promise<void> {
    return this.promise(resolve => this.world.after(ms * 1000, resolve))
  }

  /** False if the condition does not hold in time. */
  async until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const deadline = this.world.now + timeoutMs * 1000
    while (!condition() && this.world.now < deadline) await this.sleep(100)
    return condition()
  }

  /** Lets time pass until the task has settled. Rejects with what the task or an event throws. */
  async run<T>(task: Promise<T>): Promise<T> {
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    task.then(settle, settle)
    for (;;) {
      await microtasksDone()
      if (isSettled) return task
      this.hasResolved = false
      const isWoken = this.world.runWhile(() => this.hasResolved, Number.MAX_SAFE_INTEGER)
      if (!isWoken) throw new Error('the task waits for something outside the simulation')
    }
  }
}
