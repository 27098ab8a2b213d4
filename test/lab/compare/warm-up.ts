// JIT-compiled code is slow at first: Node's code gains until some hundred thousand requests have
// passed, which at one client takes minutes. So each system, ours and theirs alike, is warmed up
// once by each kind of work that is measured of it, before any of it counts.

import { Deployed } from './deployed.ts'
import { type Drive, drive, type Generator, KEYS } from './drive.ts'
import type { SystemName } from './rows.ts'
import type { System } from './system.ts'

export const WARM_UP_SECONDS = 10
const WARM_UP_CLIENTS = 64
const FILL_SECONDS_MAX = 120
/** Puts in one request, where there are many keys to list. */
const FILL_BATCH = 64

/** For programs without a JIT compiler: only caches and connections need it. */
const COMPILED_SECONDS = 5

/** `seconds`: for one group. Two have twice as many processes that compile the same code. */
export function warmUpSeconds(system: SystemName, seconds: number): number {
  if (system.startsWith('etcd') || system === 'redis') return Math.min(seconds, COMPILED_SECONDS)
  return system.startsWith('shardglass-split') ? 2 * seconds : seconds
}

/** A new deployment compiles for this many warm-ups: it has six replicas or more, and TLS slows the load. */
export const FIRST_OF_DEPLOYMENT = 6

export type WarmUp = { readonly seconds: number; readonly generator: Generator }

/** By many clients, whatever the row has: it is the number of requests that counts. */
export async function warmUp(system: System, load: Drive, options: WarmUp): Promise<void> {
  const { rate: _, count: __, ...kind } = load
  await drive(system, { ...kind, clients: WARM_UP_CLIENTS }, options)
}

/** Puts each key once: keys drawn at random leave out some, the more the slower the machine is. */
async function fill(system: System, load: Drive, options: WarmUp): Promise<void> {
  const { rate: _, batch: __, keys = KEYS, ...kind } = load
  const together = load.op === 'list' ? { batch: FILL_BATCH } : {}
  const inOrder = { keys, count: keys, distribution: 'sequential', ...together } as const
  const puts = { ...kind, ...inOrder, op: 'put', clients: WARM_UP_CLIENTS } as const
  await drive(system, puts, { ...options, seconds: FILL_SECONDS_MAX })
}

/** What systems have been warmed up by. */
export class WarmUps {
  private readonly done = new WeakMap<System, Set<string>>()

  /** Does nothing the second time. Who reads finds what was put. */
  async ensure(system: System, load: Drive, options: WarmUp): Promise<void> {
    if (load.op === 'get') await this.ensure(system, { ...load, op: 'put' }, options)
    const { target, op, batch, isImport, nodes, hasOptions, keys, watchers } = load
    const kind = JSON.stringify([target, op, batch, isImport, nodes, hasOptions, keys, watchers])
    const kinds = this.done.get(system) ?? new Set()
    if (kinds.has(kind)) return
    const times = system instanceof Deployed && kinds.size === 0 ? FIRST_OF_DEPLOYMENT : 1
    this.done.set(system, kinds.add(kind))
    if (['get', 'mix', 'list'].includes(op)) await fill(system, load, options)
    await warmUp(system, load, { ...options, seconds: times * options.seconds })
  }
}
