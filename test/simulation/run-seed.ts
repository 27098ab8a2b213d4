// One simulated run, from warm-up over chaos and healing to the final comparison. Everything follows
// from the options; a run ends with what was counted, or with what was violated.
//
// Besides the faults of networks, disks and processes, stores become backlogged, and gets carry the
// voucher of a random replica. Three seeds of four have a retained log and store copies
// (catch-up.ts), half have contending transactions (contenders.ts), and most light seeds have
// relays (relays.ts). The run checks invariants (oracle.ts, shard-oracle.ts) and the clients'
// histories (test/lab/history/).

import { checkHistory } from '../lab/history/checker.ts'
import type { Operation } from '../lab/history/history.ts'
import { findAnomalyWithScans, type ScanRecord } from '../lab/history/scans.ts'
import { findMalformedSnapshot, withSnapshotGets, withSnapshots } from '../lab/history/snapshots.ts'
import type { TransactionRecord } from '../lab/history/transactions.ts'
import { Random } from '../support/random.ts'
import { Admin } from './admin.ts'
import { ACCOUNTS, Bank, SUM } from './bank.ts'
import { Clerk, randomAction } from './clerk.ts'
import { Cluster } from './cluster.ts'
import { Contenders, contendedKeys } from './contenders.ts'
import { Counters } from './counters.ts'
import { Editor } from './editor.ts'
import { Healing } from './healing.ts'
import { inject } from './inject.ts'
import { Lessees } from './leases.ts'
import { CALM } from './network.ts'
import type { RunOptions } from './options.ts'
import { SnapshotReads } from './snapshot-reads.ts'
import { Violation } from './world.ts'

export type RunResult = {
  readonly seed: number
  readonly events: number
  readonly operations: number
  readonly traceHash: number
  readonly counters: ReadonlyMap<string, number>
  /** null: everything held. */
  readonly violation: string | null
  /** µs: when the run was over, or violated something. */
  readonly endedAt: number
  readonly cpuSeconds: number
}

const SECOND = 1_000_000
/** After healing: a leader in every group, every key answered, replicas equal. */
const LEADER_WITHIN = 5 * SECOND
const SERVED_WITHIN = 10 * SECOND
const EQUAL_WITHIN = 30 * SECOND
const UPGRADED_WITHIN = 30 * SECOND
const AUDITED_WITHIN = 60 * SECOND
const ENDED_WITHIN = 10 * SECOND
const SETTLED_WITHIN = 60 * SECOND
/** … and more where configurations wait that could not be followed before: each moves shards. */
const SERVED_WITHIN_EACH = 500_000
const EQUAL_WITHIN_EACH = 3 * SECOND
/** For so long after the last call that reached it, a replica may still be elected: see `isCalled`. */
const DEAF_STANDS_FOR = 2 * SECOND
const LOOK_EVERY = SECOND

/** `trace` is told every event, a line each. */
export function runSeed(options: RunOptions, trace?: (line: string) => void): RunResult {
  const startedAt = process.cpuUsage()
  const run = new Run(options)
  if (trace !== undefined) run.cluster.world.trace = trace
  let violation: string | null = null
  try {
    run.begin()
    run.end()
  } catch (error) {
    violation = violationOf(error)
  }
  return resultOf(run, violation, startedAt)
}

export function resultOf(
  run: Run,
  violation: string | null,
  startedAt: NodeJS.CpuUsage,
): RunResult {
  const { world, options } = run.cluster
  return {
    seed: options.seed,
    events: world.eventCount,
    operations: run.history.length,
    traceHash: world.traceHash,
    counters: world.counters,
    violation,
    endedAt: world.now,
    cpuSeconds: process.cpuUsage(startedAt).user / 1e6,
  }
}

export function violationOf(error: unknown): string {
  if (!(error instanceof Error)) throw error
  return error instanceof Violation
    ? error.message
    : `${error.name}: ${error.stack ?? error.message}`
}

export class Run {
  readonly cluster: Cluster
  readonly history: Operation[] = []
  private readonly options: RunOptions
  private readonly clerks: Clerk[]
  private readonly admin: Admin | null
  private readonly banks: readonly Bank[]
  private readonly editors: readonly Editor[]
  private readonly counters: (Counters | Contenders | SnapshotReads | Lessees)[]
  private readonly snapshots: SnapshotReads | null
  readonly transactions: TransactionRecord[] = []
  private readonly scans: ScanRecord[] = []
  private readonly healing: Healing
  private readonly versions = new Map<string, number>()
  /** Some keys have TTLs that outlast the run. */
  hasLongTtls = false
  private isOver = false
  private written = 0

