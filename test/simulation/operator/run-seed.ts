// One run with an operator: rounds of overlapping incidents beside clients and ordinary faults, each followed by the
// runbook. In the end the cluster must be healthy, and complete a join, a move and a leave.
//
// A seed has up to six incidents (incidents.ts). It fails unless:
// - no shard has two owners, and no configuration number two contents;
// - no version is issued twice, and a shard's versions never fall;
// - an acknowledged write is missing only if a preview named its shard or its transaction's
//   coordinator, or its group lost all disks. A put or delete that the surviving copy has is never lost;
// - a transaction that was seen in one shard is whole, unless a recovery may have revived it from
//   the survivor's undecided slots;
// - a majority that the shardmasters hear is not given up.
//
// The operator switches off the replicas that a preview names, and restarts at most one of them on
// its old disk. It makes no change through empty shardmasters before their rebuild, and waits for
// groups that are cut off before a second rebuild: either could reuse a configuration number. It
// abandons a group only while all others have a leader, including those that have left.
//
// Left out: HTTP, shardctl, watches, rolled-back directories and older cluster versions.

import { RULES } from '../../../server/base/rules.ts'
import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { Random } from '../../support/random.ts'
import { followThroughDisasters } from '../backup/through-disasters.ts'
import { drawFaults, type FaultType } from '../faults.ts'
import { inject } from '../inject.ts'
import { CALM } from '../network.ts'
import type { RunOptions } from '../options.ts'
import { type RunResult, violationOf } from '../run-seed.ts'
import { Violation } from '../world.ts'
import { ailmentOf, leftoverOf } from './health.ts'
import { Incidents } from './incidents.ts'
import { Ledger } from './ledger.ts'
import { Recoveries } from './recoveries.ts'
import { Runbook } from './runbook.ts'
import { LAST_GID, Site } from './site.ts'
import { Terminal } from './terminal.ts'
import { Workload } from './workload.ts'

const SECOND = 1_000_000
/** Counted from the end of ordinary faults. */
const HEALTHY_WITHIN = 60 * SECOND
const SETTLED_WITHIN_MS = 20_000
const LOAD = { clients: 3, pauseMax: 600_000 }
/** Disks are lost by incidents alone, so that the operator knows of it. A leap of a clock ends TTLs early. */
const LEFT_OUT: readonly FaultType[] = ['wipe', 'damage', 'storm', 'clockLeap']

/** Starts further clients, and returns their final check for the repaired cluster. */
type Guest = (site: Site) => () => Promise<void>

export async function runOperatorSeed(
  options: RunOptions,
  trace?: (line: string) => void,
  guest?: Guest,
): Promise<RunResult> {
  const startedAt = process.cpuUsage()
  const run = new OperatorRun(adapted(options))
  const { world, time } = run.site
  world.trace = trace ?? null
  const violation = await time.run(run.play(guest)).then(() => null, violationOf)
  return {
    seed: options.seed,
    events: world.eventCount,
    operations: world.counters.get('clerk: outcome known') ?? 0,
    traceHash: world.traceHash,
    counters: world.counters,
    violation,
    endedAt: world.now,
    cpuSeconds: process.cpuUsage(startedAt).user / 1e6,
  }
}

export function adapted(options: RunOptions): RunOptions {
  const { shardkv, rules, settings } = options
  // A leader that gathers no batches has more slots open when it is deposed.
  const isHasty = new Random(options.seed, 'hasty').chance(0.5)
  return {
    ...options,
    replicas: new Random(options.seed, 'replicas').chance(0.1) ? 5 : 3,
    settings: isHasty ? { ...settings, batchWaitRoundTrip: 0, pipelineSlots: 8 } : settings,
    // Shards hold dozens of keys here. Moving them one key per slot would take most of the run.
    shardkv: { ...shardkv, handoffChunkBytes: Math.max(shardkv.handoffChunkBytes, 200) },
    rules: RULES.map(row => {
      const { sweepKeys, keyspaceWork, keyspaceQuota, keyspaceRetentionMs, leaseGraceMs } =
        rules[row.number]!
      const budgets = { keyspaceWork, keyspaceQuota, keyspaceRetentionMs, leaseGraceMs }
      return { ...row, ...budgets, sweepKeys: Math.max(sweepKeys, 10) }
    }),
  }
}

class OperatorRun {
  readonly site: Site
  private readonly options: RunOptions
  private readonly random: Random
  private readonly terminal: Terminal
  private readonly workload: Workload
  private readonly recoveries: Recoveries
  private readonly runbook: Runbook

