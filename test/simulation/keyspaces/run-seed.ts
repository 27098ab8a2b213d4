// One run with two or three keyspaces, used through fronts that are killed now and then. The fronts
// run the product's code for calls, leases and watches (server/etcd/). The seed's number picks what
// else happens:
// - `faults`: those of a light seed, with moves, and in some seeds changes of members;
// - `restore`: the same with a backup, which is restored into a new cluster where the clients go on;
// - `operator`: the incidents and recoveries of operator/run-seed.ts;
// - `loads`: the faults of a light seed, while one keyspace is restored in place and another is
//   imported. It has clients and checks of its own, about locks (loads.ts);
// - `lagging`: a move from a recovered group to one that has not heard of the recovery.
//
// It fails unless calls are strictly serializable and no lease ends early (checker.ts), watches get
// exactly their events (subscription.ts), no revision is issued twice (history.ts) or goes back, and
// the rows agree with each other (stored-rows.ts). Most seeds have small budgets.
//
// Left out: gRPC, JSON, tokens, the Clerk's routing, fragments, dropped keyspaces, upgrades, and the
// restore of single shards.

import { CaptureError } from '../../../ops/procedures/backup/capture/port.ts'
import { isRow } from '../../../server/base/keyspace-rows.ts'
import { Random } from '../../support/random.ts'
import { AsyncWorld } from '../async-world.ts'
import { BackupProcess } from '../backup/process.ts'
import { Scenario } from '../backup/scenario.ts'
import { MS_AT_LEAST } from '../clerk.ts'
import { adapted, runOperatorSeed } from '../operator/run-seed.ts'
import { Site } from '../operator/site.ts'
import type { RunOptions } from '../options.ts'
import { Run, type RunResult, resultOf, violationOf } from '../run-seed.ts'
import type { World } from '../world.ts'
import { Checker, type Tolerances } from './checker.ts'
import { Clients, type Load } from './clients.ts'
import { moveToLaggingGroup, restore } from './disasters.ts'
import { playLoads } from './loads.ts'
import { Requests } from './requests.ts'
import { Subscription } from './subscription.ts'

type Trace = (line: string) => void

const PLOTS = [
  ...(['lagging', 'faults', 'operator', 'restore', 'faults', 'operator'] as const),
  ...(['lagging', 'faults', 'operator', 'restore', 'loads', 'operator'] as const),
]
/** Clocks that no fault changes run at most 4 % fast. */
const STEADY_MS_AT_LEAST = 950

/** What many seeds must have met at least once. */
export const WITH_KEYSPACES: readonly string[] = [
  'again',
  'compacted',
  'comparison in steps',
  'delete in slices',
  'events checked',
  'expired history kept',
  'front killed',
  'future',
  'gap',
  'import waited for a holder',
  'imported lock checked',
  'lease ends in slices',
  'lease expired',
  'leaseNotFound',
  'load interrupted',
  'Lock held after a retry',
  'lock held through a restore',
  'moved to a lagging group',
  'noSpace',
  'past read',
  'periodic progress',
  'progress on request',
  'range in pages',
  'read amid writes',
  'renewed during a restore',
  'restored',
  'revision in pages',
  'slow reader',
  'sweep in slices',
  'swept rows checked',
  'transaction in slices',
  'watch compacted',
  'watch resumed',
  'write without a response',
].map(name => `keyspace: ${name}`)

/** Takes the options of a light seed. */
export async function runKeyspaceSeed(drawn: RunOptions, trace?: Trace): Promise<RunResult> {
  const plot = PLOTS[drawn.seed % PLOTS.length]
  const options = withSmallBudgets(drawn)
  const result = await (plot === 'operator'
    ? runOperatorSeed(options, trace, site => besideOperator(site, options))
    : plot === 'lagging'
      ? runLagging(options, trace)
      : runFaults(options, plot, trace))
  const checked = ['read', 'write'].map(
    kind => result.counters.get(`keyspace: ${kind} checked`) ?? 0,
  )
  return { ...result, operations: checked[0] + checked[1] }
}

function withSmallBudgets(options: RunOptions): RunOptions {
  const random = new Random(options.seed, 'keyspace budgets')
  const { rules, shardkv } = options
  const usual = rules.at(-1)!
  const budgets = {
    keyspaceWork: random.pick([40, 40, 100, usual.keyspaceWork]),
    keyspaceQuota: random.pick([3_000, usual.keyspaceQuota, usual.keyspaceQuota]),
    keyspaceRetentionMs: random.pick([1_500, usual.keyspaceRetentionMs, 0]),
    leaseGraceMs: random.pick([1, 500, usual.leaseGraceMs]),
  }
  return {
    ...options,
    // A shard has hundreds of rows here. Moving or sweeping them one per slot would take most of the run.
    rules: rules.map(row => ({ ...row, ...budgets, sweepKeys: Math.max(row.sweepKeys, 30) })),
    shardkv: { ...shardkv, handoffChunkBytes: Math.max(shardkv.handoffChunkBytes, 1_000) },
  }
}

