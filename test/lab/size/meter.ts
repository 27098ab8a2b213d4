// Measures what this process's descendants use during some work: the machines, and shardctl.

import { readFileSync } from 'node:fs'
import { costOf, processTree } from '../../support/cluster/process-cost.ts'
import { memoryOf } from '../load/memory.ts'

export type Usage = {
  readonly seconds: number
  readonly cpuSeconds: number
  /** All traffic over loopback, with its TCP and TLS framing. */
  readonly sentMb: number
  /** Peak anonymous memory of the largest process. */
  readonly largestMb: number
  /** Peak anonymous memory of all processes together. */
  readonly totalMb: number
}

const SAMPLE_MS = 200
const TICKS_PER_SECOND = 100

function loopbackMb(): number {
  return Number(/^\s*lo:\s*(\d+)/m.exec(readFileSync('/proc/net/dev', 'utf8'))[1]) / 1e6
}

export async function usageOf(work: () => Promise<unknown>): Promise<Usage> {
  // A process that has ended keeps its last sample.
  const ticks = new Map<number, number>()
  let [largestMb, totalMb] = [0, 0]
  const sum = (numbers: Iterable<number>) => [...numbers].reduce((all, one) => all + one, 0)
  const sample = (): number => {
    const pids = processTree(process.pid).slice(1)
    for (const cost of pids.map(costOf)) if (cost !== null) ticks.set(cost.pid, cost.ticks)
    const memory = pids.map(memoryOf)
    largestMb = Math.max(largestMb, ...memory)
    totalMb = Math.max(totalMb, sum(memory))
    return sum(ticks.values())
  }
  const before = { ticks: sample(), sentMb: loopbackMb(), at: performance.now() }
  const timer = setInterval(sample, SAMPLE_MS)
  await work().finally(() => clearInterval(timer))
  const seconds = (performance.now() - before.at) / 1000
  const cpuSeconds = (sample() - before.ticks) / TICKS_PER_SECOND
  return { seconds, cpuSeconds, sentMb: loopbackMb() - before.sentMb, largestMb, totalMb }
}