  constructor(options: RunOptions) {
    this.options = options
    this.random = new Random(options.seed, 'operator')
    this.site = new Site(options)
    const ledger = new Ledger(this.site.world)
    this.terminal = new Terminal(this.site)
    this.workload = new Workload(this.site, ledger, { ...options, ...LOAD })
    this.recoveries = new Recoveries(this.site, this.terminal, ledger)
    this.runbook = new Runbook(this.site, this.terminal, this.recoveries, this.workload)
  }

  async play(guest?: Guest): Promise<void> {
    const { site, random, workload } = this
    site.install(0)
    await this.join(1)
    workload.start()
    const checkGuest = guest?.(site)
    const checkBackup = this.options.hasBackups ? followThroughDisasters(site) : null
    const incidents = new Incidents(
      site,
      this.terminal,
      this.recoveries,
      workload,
      await this.join(2),
    )
    await site.time.sleep(random.between(500, 1_500))
    if (random.chance(0.7)) this.injectFaults()
    for (let rounds = random.between(1, 2); rounds > 0; rounds--) {
      for (let left = random.pick([1, 1, 2, 2, 3]); left > 0; left--) await incidents.cause()
      // The next round may strike before this one is repaired.
      await this.repair(random.chance(0.4) ? random.between(1, 16) : undefined)
    }
    await this.repair()
    await site.time.sleep((site.faultsUntil - site.world.now) / 1000)
    await this.repair()
    workload.stop()
    await checkGuest?.()
    await workload.audit()
    await this.reconfigure()
    await workload.audit()
    await this.expectNo(leftoverOf)
    await checkBackup?.()
  }

  private injectFaults(): void {
    const { options, random } = this
    const { cluster, world } = this.site
    const until = world.now + random.between(SECOND, 2 * options.endAt)
    const isLeased = options.settings.readPath === 'lease'
    const shape = {
      nodes: LAST_GID * options.replicas,
      from: world.now,
      until,
      isSingle: false,
      isLeased,
    }
    const share = random.pick([0.1, 0.4])
    for (const fault of drawFaults(options.seed, shape)) {
      if (LEFT_OUT.includes(fault.type) || !random.chance(share)) continue
      inject(cluster, fault, { ...options, admin: null, chaosUntil: Number.POSITIVE_INFINITY })
    }
    cluster.network.weather = options.weather
    this.site.faultsUntil = until + options.weather.lateMax
    world.after(until - world.now, () => {
      cluster.network.weather = CALM
      for (const node of cluster.nodes) node.spare()
    })
  }

  private async repair(passes = Number.POSITIVE_INFINITY): Promise<void> {
    const { site, runbook } = this
    const deadline = Math.max(site.world.now, site.faultsUntil) + HEALTHY_WITHIN
    for (let pass = 0; pass < passes; pass++) {
      await runbook.follow()
      const [damaged] = site.damaged.keys()
      const ailment =
        damaged === undefined ? ailmentOf(site) : `group ${damaged} cannot be recovered`
      if (ailment === null) return
      if (site.world.now > deadline)
        throw new Violation(`not healthy after the runbook: ${ailment}`)
      await site.time.sleep(500)
    }
  }

  private async reconfigure(): Promise<void> {
    const { random } = this
    const { shards, groups } = await this.join(LAST_GID)
    const shard = random.between(0, shards.length - 1)
    const gids = gidsOf(groups)
    await this.complete({
      op: 'move',
      shard,
      gid: random.pick(gids.filter(gid => gid !== shards[shard])),
    })
    await this.complete({ op: 'leave', gid: random.pick(gids) })
  }

  private join(gid: number): Promise<Config> {
    const { cluster } = this.site
    this.site.install(gid)
    return this.complete({ op: 'join', gid, servers: cluster.servers(gid) })
  }

  private async complete(change: Change): Promise<Config> {
    // A gid comes back with other servers only once all groups have reported that no shard moves.
    for (let attempt = 0; attempt < 10; attempt++) {
      const config = await this.terminal.change(change)
      if (config !== null) {
        await this.expectNo(ailmentOf)
        return config
      }
      await this.site.time.sleep(500)
    }
    throw new Violation(`not healthy: a ${change.op} is refused`)
  }

  private async expectNo(problemOf: (site: Site) => string | null): Promise<void> {
    const { site } = this
    const isWell = await site.time.until(() => problemOf(site) === null, SETTLED_WITHIN_MS)
    if (!isWell) throw new Violation(`not healthy: ${problemOf(site)}`)
  }
}
