// What the local cluster costs while nobody asks for anything: the nodes, their supervisors, foreman
// and the starter together.

import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalStart } from './local.ts'
import { costOf, type ProcessCost, processTree } from './process-cost.ts'

export type ProcessShare = {
  readonly name: string
  /** Of one core. */
  readonly percent: number
  readonly rssBytes: number
  readonly isNode: boolean
}

export type IdleCost = {
  readonly seconds: number
  /** Of one core, all processes together. */
  readonly percent: number
  readonly processes: readonly ProcessShare[]
}

export async function idleCostOf({ starter }: LocalStart, seconds: number): Promise<IdleCost> {
  const pids = processTree(starter.pid)
  const before = new Map(costsOf(pids).map(cost => [cost.pid, cost.ticks]))
  const startedAt = performance.now()
  await sleep(seconds * 1000)
  const passed = (performance.now() - startedAt) / 1000
  const processes = costsOf(pids).map(cost => ({
    name: nameOf(cost),
    // A tick is a hundredth of a second, and a hundredth of that a percent.
    percent: (cost.ticks - (before.get(cost.pid) ?? 0)) / passed,
    rssBytes: cost.rssBytes,
    isNode: cost.command.includes('/start-shard'),
  }))
  const percent = processes.reduce((sum, share) => sum + share.percent, 0)
  return { seconds: passed, percent, processes }
}

function costsOf(pids: readonly number[]): readonly ProcessCost[] {
  return pids.map(costOf).filter(cost => cost !== null)
}

/** `kv1a`, `kv1a supervisor`, `foreman`, `start`. */
function nameOf({ command }: ProcessCost): string {
  const local = /--local (\w+)/.exec(command)?.[1]
  if (local !== undefined) return local
  const supervised = /supervise\.sh (\w+)/.exec(command)?.[1]
  if (supervised !== undefined) return `${supervised} supervisor`
  return command.includes('/nf.js') ? 'foreman' : 'start'
}