/** `time.world` is the one whose time counts, from `time.offset` on. */
function loadOf(
  { seed, shardCount }: RunOptions,
  time: { world: World; offset: number },
  tolerances: Tolerances,
  pauseMs: number,
): Load {
  const random = new Random(seed, 'keyspaces')
  const requests = new Requests(random)
  const stage = { now: () => time.offset + time.world.now, count: name => time.world.count(name) }
  // The third shares the shard of the first.
  const ids = [1, 2, 1 + shardCount].slice(0, random.between(2, 3))
  const keyspaces = ids.map(id => {
    const checker = new Checker(id, stage, tolerances)
    const subscribe = () =>
      new Subscription(checker, {
        ...requests.span(),
        prev_kv: random.chance(0.5),
        progress_notify: random.chance(0.5),
        filters: random.pick([[], [], [], [0], [1]]),
      })
    return { id, checker, streams: [[subscribe()], [subscribe(), subscribe()]] }
  })
  return { keyspaces, requests, random, stage, pauseMs }
}

function besideOperator(site: Site, options: RunOptions): () => Promise<void> {
  const tolerances = { msAtLeast: MS_AT_LEAST, mayLose: true }
  const load = loadOf(options, { world: site.world, offset: 0 }, tolerances, 3_000)
  const clients = new Clients({ cluster: site.cluster, tasks: site.time }, load)
  clients.start()
  return () => clients.finish()
}

async function runLagging(options: RunOptions, trace?: Trace): Promise<RunResult> {
  const startedAt = process.cpuUsage()
  const site = new Site(adapted(options))
  const { cluster, world, time: tasks } = site
  world.trace = trace ?? null
  const tolerances = { msAtLeast: STEADY_MS_AT_LEAST, mayLose: true }
  const load = loadOf(options, { world, offset: 0 }, tolerances, 1_000)
  const clients = new Clients({ cluster, tasks }, load)
  const story = moveToLaggingGroup(site, 1, load.random, () => clients.start())
  const violation = await tasks
    .run(story.then(() => clients.finish()))
    .then(() => null, violationOf)
  return resultOf({ cluster, history: [] }, violation, startedAt)
}

async function runFaults(drawn: RunOptions, plot: string, trace?: Trace): Promise<RunResult> {
  const startedAt = process.cpuUsage()
  const random = new Random(drawn.seed, 'keyspace faults')
  // A leap of a clock ends leases early, by as much.
  const leaps = random.chance(0.2) && plot !== 'loads'
  const run = new Run({
    ...drawn,
    clients: 1,
    thinkMax: 1_000_000,
    hasTransactions: false,
    hasCounters: false,
    hasContenders: false,
    spares: random.chance(0.3) ? 1 : 0,
    reconfigureEvery: random.pick([500_000, 1_500_000]),
    faults: drawn.faults.filter(({ type }) => leaps || type !== 'clockLeap'),
  })
  run.cluster.world.trace = trace ?? null
  const story =
    plot === 'loads'
      ? playLoads(run, msAtLeastOf(run.cluster.options as RunOptions), random)
      : playFaults(run, plot === 'restore', random)
  return resultOf(run, await story.then(() => null, violationOf), startedAt)
}

function msAtLeastOf({ faults }: RunOptions): number {
  const has = (kind: string) => faults.some(({ type }) => type === kind)
  return has('clockLeap') ? 0 : has('clockRate') ? MS_AT_LEAST : STEADY_MS_AT_LEAST
}

async function playFaults(run: Run, restores: boolean, random: Random): Promise<void> {
  const { cluster } = run
  const { world } = cluster
  const options = cluster.options as RunOptions
  const tolerances = { msAtLeast: msAtLeastOf(options), mayLose: false }
  const time = { world, offset: 0 }
  const load = loadOf(options, time, tolerances, 500)
  const tasks = new AsyncWorld(world)
  const clients = new Clients({ cluster, tasks }, load)
  run.begin()
  world.pollEvery = 0
  clients.start()
  const chaosMs = (options.chaosUntil - world.now) / 1000
  const backup = restores
    ? tasks.sleep(random.between(chaosMs / 2, chaosMs)).then(() => backUp(run, tasks))
    : null
  await tasks.run(tasks.sleep(chaosMs))
  // Meanwhile fronts and their clients are suspended, wherever they are.
  world.pollEvery = 20_000
  run.end()
  world.pollEvery = 0
  const saved = await tasks.run(Promise.all([backup, tasks.sleep(1_000)]).then(([one]) => one))
  await tasks.run(clients.finish())
  if (saved === null) return
  const { seed, shardCount, rules } = options
  await Scenario.play({ seed, shardCount, rules }, async scenario => {
    const next = scenario.cluster.world
    Object.assign(next, { trace: world.trace, counters: world.counters })
    Object.assign(time, { world: next, offset: world.now })
    tolerances.mayLose = true
    const resumed = new Clients(scenario, load)
    await restore(scenario, saved.contents, saved.version)
    next.count('keyspace: restored')
    resumed.start()
    await scenario.tasks.sleep(2_000)
    await resumed.finish()
  })
}

/** Tries until a backup succeeds. Returns its rows, and its highest version. */
async function backUp({ cluster }: Run, tasks: AsyncWorld) {
  const place = cluster.newPlace()
  for (let attempt = 0; ; attempt++) {
    try {
      const backup = new BackupProcess({ cluster, tasks, place, name: `backup${attempt}` })
      const { contents, version } = await backup.cut()
      return { contents: new Map([...contents].filter(([key]) => isRow(key))), version }
    } catch (error) {
      if (!(error instanceof CaptureError)) throw error
    }
  }
}
