// Clients that give up at the worst moments: new Clerks without a connection, aborts a few turns of the event
// loop after the call, deadlines of milliseconds. Each write has its own keys, so the final state shows whether
// its outcome was true.

import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  type CallOptions,
  Clerk,
  type Outcome,
  ShardglassError,
} from '../../../server/client/clerk.ts'
import type { Random } from '../history/random.ts'
import { ChaosViolation } from './arena.ts'
import type { ChaosCluster } from './cluster.ts'
import { pause } from './command.ts'

/** It adds 1 to each of its keys. */
type Write = { readonly keys: readonly string[]; readonly outcome: Outcome | 'applied' }

const PREFIX = 'impatient/'
const TIMEOUT_MS = 1_000
const REST_MS_MAX = 200
const ALLOWED = { applied: ['1'], not_applied: ['absent'], unknown: ['1', 'absent'] }

export class ImpatientClients {
  private readonly cluster: ChaosCluster
  private readonly random: Random
  private readonly writes: Write[] = []
  private keys = 0

  constructor(cluster: ChaosCluster, random: Random) {
    this.cluster = cluster
    this.random = random
  }

  /** How many writes were called `not_applied`. */
  get notApplied(): number {
    return this.writes.filter(({ outcome }) => outcome === 'not_applied').length
  }

  async run(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      const clerk = this.newClerk()
      try {
        if (this.random.next() < 0.7) await outcomeOf(clerk.config())
        await this.round(clerk)
        await this.round(clerk)
        await pause(this.random.between(0, REST_MS_MAX))
      } finally {
        await clerk.close()
      }
    }
  }

  /** Throws if the healed cluster contradicts an outcome. */
  async check(clerk: Clerk): Promise<void> {
    const stored = new Map<string, string>()
    for await (const { key, value } of clerk.list({ prefix: PREFIX, values: true })) {
      stored.set(key, String(value))
    }
    for (const { keys, outcome } of this.writes) {
      const values = keys.map(key => stored.get(key) ?? 'absent')
      if (ALLOWED[outcome].some(allowed => values.every(value => value === allowed))) continue
      throw new ChaosViolation(`the write of ${keys} was called ${outcome}, but reads ${values}`)
    }
  }

  private newClerk(): Clerk {
    const { members, token } = this.cluster
    const shardmasters = members.filter(({ gid }) => gid === 0).map(({ url }) => url)
    const endpoints = [this.random.pick(members.filter(({ gid }) => gid > 0)).url]
    const route = this.random.pick([{ shardmasters }, { endpoints }])
    return new Clerk({ ...route, token, timeoutMs: TIMEOUT_MS })
  }

  /** The read shares a request with the writes, and keeps it alive when they give up. */
  private async round(clerk: Clerk): Promise<void> {
    const abort = new AbortController()
    const calls = Promise.all([
      this.write(clerk, { signal: abort.signal }),
      this.write(clerk, { timeoutMs: this.random.between(4, 40) }),
      outcomeOf(clerk.get(PREFIX)),
    ])
    for (let turns = this.random.between(0, 3); turns > 0; turns--) await nextTurn()
    abort.abort()
    await calls
  }

  private async write(clerk: Clerk, options: CallOptions): Promise<void> {
    const key = `${PREFIX}${this.keys++}`
    const keys = this.random.next() < 0.25 ? [key, `${key}b`] : [key]
    const ops = keys.map(one => ({ op: 'add', key: one }) as const)
    const call = keys.length > 1 ? clerk.atomic([], ops, options) : clerk.add(key, 1, options)
    this.writes.push({ keys, outcome: await outcomeOf(call) })
  }
}

async function outcomeOf(call: Promise<unknown>): Promise<Write['outcome']> {
  try {
    await call
    return 'applied'
  } catch (error) {
    if (error instanceof ShardglassError) return error.outcome
    throw error
  }
}