  constructor(options: RunOptions) {
    this.options = options
    const { seed } = options
    const kind = options.isSingle ? 'register' : 'sharded'
    this.cluster = new Cluster({ ...options, kind, shardmasters: 3, weather: CALM })
    this.clerks = Array.from({ length: options.clients }, (_, index) => this.newClerk(`c${index}`))
    this.admin = options.isSingle ? null : new Admin(this.cluster, new Random(seed, 'admin'))
    if (options.isLight) this.cluster.world.pollEvery = 20_000
    const hasTransactions = options.hasTransactions ?? (!options.isSingle && !options.hasLessees)
    const numbers = !hasTransactions ? [] : [1, 2].slice(0, options.isLight ? 1 : 2)
    this.banks = numbers.map(number => this.newBank(`bank${number}`))
    this.editors = numbers.map(number => this.newEditor(`editor${number}`))
    this.counters = options.hasCounters ? [this.newCounters('counters')] : []
    if (options.hasContenders) this.counters.push(this.newContenders())
    if (options.hasLessees) this.counters.push(this.newLessees())
    this.snapshots = hasTransactions
      ? new SnapshotReads(this.cluster, new Random(seed, 'snapshots'))
      : null
    if (this.snapshots !== null) this.counters.push(this.snapshots)
    this.healing = new Healing(this.cluster, new Random(seed, 'healing'))
  }

  /** Warms up, and schedules the faults. */
  begin(): void {
    const { cluster, options, admin } = this
    const { world, network } = cluster
    cluster.startAll()
    admin?.change({ op: 'join', gid: 1, servers: cluster.servers(1) }, () => {
      // Within one group a transaction takes no locks.
      if (options.hasContenders) admin.change({ op: 'join', gid: 2, servers: cluster.servers(2) })
    })
    this.keepFlushing()
    this.keepLooking()
    for (const clerk of this.clerks) {
      this.next(clerk, new Random(options.seed, `workload ${clerk.name}`))
    }
    for (const bank of this.banks) bank.open()
    for (const client of [...this.editors, ...this.counters]) client.next()
    world.runTo(options.warmUp)
    network.weather = options.weather
    if (options.upgradesFrom !== null) {
      cluster.rollout.begin({ from: options.upgradesFrom, until: options.chaosUntil })
    }
    const chaos = { ...options, admin: this.newAdmin('storm') }
    for (const fault of options.faults) inject(cluster, fault, chaos)
    if (options.reconfigureEvery > 0) {
      admin?.wander({ every: options.reconfigureEvery, until: options.chaosUntil })
    }
    if (options.isSingle && options.spares > 0) {
      cluster.membership.wander({ every: SECOND, until: options.chaosUntil })
    }
  }

  end(): void {
    this.cluster.world.runTo(this.options.chaosUntil)
    this.converge()
    this.finish()
  }

  private newAdmin(name: string): Admin | null {
    const { isSingle, seed } = this.options
    return isSingle ? null : new Admin(this.cluster, new Random(seed, `admin ${name}`))
  }

  private newBank(name: string): Bank {
    const random = new Random(this.options.seed, name)
    return new Bank(this.cluster.world, random, this.newClerk(name, []))
  }

  private newCounters(name: string): Counters {
    const random = new Random(this.options.seed, name)
    return new Counters(this.cluster.world, random, this.newClerk(name, []))
  }

  private newContenders(): Contenders {
    const { seed, shardCount } = this.options
    const clerks = [1, 2, 3].map(number => this.newClerk(`contender${number}`, [], false))
    const random = new Random(seed, 'contenders')
    return new Contenders({
      world: this.cluster.world,
      random,
      clerks,
      keys: contendedKeys(shardCount),
    })
  }

  private newLessees(): Lessees {
    return new Lessees(this.cluster, (name, giveUpAfter) => {
      return this.newClerk(name, [], false, giveUpAfter)
    })
  }

  private newEditor(name: string): Editor {
    const random = new Random(this.options.seed, name)
    const { world } = this.cluster
    const shared = { history: this.transactions, scans: this.scans, otherKeys: this.options.keys }
    return new Editor({ world, random, clerk: this.newClerk(name, []), ...shared })
  }

