// Clients in a closed loop that transfer between a few accounts in two simulated groups, beside one
// client that only reads. Times are virtual: they count the network and the disks, but no CPU.

import { RULES } from '../../server/base/rules.ts'
import { conflictPauseMs } from '../../server/client/atomic/conflict-backoff.ts'
import type { Item } from '../../server/shardkv/kv/operation.ts'
import { Random } from '../support/random.ts'
import { Scenario } from './backup/scenario.ts'
import type { CallGroup, Clerk, Ended } from './clerk.ts'

export type HotAccountsOptions = {
  /** `transact` reads the accounts and commits with checks; `adds` is one `atomic` without checks. */
  readonly work: 'transact' | 'adds'
  readonly clients: number
  readonly warmUpMs: number
  readonly measureMs: number
  readonly version?: number
  /** Every transfer involves both groups. */
  readonly isAcross?: boolean
}

export type HotAccountsFigures = {
  readonly commitsPerSecond: number
  /** Those of the commits that involve both groups. */
  readonly acrossPerSecond: number
  /** Attempts that ended with neither a commit nor a failed check. */
  readonly failed: number
  readonly p99Ms: number
  readonly longestGetMs: number
  /** The responses to tasks that one group sent to the other. */
  readonly responsesPerCommit: number
}

const ACCOUNTS = 10
const PATIENT = { attemptTimeout: 10_000_000, giveUpAfter: 10_000_000 }
/** The Clerk's default, which shortens the pauses of a late `transact`. */
const TIMEOUT_MS = 10_000

export function measureHotAccounts(options: HotAccountsOptions): Promise<HotAccountsFigures> {
  const rules = RULES.slice(0, (options.version ?? RULES.length - 1) + 1)
  return Scenario.play({ shardCount: ACCOUNTS, rules }, scenario =>
    new HotAccounts(scenario, options).measure(),
  )
}

/** The groups alternate in the lock order, which makes the longest chains of waits. */
function groupOf(key: string): number {
  return 1 + (key.charCodeAt(0) % 2)
}

class HotAccounts {
  private readonly scenario: Scenario
  private readonly options: HotAccountsOptions
  private readonly random = new Random(1, 'accounts')
  private readonly keys = Array.from({ length: ACCOUNTS }, (_, n) => String.fromCharCode(n))
  private commits: { readonly ms: number; readonly isAcross: boolean }[] = []
  private failed = 0
  private longestGetMs = 0
  private isOver = false

  constructor(scenario: Scenario, options: HotAccountsOptions) {
    this.scenario = scenario
    this.options = options
  }

  async measure(): Promise<HotAccountsFigures> {
    const { scenario, options } = this
    await this.openAccounts()
    const [reader, ...clerks] = Array.from({ length: options.clients + 1 }, () => this.connect())
    const loops = [this.keepReading(reader), ...clerks.map(clerk => this.keepTransferring(clerk))]
    await scenario.tasks.sleep(options.warmUpMs)
    this.commits = []
    const before = this.responses()
    await scenario.tasks.sleep(options.measureMs)
    const commits = this.commits.toSorted((one, other) => one.ms - other.ms)
    const responses = this.responses() - before
    this.isOver = true
    await Promise.all(loops)
    await this.checkSum(reader)
    const seconds = options.measureMs / 1000
    return {
      commitsPerSecond: commits.length / seconds,
      acrossPerSecond: commits.filter(({ isAcross }) => isAcross).length / seconds,
      failed: this.failed,
      p99Ms: commits[Math.floor(commits.length * 0.99)]?.ms ?? Number.NaN,
      longestGetMs: this.longestGetMs,
      responsesPerCommit: responses / commits.length,
    }
  }

  private get nowMs(): number {
    return this.scenario.cluster.world.now / 1000
  }

