// A simulated cluster without random faults, for tests and measurements that decide what happens during a backup.

import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import type { Item, Write } from '../../../server/shardkv/kv/operation.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { type BackupRead, findBackupAnomaly } from '../../lab/history/backups.ts'
import type { Operation } from '../../lab/history/history.ts'
import { Random } from '../../support/random.ts'
import { Admin } from '../admin.ts'
import { AsyncWorld } from '../async-world.ts'
import { Clerk, type ClerkOptions, type Ended } from '../clerk.ts'
import { Cluster, type ClusterOptions } from '../cluster.ts'
import { joinAtOnce } from '../joint-start.ts'
import { CALM } from '../network.ts'
import { BackupProcess, type ProcessOptions } from './process.ts'

const condition = { type: 'none' } as const
const SETTLE_MS = 30_000

export class Scenario {
  readonly cluster: Cluster
  readonly tasks: AsyncWorld
  /** Of the clients that `keepWriting` starts. */
  readonly history: Operation[] = []
  failed = 0
  private readonly gids: readonly number[]
  private readonly admin: Admin
  private readonly clerk: Clerk
  private readonly accounts: string[] = []
  private names = 0
  private writers = 0
  private isStopped = false

  private constructor(options: Partial<ClusterOptions>) {
    this.cluster = new Cluster({
      ...{ seed: 1, kind: 'sharded', replicas: 3, shardmasters: 1, groups: 2, shardCount: 4 },
      ...{ weather: CALM, settings: DEFAULT_SETTINGS, syncMin: 100, syncMax: 2_000 },
      ...{ segmentRecords: 1_000, latencyMax: 0, drift: 0, isFrozenMessages: false },
      ...options,
    })
    this.gids = Array.from({ length: this.cluster.options.groups }, (_, index) => index + 1)
    this.tasks = new AsyncWorld(this.cluster.world)
    this.admin = new Admin(this.cluster, new Random(1, 'admin'))
    this.clerk = this.newClerk([])
  }

  /** Runs the script once all groups have joined. `joinsAtOnce`: see joint-start.ts. */
  static play<T>(
    options: Partial<ClusterOptions>,
    script: (scenario: Scenario) => Promise<T>,
    { joinsAtOnce = false } = {},
  ): Promise<T> {
    const scenario = new Scenario(options)
    return scenario.tasks.run(scenario.joinAll(joinsAtOnce).then(() => script(scenario)))
  }

  private async joinAll(joinsAtOnce: boolean): Promise<void> {
    const { cluster, gids } = this
    const join = (gid: number) => this.change({ op: 'join', gid, servers: cluster.servers(gid) })
    for (const node of cluster.nodes) node.start()
    if (joinsAtOnce) {
      // By then the shardmasters are at the newest cluster version, so the join creates an identity.
      await this.tasks.sleep(3_000)
      await joinAtOnce(cluster, () => join(1).then(() => this.tasks.sleep(1_000)))
    } else for (const gid of gids) await join(gid)
    await this.settled()
    await this.tasks.sleep(1_000)
  }

  async change(change: Change): Promise<void> {
    const { type } = await this.tasks.promise<{ type: string }>(done =>
      this.admin.change(change, done),
    )
    if (type !== 'config') throw new Error(`${change.op}: ${type}`)
  }

  async settled(): Promise<void> {
    const { configs, serving } = this.cluster.shards
    const { shards } = configs.get(Math.max(...configs.keys()))!
    const isSettled = () => shards.every((gid, shard) => serving.get(shard) === gid)
    if (!(await this.tasks.until(isSettled, SETTLE_MS))) throw new Error('shards are still moving')
  }

  /** The lowest shard that the group serves. */
  shardOf(gid: number): number {
    return Math.min(
      ...[...this.cluster.shards.serving].flatMap(([shard, by]) => (by === gid ? shard : [])),
    )
  }

  /** A key in that shard. */
  keyOf(gid: number, name = ''): string {
    return String.fromCharCode(this.shardOf(gid)) + name
  }

  write(key: string, write: Write): Promise<Ended | null> {
    return this.tasks.promise(done => this.clerk.write({ key, write, condition }, done))
  }

  put(key: string, value: string): Promise<Ended | null> {
    return this.write(key, { op: 'put', value: Buffer.from(value) })
  }

  transact(
    writes: Readonly<Record<string, Item['write']>>,
    clerk = this.clerk,
  ): Promise<Ended | null> {
    const items = Object.entries(writes).map(([key, write]) => ({ key, write, condition }))
    return this.tasks.promise(done => clerk.change(items, done))
  }

  /** One client for each group. */
  keepWriting(restMs: number): void {
    for (const gid of this.gids) {
      const clerk = this.newClerk(this.history)
      const key = this.keyOf(gid, 'busy')
      void this.repeat(restMs, turn =>
        this.tasks.promise(done =>
          clerk.run(key, { op: 'put', value: `${turn}`, condition }, done),
        ),
      )
    }
  }

  /** From an account in group 1 to one in group 2. */
  keepTransferring(restMs: number): void {
    const [from, to] = [this.keyOf(1, 'account'), this.keyOf(2, 'account')]
    const add = (amount: string) => ({ op: 'add', value: Buffer.from(amount) }) as const
    const clerk = this.newClerk([])
    this.accounts.push(from, to)
    void this.repeat(restMs, () => this.transact({ [from]: add('-1'), [to]: add('1') }, clerk))
  }

  private async repeat(restMs: number, request: (turn: number) => Promise<unknown>): Promise<void> {
    this.writers += 1
    for (let turn = 0; !this.isStopped; turn++) {
      if ((await request(turn)) === null) this.failed += 1
      await this.tasks.sleep(restMs)
    }
    this.writers -= 1
  }

  /** Of the writes that have ended since this time of the world. */
  longestWriteMs(since: number): number {
    const ended = this.history.filter(({ returnedAt }) => returnedAt >= since)
    return Math.max(...ended.map(({ calledAt, returnedAt }) => returnedAt - calledAt)) / 1000
  }

  /** Stops the clients, and checks the backups against what they saw. */
  async anomalyIn(backups: readonly BackupRead[]): Promise<string | null> {
    this.isStopped = true
    await this.tasks.until(() => this.writers === 0, SETTLE_MS)
    const accounts = { keys: this.accounts, sum: 0 }
    return findBackupAnomaly(backups, { operations: this.history, transactions: [], accounts })
  }

  backup(options: Partial<ProcessOptions> = {}): BackupProcess {
    const { cluster, tasks } = this
    const name = `backup${++this.names}`
    return new BackupProcess({ cluster, tasks, name, place: cluster.newPlace(), ...options })
  }

  /** How often a step of a backup had this outcome, such as `fence: fenced`. */
  count(outcome: string): number {
    return this.cluster.world.counters.get(`backup: ${outcome}`) ?? 0
  }

  newClerk(history: Operation[], options: Partial<ClerkOptions> = {}): Clerk {
    const { cluster, gids } = this
    const { replicas, shardCount } = cluster.options
    const name = `client${++this.names}`
    return new Clerk({
      ...{ world: cluster.world, random: new Random(1, name), name, place: cluster.newPlace() },
      ...{ gids, replicas, shardCount, history, call: cluster.callKv.bind(cluster) },
      ...{ attemptTimeout: 1_000_000, giveUpAfter: 6_000_000, stray: 0 },
      ...options,
    })
  }
}
