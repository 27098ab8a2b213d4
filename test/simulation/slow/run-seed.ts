// A seed without faults, in which processes take CPU time and are throttled: one, some or all, the
// shardmasters among them. All of them also stall now and then, as in a garbage collection.
//
//   measure the capacity ─▶ light load ─▶ burst of up to 4 × ─▶ light load ─▶ end of the throttling
//
// Some seeds move a shard, some run transactions, and in some a replica of each group has fixed
// timers. Besides the checks of ../run-seed.ts:
//
//   S1  during the burst, the goodput is at least half of the capacity
//   S2  the calls that start 10 s after the burst all succeed; if the burst did not fit its
//       deadlines, half of them do so within 2.5 s
//   S3  no group starts more than `ELECTIONS_MAX` elections
//
// A call stands for a batch of `CALL_WEIGHT` requests, which keeps a seed cheap. Sockets, HTTP and
// the gateway are left out.

import { RULES } from '../../../server/base/rules.ts'
import { SHARDKV_ADMISSION } from '../../../server/node/admission/shardkv-policy.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import { DEFAULT_SHARDKV_SETTINGS } from '../../../server/shardkv/settings.ts'
import { Random } from '../../support/random.ts'
import { Admin } from '../admin.ts'
import type { Cluster } from '../cluster.ts'
import { CALM } from '../network.ts'
import type { RunOptions } from '../options.ts'
import { BusyProcess, type Costs } from '../overload/process.ts'
import { Quota } from '../overload/quota.ts'
import { Run, type RunResult, resultOf, violationOf } from '../run-seed.ts'
import { Violation } from '../world.ts'
import { CALL_MARK, Callers, type KvProcess } from './callers.ts'

const SECOND = 1_000_000
const MEASURED_FOR = 2 * SECOND
const LIGHT_FOR = 2 * SECOND
const NORMAL_WITHIN = 10 * SECOND
const NORMAL_LATENCY = 2.5 * SECOND
/** A smaller burst may fit its deadlines. It is then served in full, which delays later calls. */
const OVERFLOWS_FROM = 3
/**
 * Three doublings take the election timeout from its shortest to its longest, which outlasts every
 * stall here. Each may cost an election, and one more is allowed for the decay in between.
 */
const ELECTIONS_MAX = 4
const CALL_WEIGHT = 8
/** The time that a call takes a leader, with the pauses of its quota. */
const CALL_MICROS = 14_000
/** Stalls last up to this, with the pauses of the quota, and take about a sixth of the time. */
const STALL_MAX = [300_000, 700_000, 1_200_000]
/** The election timeout of earlier releases under a leader that has been late. */
const FIXED_TIMERS = { electionMin: 450_000, electionLongest: 450_000, electionSpread: 450_000 }

export function runSlowSeed(light: RunOptions, trace?: (line: string) => void): RunResult {
  const startedAt = process.cpuUsage()
  const random = new Random(light.seed, 'slow')
  // Longer than a call's deadline, so that the queues overflow, and than a few stalls in a row.
  const burstFor = random.between(12, 15) * SECOND
  const hasMove = random.chance(0.25)
  const hasTransactions = random.chance(0.15)
  const options = withoutFaults(light, {
    groups: hasMove || hasTransactions ? 2 : 1,
    hasTransactions,
    lasts: MEASURED_FOR + LIGHT_FOR + burstFor + NORMAL_WITHIN + LIGHT_FOR + NORMAL_LATENCY,
  })
  const run = new Run(options)
  if (trace !== undefined) run.cluster.world.trace = trace
  let violation: string | null = null
  try {
    const admin = new Admin(run.cluster, new Random(light.seed, 'mover'))
    if (options.groups > 1) admin.change({ op: 'join', gid: 2, servers: run.cluster.servers(2) })
    run.begin()
    if (hasMove) moveLater(run.cluster, admin, random, burstFor)
    const complaint = throttleAndLoad(run, random, burstFor)
    if (complaint !== null) throw new Violation(complaint)
    run.end()
  } catch (error) {
    violation = violationOf(error)
  }
  return resultOf(run, violation, startedAt)
}

function withoutFaults(
  options: RunOptions,
  shape: { readonly groups: number; readonly hasTransactions: boolean; readonly lasts: number },
): RunOptions {
  const warmUp = 2 * SECOND
  const settings = { ...DEFAULT_SETTINGS, compareQuiet: 5 * SECOND, compare: 5 * SECOND }
  const isMixed = new Random(options.seed, 'mixed').chance(0.15)
  return {
    ...options,
    groups: shape.groups,
    hasTransactions: shape.hasTransactions,
    hasCounters: false,
    hasContenders: false,
    hasRelays: false,
    isEncodedMessages: false,
    clients: 1,
    keys: options.keys.slice(0, 1),
    thinkMax: 4 * SECOND,
    stray: 0,
    warmUp,
    chaosUntil: warmUp + shape.lasts,
    endAt: warmUp + shape.lasts,
    weather: CALM,
    syncMax: Math.min(options.syncMax, 2_000),
    segmentRecords: 100,
    flushEvery: 3 * SECOND,
    reconfigureEvery: 0,
    settings,
    lastSettings: isMixed ? { ...settings, ...FIXED_TIMERS } : undefined,
    shardkv: DEFAULT_SHARDKV_SETTINGS,
    rules: RULES,
    faults: [],
  }
}

/**
 * Moves a shard shortly before the burst or during it. It leaves the group with more shards, so that
 * the measured capacity still holds.
 */
