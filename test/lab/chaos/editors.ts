// Clients of a run that read a few keys, whatever group has them, and change some of them if none has changed
// meanwhile. They also create keys, list and count. What all of them have seen and done must fit one order.

import { type Clerk, ShardglassError } from '../../../server/client/clerk.ts'
import { Random } from '../history/random.ts'
import type { ScanRecord } from '../history/scans.ts'
import type { TransactionRecord } from '../history/transactions.ts'
import type { ChaosCluster } from './cluster.ts'
import { pause } from './command.ts'
import { Watcher } from './watcher.ts'

const EDITORS = 2
const PREFIX = 'edited-'
export const KEYS = Array.from({ length: 6 }, (_, index) => PREFIX + index)
const AT_ONCE_MAX = 3
const REST_MS = 40
const TIMEOUT_MS = 12_000

type Read = TransactionRecord['reads'][number]

export class Editors {
  readonly history: TransactionRecord[] = []
  readonly scans: ScanRecord[] = []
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
    const edits = this.history.filter(({ writes }) => writes.every(({ key }) => KEYS.includes(key)))
    this.watched = await this.watcher.judge(edits)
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
      if (random.chance(0.3)) await this.scan(client, KEYS, () => listed(clerk, PREFIX))
      if (random.chance(0.3)) await this.create(client, clerk, turn)
      await pause(random.between(0, REST_MS))
    }
  }

  /** New keys, which are listed or counted as soon as the transaction returns. */
  private async create(client: string, clerk: Clerk, turn: number): Promise<void> {
    const prefix = `created-${client}.${turn}-`
    const keys = Array.from({ length: AT_ONCE_MAX }, (_, index) => prefix + index)
    const operations = keys.map(key => ({ op: 'put', key, value: client }) as const)
    const writes = keys.map(key => ({ key, version: null, value: client }))
    await this.note(client, { reads: [], writes }, async () => {
      return (await clerk.atomic([], operations)).isDone
    })
    await this.scan(client, keys, () =>
      turn % 2 === 0 ? clerk.count({ prefix }) : listed(clerk, prefix),
    )
  }

  private async scan(
    client: string,
    keys: readonly string[],
    read: () => Promise<ScanRecord['found']>,
  ): Promise<void> {
    const calledAt = performance.now()
    try {
      const found = await read()
      this.scans.push({ client, calledAt, returnedAt: performance.now(), keys, found })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error // no response: nothing to check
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

async function listed(clerk: Clerk, prefix: string): Promise<readonly Read[]> {
  const entries: Read[] = []
  for await (const { key, version, value } of clerk.list({ prefix, values: true })) {
    entries.push({ key, version, value: String(value) })
  }
  return entries
}

function outcomeOf(error: unknown): 'refused' | 'unknown' {
  if (!(error instanceof ShardglassError)) throw error
  return error.outcome === 'unknown' ? 'unknown' : 'refused'
}
