// Fronts as processes beside a TestCluster, and bulk writes through them.

import { join } from 'node:path'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { Child } from '../cluster/child.ts'
import type { TestCluster } from '../cluster/cluster.ts'
import { PEER_TOKEN } from '../cluster/topology.ts'
import { until } from '../until.ts'
import { GrpcClient } from './grpc-client.ts'

export class RealFront extends Child {
  private port = 0
  private readonly cluster: TestCluster
  private readonly clients: GrpcClient[] = []

  constructor(cluster: TestCluster) {
    super('front')
    this.cluster = cluster
  }

  /** Starts it, after a kill on the same port. It also serves the keyspaces `ids`. */
  async start(...ids: readonly number[]): Promise<this> {
    this.port ||= (await freePorts(1))[0]
    this.output = ''
    const flags = [String(this.port), this.cluster.shardmasterUrls.join(), PEER_TOKEN]
    const program = join(import.meta.dirname, 'front-program.ts')
    this.run([process.execPath, '--import', 'tsx', program, ...flags, ...ids.map(String)])
    await until('the front is ready', () => this.output.includes('ready') || !this.isRunning)
    return this
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`
  }

  /** A client of the keyspace with this id, on a connection of its own. */
  connect(id: number): GrpcClient {
    const options = {
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 200,
    }
    const client = new GrpcClient(this.url, { options })
    client.metadata.set('token', String(id))
    this.clients.push(client)
    return client
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close()
    await this.kill()
  }
}

export async function createKeyspace(
  cluster: TestCluster,
  id: number,
  quota = null,
): Promise<void> {
  const link = linkOf(cluster.clerk())
  const client = new KeyspaceClient({ id, caller: null, link, environment: REAL_ENVIRONMENT })
  await client.call({ type: 'configure', creates: true, quota, retentionMs: null })
}

export const numberedKey = (index: number): string => `key/${String(index).padStart(7, '0')}`
export const NUMBERED = { key: 'key/', range_end: 'key0' }

/** Puts the keys with the numbers from `first` up to `end`, which are multiples of 100. */
export async function fill(
  etcd: GrpcClient,
  first: number,
  end: number,
  bytes: number,
): Promise<void> {
  const value = Buffer.alloc(bytes, 'v')
  let next = first
  const write = async (): Promise<void> => {
    while (next < end) {
      const success = Array.from({ length: 100 }, () => ({
        request_put: { key: numberedKey(next++), value },
      }))
      await etcd.call('Txn', { success })
    }
  }
  await Promise.all([write(), write()])
}