function moveLater(cluster: Cluster, admin: Admin, random: Random, burstFor: number): void {
  const draw = random.between(0, cluster.options.shardCount - 1)
  cluster.world.after(MEASURED_FOR + random.between(0, LIGHT_FOR + burstFor), () => {
    const shardsOf = (gid: number) => [...cluster.shards.serving].filter(([, at]) => at === gid)
    const from = shardsOf(1).length >= shardsOf(2).length ? 1 : 2
    const [shard] = shardsOf(from)[draw % shardsOf(from).length]
    admin.change({ op: 'move', shard, gid: 3 - from })
  })
}

/** Runs the phases under load. Returns the first check that failed, or null. */
function throttleAndLoad(run: Run, random: Random, burstFor: number): string | null {
  const { cluster } = run
  const { world, options } = cluster
  const throttling = new Throttling(cluster, random)
  const callers = new Callers(cluster, throttling.kv, run.history)
  const rounds = roundsOf(cluster)
  const capacity = callers.measureCapacity(24 * options.groups, MEASURED_FOR)
  const lightRate = capacity * random.pick([0.2, 0.3, 0.4])
  const factor = random.pick([1, 2, 3, 4, 4])
  throttling.beginStalls()
  callers.offer(lightRate, LIGHT_FOR)
  callers.offer(factor * capacity, burstFor)
  const goodput = callers.goodput(world.now - burstFor, world.now)
  callers.offer(lightRate, NORMAL_WITHIN)
  const later = callers.offer(lightRate, LIGHT_FOR)
  world.runWhile(() => callers.open === 0, world.now + NORMAL_LATENCY)
  const elections = Math.max(...roundsOf(cluster).map((round, gid) => round - rounds[gid]!))
  throttling.end()
  world.runWhile(() => callers.open === 0, Number.POSITIVE_INFINITY)
  world.count(`slow: seeds with ${elections} elections in a group`)
  world.count(
    `slow: seeds with a goodput of ${Math.min(1, Math.floor((10 * goodput) / capacity) / 10)}`,
  )
  const load = `${factor} × ${capacity} a second for ${burstFor / SECOND} s`
  if (!(goodput > capacity / 2)) return `S1: a goodput of ${goodput.toFixed(1)} at ${load}`
  const latencies = later.map(call => call.succeededAt - call.calledAt).sort((a, b) => a - b)
  if (!latencies.every(Number.isFinite)) return `S2: a call fails 10 s after ${load}`
  const median = latencies[latencies.length >> 1] ?? 0
  if (factor >= OVERFLOWS_FROM && median > NORMAL_LATENCY)
    return `S2: calls take ${median} µs 10 s after ${load}`
  return elections > ELECTIONS_MAX ? `S3: ${elections} elections in one group at ${load}` : null
}

/** The highest round that each group has issued, by gid. */
function roundsOf(cluster: Cluster): number[] {
  return Array.from({ length: cluster.options.groups + 1 }, (_, gid) =>
    Math.max(...cluster.group(gid).map(node => Number.parseInt(node.status()!.ballot, 10))),
  )
}

/** Gives all replicas CPU time, and some of them a quota. */
class Throttling {
  readonly kv = new Map<string, KvProcess>()
  private readonly throttled: Pick<KvProcess, 'holdThread'>[] = []
  private readonly cluster: Cluster
  private readonly random: Random
  private readonly share: number
  private isOver = false

  constructor(cluster: Cluster, random: Random) {
    const { world } = cluster
    this.cluster = cluster
    this.random = random
    this.share = random.pick([0.1, 0.1, 0.2, 0.35])
    const chance = random.pick([0, 0.5, 1, 1])
    const surely = random.chance(0.7) ? cluster.leader(1) : random.pick(cluster.nodes)
    const policy = {
      ...SHARDKV_ADMISSION,
      costOf: (request: ShardkvRequest) => CALL_WEIGHT * SHARDKV_ADMISSION.costOf(request),
    }
    for (const node of [...cluster.masters, ...cluster.kv.values()] as KvProcess['node'][]) {
      const isThrottled = node === surely || random.chance(chance)
      const share = isThrottled ? this.share : 1
      const isKv = node.address.gid > 0
      const process = new BusyProcess(world, node, costsAt(share), isKv ? policy : undefined)
      process.quota = new Quota(share, world.now - random.between(0, 99_999))
      if (isThrottled) this.throttled.push(process)
      if (isKv) this.kv.set(node.name, process)
    }
  }

  beginStalls(): void {
    const { random, share } = this
    const { world } = this.cluster
    const longest = random.pick(STALL_MAX)
    for (const process of this.throttled) {
      const stallLater = (): void =>
        world.after(random.between(longest, 6 * longest), () => {
          if (this.isOver) return
          process.holdThread(share * random.between(100_000, longest))
          stallLater()
        })
      stallLater()
    }
  }

  end(): void {
    this.isOver = true
    for (const process of this.kv.values()) process.quota = new Quota(1)
    for (const node of this.cluster.masters) node.stepHooks = null
  }
}

/** A call's cost follows the share, so that the capacity depends little on who leads. */
function costsAt(share: number): Costs<ShardkvRequest> {
  const call = CALL_MICROS * share
  return {
    step: 50,
    message: 100,
    slot: 500,
    byte: call / 200,
    request: request => ('key' in request && request.key[1] === CALL_MARK ? 0.75 * call : 200),
    refusal: call / 20,
  }
}
