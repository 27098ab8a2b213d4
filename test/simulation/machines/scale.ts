// What the fleet costs in a cluster of a given size: at rest, and while a tenth of its machines is replaced.

import { Controller } from '../../../server/shardmaster/fleet/controller.ts'
import { SECOND, SLOW_SETTINGS } from './options.ts'
import { MachinesRun } from './run-seed.ts'

const REST_MS = 3_000

export type Costs = {
  /** Reports of agents, each with its orders. */
  messages: number
  /** Of their JSON. */
  bytes: number
  rounds: number
  /** The fields, elements and entries of its inputs that the controller has read. */
  reads: number
  steps: number
}

/** `roundMicros`: the CPU time of one round of the controller at rest. */
export async function measure(machines: number) {
  const run = new MachinesRun({
    ...{ seed: 1, machines, founders: machines, zones: 3, shardCount: 4, repairAfterMs: 4_000 },
    // With the shardmasters, nearly one replica per machine.
    groups: Math.floor((machines * 3) / 10) - 1,
    flushEvery: SECOND,
    settings: SLOW_SETTINGS,
  })
  const { site } = run
  let costs = noCosts()
  let lastInputs = null
  site.onReport = (report, orders) => {
    costs.messages += 1
    costs.bytes += JSON.stringify([report, orders]).length
  }
  const { next } = Controller.prototype
  const counting = countingReads(() => costs.reads++)
  Controller.prototype.next = function (inputs) {
    costs.rounds += 1
    lastInputs = inputs
    // The steps go into the log, and must not be read through the counter.
    return JSON.parse(JSON.stringify(next.call(this, counting(inputs))))
  }
  const during = async (work: () => Promise<void>): Promise<Costs> => {
    const { steps } = site.invariants
    costs = noCosts()
    await work()
    return { ...costs, steps: site.invariants.steps - steps }
  }
  try {
    await site.time.run(run.found().then(() => run.settle(0)))
    const rest = await site.time.run(during(() => site.time.sleep(REST_MS)))
    const roundMicros = timeRound(next, lastInputs)
    // One replica of every third group, and no shardmaster.
    for (let index = 4; index < machines * 0.9; index += 9) site.machines[index]!.switchOff()
    // A deletion that is still to come is not work in the controller's view, so `settle` may end before it.
    const isCleanedUp = () =>
      lastInputs.registry.machines.every(({ replicas }) => replicas.every(r => r.order !== 'stop'))
    const repairAll = async () => {
      await run.settle(0)
      if (!(await site.time.until(isCleanedUp, 30_000))) throw new Error('no data is deleted')
    }
    const repair = await site.time.run(during(repairAll))
    return { rest, repair, roundMicros }
  } finally {
    Controller.prototype.next = next
  }
}

function noCosts(): Costs {
  return { messages: 0, bytes: 0, rounds: 0, reads: 0, steps: 0 }
}

function timeRound(next: Controller['next'], inputs): number {
  const rounds = 20
  const controller = new Controller()
  const startedAt = process.cpuUsage()
  for (let round = 0; round < rounds; round++) next.call(controller, inputs)
  return process.cpuUsage(startedAt).user / rounds
}

/** Returns a function that wraps a value, so that each read of it and of all that it contains is counted. */
function countingReads(onRead: () => void) {
  const wrapped = new WeakMap<object, unknown>()
  const wrap = value => {
    if (typeof value !== 'object' || value === null) return value
    if (value instanceof Map) return new Map([...value].map(([key, one]) => [key, wrap(one)]))
    const get = (target, key) => {
      onRead()
      return wrap(target[key])
    }
    // A frozen target would forbid returning wrapped values.
    if (!wrapped.has(value))
      wrapped.set(value, new Proxy(Array.isArray(value) ? [...value] : { ...value }, { get }))
    return wrapped.get(value)
  }
  return wrap
}
