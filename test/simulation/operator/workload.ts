// The clients beside the operator: puts, deletes, TTLs, reads, and transactions that contend for one key per shard.

import type { Item } from '../../../server/shardkv/kv/operation.ts'
import type { ListedReply } from '../../../server/shardkv/wire/reply.ts'
import { Random } from '../../support/random.ts'
import type { Clerk, Ended } from '../clerk.ts'
import { Violation } from '../world.ts'
import type { Entry, Ledger } from './ledger.ts'
import type { Site } from './site.ts'

const NONE = { type: 'none' } as const
/** A multiple of every shard count in use, so that this byte + n belongs to shard n. */
const FIRST_BYTE = 100

type Stage = Pick<Site, 'world' | 'time' | 'newClerk'>
/** `pauseMax`: µs between two operations of a client. */
type Load = Readonly<Record<'seed' | 'shardCount' | 'clients' | 'pauseMax', number>>
type Done = (ended: Ended | null) => void

export class Workload {
  private readonly site: Stage
  private readonly load: Load
  private readonly ledger: Ledger
  private readonly random: Random
  private readonly shards: readonly number[]
  private clerks = 0
  private isStopped = false

  constructor(site: Stage, ledger: Ledger, load: Load) {
    this.load = load
    this.site = site
    this.ledger = ledger
    this.random = new Random(load.seed, 'workload')
    this.shards = [...Array(load.shardCount).keys()]
  }

  start(): void {
    for (let client = 0; client < this.load.clients; client++) this.next(this.newClerk(1_000_000))
  }

  stop(): void {
    this.isStopped = true
  }

  /** Impatient clients put three keys into each shard. */
  burst(): void {
    const { shards } = this
    for (const shard of [...shards, ...shards, ...shards])
      this.put(this.newClerk(400_000), shard, () => {})
  }

  /** A fresh client writes to all shards at once, and others read every key that was ever written. */
  async audit(): Promise<void> {
    const { time } = this.site
    await time.promise<void>(resolve => {
      const attempt = (left: number) => {
        this.transact(this.newClerk(), this.shards, ended => {
          if (ended?.type === 'ok') return resolve()
          if (ended?.type === 'givenUp' && left > 0) return attempt(left - 1)
          throw new Violation(
            `not healthy: a transaction over all shards ends with ${ended?.type ?? 'no response'}`,
          )
        })
      }
      attempt(2)
    })
    await Promise.all(this.shards.map(shard => this.auditShard(shard)))
  }

  /** Fresh clients read and delete a key in each shard. Returns in how many shards both were executed. */
  async deleteKeys(): Promise<number> {
    const { time } = this.site
    const results = this.shards.map(async shard => {
      const clerk = this.newClerk(3_000_000)
      const entry =
        this.ledger.entries.find(
          one => one.shard === shard && isKnown(one) && one.deletion === null,
        ) ?? this.newEntries([shard])[0]!
      const read = await time.promise<Ended | null>(done => this.read(clerk, entry, done))
      return read && time.promise<Ended | null>(done => this.delete(clerk, entry, done))
    })
    return (await Promise.all(results)).filter(ended => ended !== null).length
  }

  private async auditShard(shard: number): Promise<void> {
    const { time, world } = this.site
    const calledAt = world.now
    const page = await time.promise<ListedReply | null>(resolve => {
      this.newClerk().list(keyIn(shard, ''), false, resolve)
    })
    if (!page?.isWhole) throw new Violation(`not healthy: shard ${shard} cannot be listed`)
    const versions = new Map(page.entries.map(({ key, version }) => [key, version]))
    for (const entry of this.ledger.entries) {
      if (entry.shard === shard)
        this.ledger.onRead(entry, calledAt, versions.get(entry.key) ?? null)
    }
  }

  private next(clerk: Clerk): void {
    if (this.isStopped) return
    const { random, ledger } = this
    const done = () =>
      this.site.world.after(random.skewed(0, this.load.pauseMax), () => this.next(clerk))
    const known = ledger.entries.filter(isKnown)
    const recent = known.at(-random.skewed(1, known.length))
    const drawn = random.next()
    if (recent !== undefined && drawn < 0.35) return this.read(clerk, recent, done)
    if (recent?.deletion === null && drawn < 0.45) return this.delete(clerk, recent, done)
    if (drawn < 0.78) return this.put(clerk, random.pick(this.shards), done)
    this.transact(
      clerk,
      random.shuffled(this.shards).slice(0, random.between(2, this.shards.length)),
      done,
    )
  }

  private read(clerk: Clerk, entry: Entry, done: Done): void {
    const calledAt = this.site.world.now
    clerk.get(entry.key, ended => {
      if (ended !== null)
        this.ledger.onRead(entry, calledAt, ended.type === 'ok' ? ended.version : null)
      done(ended)
    })
  }

  private put(clerk: Clerk, shard: number, done: Done): void {
    const entry = this.newEntries([shard])[0]!
    clerk.write(putOf(entry), ended => {
      if (ended?.type === 'ok') {
        this.ledger.confirm(entry.put)
        this.ledger.onVersion(entry, entry.put, ended.version)
      }
      done(ended)
    })
  }

  private delete(clerk: Clerk, entry: Entry, done: Done): void {
    const deletion = this.ledger.newEffect()
    entry.deletion = deletion
    clerk.write({ key: entry.key, condition: NONE, write: { op: 'delete' } }, ended => {
      if (ended?.type === 'ok') {
        this.ledger.confirm(deletion)
        this.ledger.onVersion(entry, deletion, ended.version)
      }
      done(ended)
    })
  }

  private transact(clerk: Clerk, shards: readonly number[], done: Done): void {
    const entries = this.newEntries(shards)
    const locks = shards.map(
      (shard): Item => ({ key: keyIn(shard, 'hot'), condition: NONE, write: null }),
    )
    clerk.change([...entries.map(putOf), ...locks], ended => {
      if (ended?.type === 'ok') for (const { put } of entries) this.ledger.confirm(put)
      done(ended)
    })
  }

  private newEntries(shards: readonly number[]): readonly Entry[] {
    const { ledger, random } = this
    const name = String(ledger.entries.length)
    const ttl = () =>
      !this.isStopped && random.chance(0.15) ? random.skewed(200, 4_000) : undefined
    return ledger.begin(shards.map(shard => ({ shard, key: keyIn(shard, name), ttlMs: ttl() })))
  }

  private newClerk(giveUpAfter = 15_000_000): Clerk {
    return this.site.newClerk(`c${this.clerks++}`, giveUpAfter)
  }
}

function isKnown({ put }: Entry): boolean {
  return Number.isFinite(put.knownAt)
}

function keyIn(shard: number, name: string): string {
  return String.fromCharCode(FIRST_BYTE + shard) + name
}

function putOf({ key, ttlMs }: Entry) {
  const write = { op: 'put', value: Buffer.from(key), ...(ttlMs && { ttlMs }) } as const
  return { key, condition: NONE, write }
}
