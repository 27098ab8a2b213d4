// Clients of a run that read a few keys, whatever group has them, and change some of them if none has changed
// meanwhile. What all of them have seen and done must fit one order.

import { type Clerk, ShardglassError } from '../../../server/client/clerk.ts'
import { Random } from '../history/random.ts'
import type { TransactionRecord } from '../history/transactions.ts'
import type { ChaosCluster } from './cluster.ts'
import { pause } from './command.ts'
import { Watcher } from './watcher.ts'

const EDITORS = 2
const PREFIX = 'edited-'
const KEYS = Array.from({ length: 6 }, (_, index) => PREFIX + index)
const AT_ONCE_MAX = 3
const REST_MS = 40
const TIMEOUT_MS = 12_000

type Read = TransactionRecord['reads'][number]

export class Editors {
  readonly history: TransactionRecord[] = []
  /** Changes that a watcher had to hear of; known after `stop`. */
  watched = 0
  private readonly watcher: Watcher
  private readonly working: Promise<unknown>
  private isStopped = false

  constructor(cluster: ChaosCluster, seed: number) {
    this.watcher = new Watcher(cluster.clerk(TIMEOUT_MS), PREFIX)
    const all = Array.from({ length: EDITORS }, (_, index) => {
      const name = `editor${index}`
      return this.edit(name, cluster.clerk(TIMEOUT_MS), new Random(seed, name))
    })
    this.working = Promise.all(all)
    this.working.catch(() => undefined) // told by `stop`
  }

  /** Throws what one of them failed with. */
  async stop(): Promise<void> {
    this.isStopped = true
    await this.working
    this.watched = await this.watcher.judge(this.history)
  }

  private async edit(client: string, clerk: Clerk, random: Random): Promise<void> {
    for (let turn = 0; !this.isStopped; turn++) {
      const keys = random.shuffled(KEYS).slice(0, random.between(1, AT_ONCE_MAX))
      const reads: Read[] = []
      for (const key of keys) reads.push(...(await this.read(client, clerk, key)))
      if (reads.length === keys.length) {
        const written = keys.filter(() => random.chance(0.6))
        const operations = written.map(key => {
          return { op: 'put', key, value: `${client}.${turn}` } as const
        })
        const writes = operations.map(({ key, value }) => ({ key, version: null, value }))
        await this.note(client, { reads, writes }, async () => {
          return (await clerk.atomic(reads, operations)).isDone
        })
      }
      await pause(random.between(0, REST_MS))
    }
  }

  /** Nothing where there was no answer. */
  private async read(client: string, clerk: Clerk, key: string): Promise<readonly Read[]> {
    const reads: Read[] = []
    await this.note(client, { reads, writes: [] }, async () => {
      const entry = await clerk.get(key)
      reads.push({ key, version: entry?.version ?? 0, value: entry?.value.toString() ?? null })
      return true
    })
    return reads
  }

  /** `work` tells whether it has happened. */
  private async note(
    client: string,
    what: Pick<TransactionRecord, 'reads' | 'writes'>,
    work: () => Promise<boolean>,
  ): Promise<void> {
    const calledAt = performance.now()
    const outcome = await work().then(isDone => (isDone ? 'done' : 'refused'), outcomeOf)
    const returnedAt = outcome === 'unknown' ? Number.POSITIVE_INFINITY : performance.now()
    this.history.push({ client, calledAt, returnedAt, outcome, ...what })
  }
}

function outcomeOf(error: unknown): 'refused' | 'unknown' {
  if (!(error instanceof ShardglassError)) throw error
  return error.outcome === 'unknown' ? 'unknown' : 'refused'
}
