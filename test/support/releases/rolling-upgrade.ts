// A cluster of the last release is upgraded replica by replica while clients write and shards move. Some
// replicas are taken back and upgraded again, and then the operator ends the way back. Each group keeps
// its own order, and one replica of each is away at a time.

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import type { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import * as library from '../../../server/client/clerk.ts'
import { featuresProgram } from '../../releases/programs/features-program.ts'
import { TestCluster, TOKEN, until } from '../cluster/cluster.ts'
import { reachVersion } from '../cluster/cluster-version.ts'
import { compareStores } from '../cluster/stored-states.ts'
import { Writers } from '../cluster/writers.ts'
import { Random } from '../random.ts'
import { CLUSTER_VERSION, importRelease, type Release, releaseRoot } from './releases.ts'

const SHARDS = 16
const WRITERS = 4
/** Between two moves: a load, which nothing waits for. */
const PACE_MS = 200
/** On a machine that has much else to do. */
const GENEROUS_MS = 60_000
const SHARDCTL = resolve(import.meta.dirname, '../../../dist/ops/shardctl.js')
const NEWEST = RULES.length - 1
const run = promisify(execFile)

export type Upgrade = {
  readonly upgraded: number
  readonly takenBack: number
  /** Rules that all nodes went by in the end. */
  readonly rules: number
  readonly acknowledged: number
  /** Requests of either Clerk without success. */
  readonly failed: number
  readonly moves: number
  readonly longestGapMs: number
  /** In all stores, the same in all replicas of each group. */
  readonly entries: number
}

/** Throws where anything acknowledged is missing, or replicas of a group differ. */
export async function upgradeUnderLoad(release: Release, seed: number): Promise<Upgrade> {
  const root = releaseRoot(release)
  const random = new Random(seed, 'upgrade')
  const shardmasterFlags = ['--shards', String(SHARDS)]
  const cluster = await TestCluster.start({ groups: [3, 3], root, shardmasterFlags })
  const place = { shardmasters: cluster.shardmasterUrls, token: TOKEN }
  const libraries = [library, await importRelease(release)]
  const clerks: Clerk[] = libraries.map(
    ({ Clerk }) => new Clerk({ ...place, timeoutMs: GENEROUS_MS }),
  )
  const shardmasters = cluster.shardmasters(GENEROUS_MS)
  const loads: { stop(): Promise<unknown> }[] = []
  try {
    await reachVersion(cluster, CLUSTER_VERSION[release])
    const transactions = clerks.map((clerk, at) => startTransactions(clerk, `sums-${at}`))
    const writers = clerks.map(clerk => new Writers(clerk, WRITERS))
    const moving = new Moves(shardmasters, random)
    loads.push(...transactions, ...writers, moving)
    const back = random.between(1, 3)
    const lanes = [0, 1, 2].map(async gid => {
      const names = random.shuffled(cluster.group(gid).map(({ name }) => name))
      const undone = gid < back ? names.slice(1) : []
      for (const name of names) await changeBuild(cluster, name)
      for (const name of undone) await changeBuild(cluster, name, root)
      for (const name of undone) await changeBuild(cluster, name)
    })
    // After a failure, a lane that went on would start nodes when the cluster has been stopped.
    await Promise.allSettled(lanes)
    await Promise.all(lanes)
    await finish(cluster)
    const moves = await moving.stop()
    await Promise.all(transactions.map(one => one.stop()))
    for (const one of transactions) await one.check()
    await featuresProgram(library, place)
    await Promise.all(writers.map(writer => writer.stop()))
    for (const writer of writers) assert.equal(await writer.check(), [])
    const entries = await compareStores(cluster)
    await refusesToStart(cluster, random.shuffled(cluster.nodes)[0]?.name ?? '', root)
    return {
      upgraded: cluster.nodes.length,
      takenBack: 2 * back,
      rules: NEWEST,
      moves,
      entries,
      ...sumOf(writers),
    }
  } catch (cause) {
    const outputs = cluster.nodes.map(({ name, output }) => `${name}:\n${output.slice(-2_000)}`)
    throw new Error(`seed ${seed}: ${cause}\n${outputs.join('\n')}`, { cause })
  } finally {
    // After a failure the loads still run. Closing their clients ends the calls that they wait for.
    const stopped = Promise.allSettled(loads.map(load => load.stop()))
    await Promise.all(clerks.map(clerk => clerk.close()))
    await cluster.stop()
    await stopped
  }
}

/** As an operator does it; the node has ended by itself, and in order. */
export async function changeBuild(
  cluster: TestCluster,
  name: string,
  root?: string,
): Promise<void> {
  await cluster.kill(name, 'SIGTERM')
  assert.is(cluster.node(name).ended, 'code 0', name)
  cluster.restartFrom(name, root)
  await cluster.ready([name])
}

/** As an operator ends it; all nodes then go by the newest rules. */
async function finish(cluster: TestCluster): Promise<void> {
  await until('all replicas are known to be upgraded', async () => {
    return (await cluster.shardmasters(GENEROUS_MS).upgrade()).waitsFor.length === 0
  })
  const env = { ...process.env, ...cluster.shardctlEnv }
  const args = ['--timeout', String(GENEROUS_MS / 1000), 'upgrade', 'finish']
  await run(process.execPath, [SHARDCTL, ...args], { env })
  await until(`all nodes go by rules ${NEWEST}`, async () => {
    const all = await Promise.all(cluster.nodes.map(({ name }) => cluster.status(name)))
    return all.every(status => (status?.rules as { current?: number })?.current === NEWEST)
  })
}

/** The build in `root`, on the data of a node that has ended. */
async function refusesToStart(cluster: TestCluster, name: string, root: string): Promise<void> {
  cluster.restartFrom(name, root)
  await until(`${name} refuses`, () => cluster.node(name).ended !== null)
  assert.is(cluster.node(name).ended, 'code 78', name)
  assert.match(cluster.node(name).output, /reason=.*newer/)
}

/** Transactions that add 1 to keys in both groups. After `stop`, `check` compares the sums. */
function startTransactions(
  clerk: Clerk,
  prefix: string,
): { stop(): Promise<void>; check(): Promise<void> } {
  const adds = Array.from(
    { length: 6 },
    (_, at) => ({ op: 'add', key: `${prefix}/${at}`, amount: 1 }) as const,
  )
  let isStopping = false
  let committed = 0
  const running = (async () => {
    for (; !isStopping; committed++) {
      assert.ok((await clerk.atomic([], adds)).isDone)
      await new Promise(done => setTimeout(done, PACE_MS))
    }
  })()
  running.catch(() => undefined) // reported when they are stopped
  return {
    stop: () => {
      isStopping = true
      return running
    },
    check: async () => {
      for (const { key } of adds) assert.is(Number((await clerk.get(key))?.value), committed, key)
    },
  }
}

/** One shard after the other goes to another group. */
class Moves {
  private readonly running: Promise<number>
  private isStopping = false

  constructor(shardmasters: ShardmasterClient, random: Random) {
    this.running = this.run(shardmasters, random)
    this.running.catch(() => undefined) // `stop` says it
  }

  /** How many there were. */
  stop(): Promise<number> {
    this.isStopping = true
    return this.running
  }

  private async run(shardmasters: ShardmasterClient, random: Random): Promise<number> {
    let moves = 0
    for (; !this.isStopping; moves++) {
      const { shards } = await shardmasters.query()
      const shard = random.between(0, SHARDS - 1)
      await shardmasters.move(shard, shards[shard] === 1 ? 2 : 1)
      await new Promise(done => setTimeout(done, PACE_MS))
    }
    return moves
  }
}

function sumOf(
  writers: readonly Writers[],
): Pick<Upgrade, 'acknowledged' | 'failed' | 'longestGapMs'> {
  return {
    acknowledged: writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0),
    failed: writers.reduce((sum, { unknown, refused }) => sum + unknown + refused, 0),
    longestGapMs: Math.max(...writers.map(({ longestGapMs }) => longestGapMs)),
  }
}