  private responses(): number {
    const counters = [...this.scenario.cluster.world.counters]
    return counters.reduce((sum, [name, n]) => sum + (name.startsWith('transaction: ') ? n : 0), 0)
  }

  private async openAccounts(): Promise<void> {
    const { scenario } = this
    for (const [shard, key] of this.keys.entries()) {
      const gid = groupOf(key)
      if (scenario.cluster.shards.serving.get(shard) !== gid) {
        await scenario.change({ op: 'move', shard, gid })
        await scenario.settled()
      }
      await scenario.put(key, '0')
    }
  }

  /** A client that knows each account's leader from the start. */
  private connect(): Clerk {
    const { cluster } = this.scenario
    const leaders = [1, 2].map(gid =>
      cluster.group(gid).find(node => node.status()?.role === 'leader'),
    )
    const call: CallGroup = (from, _, request, done) => {
      const [lowest] = (request.type === 'atomic' ? request.items : [request])
        .map(({ key }) => key)
        .sort()
      return cluster.callKv(from, leaders[groupOf(lowest) - 1].address, request, done)
    }
    return this.scenario.newClerk([], { ...PATIENT, call })
  }

  private async checkSum(clerk: Clerk): Promise<void> {
    let sum = 0
    for (const key of this.keys) sum += (await this.read(clerk, key)).balance
    if (sum !== 0) throw new Error(`the accounts add up to ${sum}`)
  }

  private async read(clerk: Clerk, key: string): Promise<{ balance: number; version: number }> {
    for (;;) {
      const read = await this.scenario.tasks.promise<Ended | null>(done => clerk.get(key, done))
      if (read?.type === 'ok') {
        return { balance: Number(Buffer.from(read.value).toString()), version: read.version }
      }
      this.failed += 1
    }
  }

  private async keepReading(clerk: Clerk): Promise<void> {
    while (!this.isOver) {
      const since = this.nowMs
      await this.read(clerk, this.random.pick(this.keys))
      this.longestGetMs = Math.max(this.longestGetMs, this.nowMs - since)
    }
  }

  private async keepTransferring(clerk: Clerk): Promise<void> {
    const { random, scenario, options } = this
    while (!this.isOver) {
      const keys = random.shuffled(this.keys).slice(0, 2)
      const isAcross = new Set(keys.map(groupOf)).size > 1
      if (options.isAcross && !isAcross) continue
      const since = this.nowMs
      for (let tries = 0; !this.isOver; tries++) {
        const { isDone, commitMs } = await this.transfer(clerk, keys)
        if (isDone) break
        const conflict = { tries, commitMs, leftMs: since + TIMEOUT_MS - this.nowMs }
        await scenario.tasks.sleep(
          Math.ceil(conflictPauseMs(conflict, random.between(0, 99) / 100)),
        )
      }
      this.commits.push({ ms: this.nowMs - since, isAcross })
    }
  }

  /** The first account pays 1 to each of the others. */
  private async transfer(clerk: Clerk, keys: readonly string[]) {
    const items: Item[] = []
    for (const key of keys) {
      items.push(await this.itemFor(clerk, key, key === keys[0] ? 1 - keys.length : 1))
    }
    const sentAt = this.nowMs
    const ended = await this.scenario.tasks.promise<Ended | null>(done => clerk.change(items, done))
    if (ended?.type !== 'ok' && ended?.type !== 'checkFailed') this.failed += 1
    return { isDone: ended?.type === 'ok', commitMs: this.nowMs - sentAt }
  }

  private async itemFor(clerk: Clerk, key: string, amount: number): Promise<Item> {
    if (this.options.work === 'adds') {
      const write = { op: 'add', value: Buffer.from(`${amount}`) } as const
      return { key, condition: { type: 'none' }, write }
    }
    const { balance, version } = await this.read(clerk, key)
    const write = { op: 'put', value: Buffer.from(`${balance + amount}`) } as const
    return { key, condition: { type: 'ifVersion', version }, write }
  }
}
