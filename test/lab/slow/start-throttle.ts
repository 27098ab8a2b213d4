// start-throttle.ts QUOTA PID…: holds each process, together with all below it, to a share of one
// core. It stops and continues them by signals, which needs no privilege. It is a process of its
// own, so that a busy load generator cannot delay it. When its standard input ends, as it does
// however its parent ends, it lets all processes run again.

import { processTree, ticksOf } from '../../support/cluster/process-cost.ts'
import { Allowance, PERIOD_MS } from './allowance.ts'

/** The resolution of the CPU times in /proc. */
const TICK_MS = 10
/** An agent may restart a child. Finding that out reads all of /proc. */
const LIST_MS = 2_000

class Machine {
  readonly allowance: Allowance
  private readonly root: number
  /** pid → the CPU time that has been charged, in ticks. */
  private charged: Map<number, number>
  private isStopped = false

  constructor(root: number, quota: number) {
    this.root = root
    this.allowance = new Allowance(quota)
    this.charged = new Map(processTree(root).map(pid => [pid, ticksOf(pid) ?? 0]))
  }

  list(): void {
    this.charged = new Map(processTree(this.root).map(pid => [pid, this.charged.get(pid) ?? 0]))
  }

  charge(): void {
    if (this.isStopped) return
    for (const [pid, before] of this.charged) {
      const ticks = ticksOf(pid) ?? before
      this.allowance.spend((ticks - before) * TICK_MS)
      this.charged.set(pid, ticks)
    }
  }

  setStopped(isStopped: boolean): void {
    if (isStopped === this.isStopped) return
    this.isStopped = isStopped
    for (const pid of this.charged.keys()) {
      try {
        process.kill(pid, isStopped ? 'SIGSTOP' : 'SIGCONT')
      } catch {
        this.charged.delete(pid) // it has ended
      }
    }
  }
}

const [quota, ...roots] = process.argv.slice(2).map(Number)
const machines = roots.map(root => new Machine(root, quota))
let periodEndsAt = performance.now() + PERIOD_MS

setInterval(() => {
  for (const machine of machines) machine.charge()
  for (; periodEndsAt <= performance.now(); periodEndsAt += PERIOD_MS) {
    for (const { allowance } of machines) allowance.onPeriod()
  }
  for (const machine of machines) machine.setStopped(machine.allowance.isSpent)
}, TICK_MS)
setInterval(() => {
  for (const machine of machines) machine.list()
}, LIST_MS)

process.on('exit', () => {
  for (const machine of machines) machine.setStopped(false)
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit())
process.stdin.on('end', () => process.exit()).resume()
console.log('ready')
