// Everything that must go on while a link is cut, each as a loop of its own. A round fails on any
// error or wrong result. The workload records the longest round of each loop.

import { setTimeout as sleep } from 'node:timers/promises'
import * as assert from 'uvu/assert'
import { Capture } from '../../../ops/procedures/backup/capture/capture.ts'
import { httpPort } from '../../../ops/procedures/backup/capture/http-port.ts'
import { ClusterClock } from '../../../ops/procedures/backup/cluster-clock.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { TOKEN, until } from '../../support/cluster/cluster.ts'

export const SHARDS = 3
/** Shard 0 stays in group 1 and shard 1 in group 2. This one moves back and forth. */
const MOVING = 2
const PAUSE_MS = 600
const ACCESS = { token: TOKEN, timeoutMs: 60_000 }

function keyIn(shard: number, prefix: string): string {
  for (let suffix = 0; ; suffix++)
    if (shardOf(`${prefix}${suffix}`, 'hash', SHARDS) === shard) return `${prefix}${suffix}`
}

export class Workload {
  /** Name of a loop → its longest round in ms, since the map was last cleared. */
  readonly longestMs = new Map<string, number>()
  /** Name of a loop → when its last completed round began. */
  private readonly completed = new Map<string, number>()
  private readonly loops: Promise<void>[] = []
  private readonly clients: { close(): Promise<void> }[] = []
  private readonly ending = new AbortController()
  private readonly shardmasters: readonly string[]
  private failure: Error | null = null

  constructor(shardmasters: readonly string[]) {
    this.shardmasters = shardmasters
  }

  /** `entries` are the endpoints of further clients, which enter at the ends of the link. */
  async start(entries: readonly (readonly string[])[]): Promise<void> {
    const admin = this.keep(new ShardmasterClient({ ...ACCESS, shardmasters: this.shardmasters }))
    await until(
      'both groups join',
      async () => Object.keys((await admin.query()).groups).length > 1,
    )
    for (const shard of [0, 1])
      if ((await admin.query()).shards[shard] !== shard + 1) await admin.move(shard, shard + 1)
    const config = await admin.query()
    this.puts('put', this.clerk())
    this.watches('watch', this.clerk())
    for (const [index, endpoints] of entries.entries()) {
      this.puts(`put at end ${index + 1}`, this.keep(new Clerk({ ...ACCESS, endpoints })))
      this.watches(`watch at end ${index + 1}`, this.keep(new Clerk({ ...ACCESS, endpoints })))
    }
    this.transactions()
    for (const shard of [0, 1]) this.locks(shard)
    this.moves(admin, config.shards[MOVING])
    this.backups(admin, config)
    await this.round()
  }

  /** Waits until every loop has completed a round that began after this call. */
  async round(): Promise<void> {
    const since = performance.now()
    const late = () => [...this.completed].filter(([, at]) => at < since).map(([name]) => name)
    await until('a round', () => this.failure !== null || late().length === 0).catch(() => {
      throw new Error(`no progress: ${late().join(', ')}`)
    })
    if (this.failure !== null) throw this.failure
  }

  async stop(): Promise<void> {
    this.ending.abort()
    await Promise.all(this.clients.map(client => client.close()))
    await Promise.all(this.loops)
  }

  private puts(name: string, clerk: Clerk): void {
    const keys = [0, 1].map(shard => keyIn(shard, `${name}/`))
    this.loop(name, round => Promise.all(keys.map(key => clerk.put(key, String(round)))))
  }

  private transactions(): void {
    const clerk = this.clerk()
    const keys = [0, 1].map(shard => keyIn(shard, 'account/'))
    let expected: number | null = null
    this.loop('transaction', async () => {
      const seen = await clerk.transact(async transaction => {
        const entries = await Promise.all(keys.map(key => transaction.get(key)))
        const counts = entries.map(entry => Number(entry ?? 0))
        for (const [index, key] of keys.entries()) transaction.put(key, String(counts[index] + 1))
        return counts
      })
      expected ??= seen[0]
      assert.equal(seen, [expected, expected])
      expected += 1
    })
  }

