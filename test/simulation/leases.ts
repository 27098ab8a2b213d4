// A profile in which a group's clock can go wrong, and the clients that would notice.
//
// Every logged time aligns the replicas' clocks, and a busy leader soon overwrites the slots that
// its predecessor left open. So these seeds are quiet: clients ask for locks in rare bursts, while
// leaders stall and return.

import { DEFAULT_SETTINGS } from '../../server/paxos/settings.ts'
import { Random } from '../support/random.ts'
import { type Clerk, MS_AT_LEAST } from './clerk.ts'
import type { Cluster } from './cluster.ts'
import { drawFaults, drawFaultsOf } from './faults.ts'
import { CALM } from './network.ts'
import type { RunOptions } from './options.ts'
import { Violation } from './world.ts'

/** The default of `--seconds`. */
export const LEASE_SECONDS = 16

const MS = 1000
const LESSEES = 12
const KEYS = ['a/lock', 'b/lock', 'c/lock']
const BURST_PAUSE_MAX = 9_000 * MS
const BURST_LASTS_MAX = 1_500 * MS
const LOOK_EVERY = 100 * MS

/** Takes the options of a light seed. */
export function forLeases(options: RunOptions): RunOptions {
  const { seed, warmUp, chaosUntil, replicas, settings } = options
  const random = new Random(seed, 'leases')
  const groups = random.pick([1, 1, 1, 2])
  const shape = {
    nodes: (groups + 1) * replicas,
    from: warmUp,
    until: chaosUntil,
    isSingle: false,
    isLeased: settings.readPath === 'lease',
  }
  // A leap of a clock ends leases early, by as much.
  const others = drawFaults(seed, shape).filter(({ type }) => type !== 'clockLeap')
  const share = random.pick([0, 0.1, 0.3])
  const stalls = drawFaultsOf('leaderStalls', 700 * MS, random, shape).map(fault => ({
    ...fault,
    lasts: random.between(500, 1_500) * MS,
  }))
  return {
    ...options,
    hasLessees: true,
    hasCounters: false,
    hasContenders: false,
    groups,
    clients: 1,
    thinkMax: 20_000 * MS,
    settings: {
      ...settings,
      // The timeout must not learn to outlast the stalls, or few leaders would be deposed.
      electionLongest: Math.max(settings.electionMin, 450 * MS),
      pipelineSlots: DEFAULT_SETTINGS.pipelineSlots,
      batchWaitRoundTrip: random.pick([0, 0, DEFAULT_SETTINGS.batchWaitRoundTrip]),
    },
    weather: random.chance(0.5) ? CALM : options.weather,
    reconfigureEvery: groups > 1 ? 4_000 * MS : 0,
    faults: [...others.filter(() => random.chance(share)), ...stalls].sort((a, b) => a.at - b.at),
  }
}

type Lease = { readonly key: string; readonly version: number; readonly safeUntil: number }

/** Clients that ask for locks. A holder reads its lock for as long as no clock can have ended it. */
export class Lessees {
  private readonly cluster: Cluster
  private readonly random: Random
  private readonly clerks: readonly Clerk[]
  /** Those that ask for a lock, or hold one. */
  private readonly busy = new Set<Clerk>()
  private isOver = false

  constructor(cluster: Cluster, newClerk: (name: string, giveUpAfter: number) => Clerk) {
    this.cluster = cluster
    this.random = new Random(cluster.options.seed, 'lessees')
    this.clerks = Array.from({ length: LESSEES }, (_, index) =>
      newClerk(`lessee${index}`, this.random.pick([200, 200, 200, 200, 600, 3_000]) * MS),
    )
  }

  get isBusy(): boolean {
    return this.busy.size > 0
  }

  stop(): void {
    this.isOver = true
  }

  next(): void {
    const { random } = this
    const { world } = this.cluster
    world.after(random.between(0, BURST_PAUSE_MAX), () => {
      if (this.isOver) return
      for (const clerk of this.clerks) {
        world.after(random.skewed(10 * MS, BURST_LASTS_MAX), () => this.ask(clerk))
      }
      this.next()
    })
  }

  private ask(clerk: Clerk): void {
    if (this.isOver || this.busy.has(clerk)) return
    const { world } = this.cluster
    const key = this.random.pick(KEYS)
    const ttlMs = this.random.between(1_500, 4_000)
    const safeUntil = world.now + ttlMs * MS_AT_LEAST
    const write = { op: 'put', value: Buffer.from(clerk.name), ttlMs } as const
    this.busy.add(clerk)
    clerk.write({ key, write, condition: { type: 'ifAbsent' } }, ended => {
      if (ended?.type !== 'ok') return void this.busy.delete(clerk)
      world.count(safeUntil > 0 ? 'lease: granted' : 'lease: granted before the upgrade')
      this.hold(clerk, { key, version: ended.version, safeUntil })
    })
  }

  private hold(clerk: Clerk, lease: Lease): void {
    const { world } = this.cluster
    if (world.now >= lease.safeUntil) return void this.busy.delete(clerk)
    clerk.get(lease.key, ended => {
      const isLost = ended !== null && (ended.type !== 'ok' || ended.version !== lease.version)
      if (isLost && world.now < lease.safeUntil) {
        throw new Violation(
          `I13: the lease on ${lease.key} lasts until ${lease.safeUntil} µs, and is gone at ${world.now}`,
        )
      }
      world.after(LOOK_EVERY, () => this.hold(clerk, lease))
    })
  }
}