  newClerk(
    name: string,
    history = this.history,
    isSlow = this.options.isLight === true,
    giveUpAfter = 6 * SECOND,
  ): Clerk {
    const { options, cluster } = this
    return new Clerk({
      world: cluster.world,
      random: new Random(options.seed, `clerk ${name}`),
      name,
      place: cluster.newPlace(),
      call: (from, target, request, done) =>
        cluster.callKv(from, target, cluster.forwarded(target.gid, request), done),
      gids: Array.from({ length: options.groups }, (_, index) => index + 1),
      replicas: options.replicas + options.spares,
      shardCount: options.shardCount,
      history,
      attemptTimeout: 250_000,
      giveUpAfter,
      stray: options.stray,
      isSlow,
      hasLeaps: options.faults.some(({ type }) => type === 'clockLeap'),
    })
  }

  /** The clerk's loop: an operation, a pause, the next. */
  private next(clerk: Clerk, workload: Random): void {
    if (this.isOver) return
    const { options, versions } = this
    const key = workload.pick(options.keys)
    this.written += 1
    const value = `${clerk.name}.${this.written}`
    const action = randomAction(workload, {
      ...{ value, version: versions.get(key) ?? 1 },
      hasLives: !options.isSingle && !options.hasLessees,
    })
    clerk.run(key, action, outcome => {
      if (outcome?.type === 'ok') versions.set(key, outcome.version)
      const pause = workload.skewed(0, options.thinkMax)
      this.cluster.world.after(pause, () => this.next(clerk, workload))
    })
  }

  private keepFlushing(): void {
    const { cluster, options } = this
    const random = new Random(options.seed, 'flush')
    for (const node of cluster.nodes) {
      const flush = () => {
        node.flush()
        cluster.world.after(random.between(1, options.flushEvery * 2), flush)
      }
      cluster.world.after(random.between(1, options.flushEvery * 2), flush)
    }
  }

  /** What costs too much to be looked at after every step. */
  private keepLooking(): void {
    const { cluster, options } = this
    const random = new Random(options.seed, 'looking')
    const look = () => {
      const node = random.pick(cluster.nodes)
      if (node.isUp) {
        cluster.oracle.checkRebuilt(node)
        cluster.oracle.checkBounds(node, options.settings)
      }
      cluster.world.after(random.between(1, 2 * LOOK_EVERY), look)
    }
    cluster.world.after(LOOK_EVERY, look)
  }

  /** A quorum core of each group is well: that must be enough. */
  private converge(): void {
    const { healing } = this
    const { world } = this.cluster
    const { chaosUntil, endAt, isSingle } = this.options
    healing.healCore()
    // There must be somebody to serve: the last change may have been the last group's leave.
    this.admin?.keepServing()
    const gids = isSingle ? [1] : [0, ...this.gids()]
    const isLed = () => gids.every(gid => healing.leader(gid) !== null)
    // What is still on its way from before may unseat a leader.
    const { late, lateMax } = this.options.weather
    const lastAt = chaosUntil + (late > 0 ? lateMax : 0) + (healing.hasDeaf ? DEAF_STANDS_FOR : 0)
    this.must(world.runWhile(isLed, lastAt + LEADER_WITHIN), 'I12: leaders 5 s after healing')
    const behind = this.cluster.shards.backlog() * SERVED_WITHIN_EACH
    const servedUntil = lastAt + SERVED_WITHIN + behind
    const served = this.readAll('core')
    world.runTo(endAt)
    this.must(
      world.runWhile(served, Math.max(world.now, servedUntil)),
      'I12: keys are served 10 s after healing',
    )
    this.isOver = true
    for (const bank of this.banks) bank.isOver = true
    for (const client of [...this.editors, ...this.counters]) client.stop()
    this.must(
      world.runWhile(() => this.clerks.every(clerk => !clerk.isBusy), world.now + SERVED_WITHIN),
      'I12: every operation ends',
    )
    const isEqual = () => this.areShardsSettled() && healing.areEqual()
    const equalUntil = world.now + EQUAL_WITHIN + this.cluster.shards.backlog() * EQUAL_WITHIN_EACH
    this.must(world.runWhile(isEqual, equalUntil), 'I12: equal replicas in the core')
  }

