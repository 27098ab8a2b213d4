// A paced load of overwrites through a deployment's fronts, with watchers that expect every revision.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkServerIdentity } from 'node:tls'
import { credentials } from '@grpc/grpc-js'
import { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { NUMBERED, numberedKey } from '../../support/etcd/real-fronts.ts'
import { eventually, pause } from '../chaos/command.ts'
import type { System } from '../compare/system.ts'

const KEYS = 100
const VALUE_BYTES = 8_000
/** Puts go in bursts, since a log round for each would cost several times the CPU. */
const BURST = 25
const BURST_MS = 500
const WATCHERS_PER_FRONT = 2
const PATIENCE_MS = 30_000
export const BYTES_PER_SECOND = (VALUE_BYTES * BURST * 1_000) / BURST_MS

export class Overwrites {
  puts = 0
  events = 0
  /** The first thing that went wrong. */
  fault: string | null = null
  private readonly clients: readonly GrpcClient[]
  /** The last revision that each watcher has received. */
  private readonly watched: number[] = []
  private revision = 0

  constructor({ nodeUrls, caFile, certDir }: System) {
    const [key, cert] = ['client.key', 'client.crt'].map(name => readFileSync(join(certDir, name)))
    // A server name in TLS cannot be an IP address, so the address is checked separately.
    const options = { 'grpc.ssl_target_name_override': 'front' }
    this.clients = nodeUrls.map(url => {
      const secured = credentials.createSsl(readFileSync(caFile), key, cert, {
        checkServerIdentity: (_, shown) => checkServerIdentity(new URL(url).hostname, shown),
      })
      return new GrpcClient(url, { secured, options })
    })
  }

  get bytes(): number {
    return this.puts * VALUE_BYTES
  }

  /** Ends once `bytes` are written and watched, or at the first fault. */
  async run(bytes: number): Promise<void> {
    try {
      for (const client of this.clients)
        for (let index = 0; index < WATCHERS_PER_FRONT; index++) await this.watch(client, index > 0)
      for (let turn = 0; this.bytes < bytes && this.fault === null; turn++)
        await Promise.all([this.burst(this.clients[turn % this.clients.length]), pause(BURST_MS)])
      const isLevel = (): boolean => this.watched.every(revision => revision === this.revision)
      await eventually(async () => this.fault !== null || isLevel(), PATIENCE_MS)
      if (!isLevel()) this.fault ??= `the watchers are at ${this.watched} of ${this.revision}`
    } catch (error) {
      this.fault ??= `a call failed: ${error.message}`
    }
  }

  close(): void {
    for (const client of this.clients) client.close()
  }

  private async burst(client: GrpcClient): Promise<void> {
    const options = { deadline: Date.now() + PATIENCE_MS }
    const put = async (): Promise<void> => {
      const request = {
        key: numberedKey(this.puts % KEYS),
        value: Buffer.alloc(VALUE_BYTES, this.puts++),
      }
      const { header } = await client.call('Put', request, options)
      this.revision = Math.max(this.revision, header.revision)
    }
    await Promise.all(Array.from({ length: BURST }, put))
  }

  private async watch(client: GrpcClient, wantsPrevious: boolean): Promise<void> {
    const stream = client.stream('Watch')
    const created = await stream.ask({ create_request: { ...NUMBERED, prev_kv: wantsPrevious } })
    if (stream.error !== null) throw stream.error
    const index = this.watched.push(created.header.revision) - 1
    // The stream's own listener would keep every response.
    stream.call.removeAllListeners('data').on('data', ({ events, canceled }) => {
      if (canceled) this.fault ??= 'a watch was cancelled'
      for (const { kv } of events) {
        const expected = ++this.watched[index]
        if (kv.mod_revision !== expected)
          this.fault ??= `a watcher got revision ${kv.mod_revision} instead of ${expected}`
      }
      this.events += events.length
    })
    stream.call.on('error', error => {
      this.fault ??= `a watch failed: ${error.message}`
    })
  }
}