  /** Two clients contend, so that one waits. The names are new: a stopped workload may hold its own. */
  private locks(shard: number): void {
    const name = keyIn(shard, `lock/${performance.now()}/`)
    const clerks = [this.clerk(), this.clerk()]
    const { signal } = this.ending
    const hold = async (clerk: Clerk) =>
      (await clerk.lock(name, { ttlMs: 60_000, signal })).release()
    this.loop(`lock in group ${shard + 1}`, () => Promise.all(clerks.map(hold)))
  }

  private watches(name: string, clerk: Clerk): void {
    const keys = [0, 1].map(shard => keyIn(shard, `${name}/`))
    const events = clerk.watch({ prefix: `${name}/`, signal: this.ending.signal })
    this.loop(name, async () => {
      const value = String(performance.now())
      const read = async (): Promise<void> => {
        for (const unseen = new Set(keys); unseen.size > 0;) {
          const { value: event } = await events.next()
          if (event.type === 'put' && String(event.value) === value) unseen.delete(event.key)
        }
      }
      await Promise.all([read(), ...keys.map(key => clerk.put(key, value))])
    })
  }

  /** A move is complete once a replica of the destination reports that it serves the shard. */
  private moves(admin: ShardmasterClient, firstOwner: number): void {
    const clerk = this.clerk()
    const key = keyIn(MOVING, 'moving/')
    this.loop('put in the moving shard', round => clerk.put(key, String(round)))
    const connections = this.keep(new Connections({ perNode: 64 }))
    const serves = async (url: string, num: number): Promise<boolean> => {
      const { body } = await callNode(url, { ...ACCESS, path: '/v1/status', connections })
      const { config, shards } = JSON.parse(String(body)).machine
      return config >= num && shards.some(one => one.shard === MOVING && one.phase === 'serving')
    }
    this.loop('move', async round => {
      const gid = 1 + ((firstOwner + round) % 2)
      const { num, groups } = await admin.move(MOVING, gid)
      do await sleep(150)
      while (!(await Promise.any(groups[gid].slice(1).map(url => serves(url, num)))))
    })
  }

  /** With the timeouts that `shardctl backup` has by default, but patient on a slow machine. */
  private backups(shardmasters: ShardmasterClient, config): void {
    const connections = this.keep(new Connections({ perNode: 4 }))
    const { signal } = this.ending
    const capture = new Capture({
      port: httpPort({
        connections,
        shardmasters,
        token: TOKEN,
        clock: new ClusterClock(),
        signal,
      }),
      config,
      write: async () => undefined,
      silenceMs: 2_000,
      stallMsMax: ACCESS.timeoutMs,
      scanBytesPerSecond: Number.POSITIVE_INFINITY,
    })
    this.loop('backup', () => capture.cut())
  }

  private loop(name: string, work: (round: number) => Promise<unknown>): void {
    const run = async (): Promise<void> => {
      for (let round = 0; !this.ending.signal.aborted; round++) {
        const startedAt = performance.now()
        await work(round)
        const tookMs = Math.round(performance.now() - startedAt)
        this.longestMs.set(name, Math.max(tookMs, this.longestMs.get(name) ?? 0))
        this.completed.set(name, startedAt)
        await sleep(PAUSE_MS)
      }
    }
    this.completed.set(name, 0)
    this.loops.push(
      run().catch(cause => {
        this.failure ??= new Error(`${name}: ${cause.message}`, { cause })
      }),
    )
  }

  /** Each loop has its own clients, so that none profits from what another has found out. */
  private clerk(): Clerk {
    return this.keep(new Clerk({ ...ACCESS, shardmasters: this.shardmasters }))
  }

  private keep<Client extends { close(): Promise<void> }>(client: Client): Client {
    this.clients.push(client)
    return client
  }
}
