// The drill's application: Clerks with the default timeout, which know only the Service's address.
// It repeats no call, and remembers every write.

import { deepEqual, equal, ok } from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { Clerk } from '../../../../server/client/clerk.ts'
import { eventually } from '../rig/programs.ts'
import type { EtcdClient } from './etcd-client.ts'
import { SERVICE_URL } from './release.ts'

export type Access = { readonly token: string; readonly ca: string }

/** With `endpoints` all calls cross the Service; with `shardmasters` they go to the pods. */
const MODES = ['endpoints', 'shardmasters'] as const
const PAUSE_MS = 100
const BULK_VALUE_BYTES = 100_000
const GREETING = 'hello'

export class Application {
  private readonly access: Access
  /** key → hash of the acknowledged value */
  private readonly written = new Map<string, string>()
  private readonly counters = { endpoints: 0, shardmasters: 0 }
  private readonly failures: string[] = []
  private writers: readonly Promise<void>[] = []
  private etcd: EtcdClient | null = null
  private isWriting = false
  private calls = 0
  private slowestMs = 0

  constructor(access: Access) {
    this.access = access
  }

  start(): void {
    this.isWriting = true
    this.writers = MODES.map(mode => this.keepWriting(mode))
  }

  async stop(): Promise<void> {
    this.isWriting = false
    await Promise.all(this.writers)
  }

  async load(megabytes: number): Promise<void> {
    const clerk = this.clerk('endpoints')
    for (let bytes = 0; bytes < megabytes * 1e6; bytes += BULK_VALUE_BYTES)
      await this.call('bulk', () => this.put(clerk, BULK_VALUE_BYTES))
    await clerk.close()
  }

  async useKeyspace(etcd: EtcdClient): Promise<void> {
    equal(await etcd.get(), null)
    await etcd.put(GREETING)
    this.etcd = etcd
  }

  /** Throws if a call has failed or a write is missing. Describes the calls since the last check. */
  async check(): Promise<string> {
    // After a restore, the fronts start again only once they have the token.
    const { etcd } = this
    if (etcd !== null) equal(await eventually(() => etcd.get()), GREETING)
    const missing = new Map(this.written)
    const clerk = this.clerk('endpoints')
    for await (const { key, value } of clerk.list({ prefix: 'keys/', values: true }))
      if (missing.get(key) === hashOf(value)) missing.delete(key)
    await clerk.close()
    deepEqual([...missing.keys()], [], `${missing.size} acknowledged writes are lost`)
    deepEqual(this.failures, [])
    ok(this.calls > 0, 'the application made no call')
    const text = `${this.calls} calls, the slowest ${Math.round(this.slowestMs)} ms; ${this.written.size} keys intact`
    this.calls = this.slowestMs = 0
    return text
  }

  private async keepWriting(mode: (typeof MODES)[number]): Promise<void> {
    const clerk = this.clerk(mode)
    while (this.isWriting) {
      await this.call(mode, () => this.put(clerk, 100))
      await this.call(mode, async () => {
        const expected = this.counters[mode] + 1
        this.counters[mode] = (await clerk.add(`counters/${mode}`)).value
        equal(this.counters[mode], expected, 'an add was lost or repeated')
      })
      await sleep(PAUSE_MS)
    }
    await clerk.close()
  }

  private async put(clerk: Clerk, bytes: number): Promise<void> {
    const key = `keys/${randomBytes(8).toString('hex')}`
    const value = randomBytes(bytes)
    await clerk.put(key, value)
    this.written.set(key, hashOf(value))
  }

  private async call(caller: string, work: () => Promise<void>): Promise<void> {
    const began = performance.now()
    await work().catch(error =>
      this.failures.push(`${new Date().toISOString()} ${caller}: ${error}`),
    )
    this.calls += 1
    this.slowestMs = Math.max(this.slowestMs, performance.now() - began)
  }

  private clerk(mode: (typeof MODES)[number]): Clerk {
    return new Clerk({ [mode]: [SERVICE_URL], ...this.access })
  }
}

function hashOf(value: Buffer): string {
  return createHash('sha256').update(value).digest('base64')
}
