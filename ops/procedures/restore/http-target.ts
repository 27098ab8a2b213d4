// A real cluster as the target of a restore: batches go straight to each group's leader.

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { ByteWriter } from '../../../server/base/bytes.ts'
import type { TokenEntry, TokenList } from '../../../server/base/tokens.ts'
import {
  type ConfigView,
  placesOf,
  ShardglassError,
  type ShardmasterClient,
} from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { notUnderstood } from '../../../server/client/problem.ts'
import { decodeConfig } from '../../../server/client/shardmaster/config-decode.ts'
import {
  type RestoreBatch,
  type RestoreStatus,
  restoreStatus,
  writeBatch,
} from '../../../server/shardkv/restore/batch.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'
import { ClusterClock } from '../backup/cluster-clock.ts'
import { AdminCalls, type Credentials, jsonPost, type Post } from './admin-calls.ts'
import type { Target } from './target.ts'

export class HttpTarget implements Target {
  readonly clock = new ClusterClock()
  private readonly timeoutMs: number
  private readonly shardmasters: ShardmasterClient
  private readonly calls: AdminCalls
  private config: ConfigView | null = null

  constructor(access: Credentials & { readonly shardmasters: ShardmasterClient }) {
    this.shardmasters = access.shardmasters
    this.timeoutMs = access.timeoutMs
    this.calls = new AdminCalls(access)
  }

  now(): number {
    return this.clock.now()
  }

  /** Estimates the cluster's clock. Call it before using `now`. */
  async measureClock(): Promise<void> {
    const { 0: masters = [], ...groups } = await this.shardmasters.members()
    const connections = new Connections({ perNode: 1 })
    const urls = [...masters, ...Object.values(groups).flat()]
    await this.clock.measure(connections, urls, this.timeoutMs).finally(() => connections.close())
  }

  async importTokens(entries: readonly TokenEntry[], limits?: TokenList['limits']): Promise<void> {
    const { 0: urls = [] } = await this.shardmasters.members()
    await this.calls.post(urls, () => jsonPost('/v1/tokens/import', { entries, limits }))
  }

  async query(): Promise<ConfigView> {
    this.config = await this.shardmasters.query()
    return this.config
  }

  readonly change: Target['change'] = async ({ op, ...fields }, { ifConfig, reason }) => {
    const headers = { 'if-match': `"config-${ifConfig}"`, 'idempotency-key': randomUUID() }
    const request = jsonPost(`/v1/config/${op}`, { ...fields, reason }, headers)
    const { 0: urls = [] } = await this.shardmasters.members()
    const config = decodeConfig(await this.calls.post(urls, () => request))
    if (config === null) throw notUnderstood('a shardmaster', 200, true)
    return config
  }

  async send(gid: number, batch: () => RestoreBatch): Promise<RestoreStatus> {
    const urls = placesOf(this.config ?? (await this.query()), gid) ?? []
    try {
      return fromJson(restoreStatus, await this.calls.post(urls, () => postOf(gid, batch())))
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      const { code, outcome, status } = error
      throw new ShardglassError({ code, outcome, status, detail: `group ${gid}: ${error.detail}` })
    }
  }

  sleep(ms: number): Promise<void> {
    return sleep(ms)
  }

  close(): Promise<void> {
    return this.calls.close()
  }
}

function postOf(gid: number, batch: RestoreBatch): Post {
  const body = writeBatch(new ByteWriter().uint(gid), batch).done()
  const headers = { 'content-type': 'application/octet-stream' }
  return { path: '/v1/restore', headers, body, isWrite: batch.upTo > batch.after }
}