  private finish(): void {
    const { world } = this.cluster
    this.healing.healAll()
    const served = this.readAll('all')
    this.must(world.runWhile(served, world.now + SERVED_WITHIN), 'I12: keys are served by all')
    if (this.options.upgradesFrom !== null) {
      const isUpgraded = () => this.cluster.rollout.isOver
      const isInTime = world.runWhile(isUpgraded, world.now + UPGRADED_WITHIN)
      this.must(isInTime, 'I12: all go by the newest rules')
    }
    if (this.options.spares > 0) this.mustSettle()
    this.audit()
    const { shards, nodes, membership } = this.cluster
    const isOver = () =>
      this.hasLongTtls || shards.isNothingDue(nodes.filter(node => !membership.isIdle(node)))
    this.must(world.runWhile(isOver, world.now + ENDED_WITHIN), 'I13: keys end')
    const isEqual = () => this.healing.areEqual()
    this.must(world.runWhile(isEqual, world.now + EQUAL_WITHIN), 'I12: equal replicas')
    this.mustBeLinearizable()
    const snapshots = this.snapshots?.records ?? []
    const anomaly =
      findAnomalyWithScans(withSnapshots(this.transactions, snapshots), this.scans) ??
      findMalformedSnapshot(snapshots, { keys: ACCOUNTS, sum: SUM })
    if (anomaly !== null) throw new Violation(`I9: transactions fit no order: ${anomaly}`)
    world.count('snapshot read: checked', snapshots.length)
  }

  /** Accounts are whole again, after all that has happened. */
  private audit(): void {
    const { banks, editors } = this
    const { world } = this.cluster
    const isAtRest = () => [...banks, ...editors, ...this.counters].every(({ isBusy }) => !isBusy)
    this.must(world.runWhile(isAtRest, world.now + SERVED_WITHIN), 'I12: every change ends')
    const audits = banks.map(bank => bank.audits)
    for (const bank of banks) bank.open()
    editors[0]?.lookAtAll()
    const isLookedAt = () => banks.every((bank, at) => bank.audits > (audits[at] ?? 0))
    this.must(world.runWhile(isLookedAt, world.now + AUDITED_WITHIN), 'I14: accounts are looked at')
    for (const bank of banks) bank.isOver = true
    this.must(world.runWhile(isAtRest, world.now + SERVED_WITHIN), 'I12: every change ends')
  }

  /** Those vote in the end who are to. A group notices what is wanted as its log goes on. */
  private mustSettle(): void {
    const { cluster, options } = this
    const gids = options.isSingle ? [1] : [0, ...this.gids()]
    const isSettled = () => gids.every(gid => cluster.membership.isSettled(gid))
    const writer = this.newClerk('last writer')
    const write = (): void => {
      const action = { op: 'put', value: 'x', condition: { type: 'none' } } as const
      if (!isSettled())
        writer.run(options.keys[0] ?? '', action, () => cluster.world.after(LOOK_EVERY, write))
    }
    write()
    const { world } = cluster
    this.must(world.runWhile(isSettled, world.now + SETTLED_WITHIN), 'I12: those vote who are to')
    this.must(
      world.runWhile(() => !writer.isBusy, world.now + SERVED_WITHIN),
      'I12: every operation ends',
    )
  }

  private gids(): number[] {
    return Array.from({ length: this.options.groups }, (_, index) => index + 1)
  }

  /** Begins to read every key, each by somebody new: nothing acknowledged may be missing. */
  private readAll(name: string): () => boolean {
    let left = this.options.keys.length
    for (const key of this.options.keys) {
      const reader = this.newClerk(`${name} reader of ${key}`)
      const read = (): void => {
        reader.run(key, { op: 'get' }, outcome => {
          if (outcome === null) read()
          else left -= 1
        })
      }
      read()
    }
    return () => left === 0
  }

  /** Every shard is where the newest configuration has it. */
  private areShardsSettled(): boolean {
    if (this.options.isSingle) return true
    const { configs, serving } = this.cluster.shards
    const newest = configs.get(Math.max(...configs.keys()))
    return newest?.shards.every((gid, shard) => gid === 0 || serving.get(shard) === gid) ?? false
  }

  private mustBeLinearizable(): void {
    const snapshots = this.snapshots?.records ?? []
    const verdict = checkHistory(withSnapshotGets(this.history, snapshots, this.options.keys))
    if (verdict.type === 'linearizable') return
    const text = `I9: key ${verdict.key} is ${verdict.type}: ${verdict.detail}`
    throw new Violation(text)
  }

  private must(condition: boolean, claim: string): void {
    if (!condition) throw new Violation(`${claim} (${this.cluster.world.now} µs)`)
  }
}
