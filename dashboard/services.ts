// The services that pages use. Requests on a user's behalf are made with that user's token.

import { CircuitBreaker } from '../ops/archive/circuit-breaker.ts'
import { ArchiveClient } from '../ops/archive/client.ts'
import { ShardmasterClient } from '../server/client/clerk.ts'
import type { Connections } from '../server/client/connection/connections.ts'
import type { Audit } from './auth/audit.ts'
import type { ClusterReader } from './model/cluster-reader.ts'
import { ConfigCache } from './model/config-cache.ts'
import type { Defragmenter } from './model/defragmenter.ts'
import type { FolderMeter } from './model/folder-sizes.ts'
import type { Guide } from './model/guide.ts'
import type { KeyExports } from './model/key-export.ts'
import type { WrittenSlots } from './model/written-slots.ts'
import type { ActCollector } from './recorder/act-collector.ts'
import type { Recorder } from './recorder/recorder.ts'

export type Services = {
  readonly reader: ClusterReader
  readonly recorder: Recorder
  readonly guide: Guide
  readonly clients: Clients
  readonly connections: Connections
  /** The same pools, for calls that take seconds. */
  readonly bulkConnections: Connections
  readonly folderMeter: FolderMeter
  readonly keyExports: KeyExports
  /** Base URLs of shardkv nodes from the flags, for tokens that may not read the configuration. */
  readonly keyNodes: readonly string[]
  readonly audit: Audit
  readonly actCollector: ActCollector
  readonly defragmenter: Defragmenter
  readonly written: WrittenSlots
  readonly nowMs: () => number
  /** Grafana's base URL; null if not configured. */
  readonly grafana: string | null
}

export type TokenClients = {
  readonly archive: ArchiveClient | null
  readonly shardmasters: ShardmasterClient
  readonly configs: ConfigCache
}

/** The maximum number of tokens with open clients. */
const TOKENS_MAX = 50

/** One set of clients per token; the least recently used set is closed first. */
export class Clients {
  private readonly urls: {
    readonly shardmasters: () => readonly string[]
    readonly archive: () => readonly string[]
  }
  /** The URLs that the open archive clients use. */
  private archives: readonly string[] = []
  /**
   * Each archive's circuit breaker for all tokens, so that a hang delays one page, not every page.
   */
  private breakers = new Map<string, CircuitBreaker>()
  private readonly byToken = new Map<string, TokenClients>()

  constructor(urls: Clients['urls']) {
    this.urls = urls
  }

  get hasArchive(): boolean {
    return this.urls.archive().length > 0
  }

  get archiveUrls(): readonly string[] {
    return this.urls.archive()
  }

  of(token: string): TokenClients {
    this.followArchive()
    const known = this.byToken.get(token)
    const clients = known ?? this.open(token)
    clients.shardmasters.alsoTry(this.urls.shardmasters())
    this.byToken.delete(token)
    this.byToken.set(token, clients)
    const [oldest] = this.byToken.keys()
    if (this.byToken.size > TOKENS_MAX && oldest !== undefined) void this.drop(oldest)
    return clients
  }

  async close(): Promise<void> {
    await Promise.all([...this.byToken.keys()].map(token => this.drop(token)))
  }

  /** Replaces the archive clients if the archive has moved. Changes in flight are not disturbed. */
  private followArchive(): void {
    const urls = this.urls.archive()
    if (urls.join() === this.archives.join()) return
    this.archives = urls
    this.breakers = new Map(urls.map(url => [url, new CircuitBreaker()]))
    for (const [token, clients] of this.byToken) {
      void clients.archive?.close()
      this.byToken.set(token, { ...clients, archive: this.openArchive(token) })
    }
  }

  private openArchive(token: string): ArchiveClient | null {
    const [url, ...others] = this.archives
    return url === undefined
      ? null
      : new ArchiveClient({ url, others, token, breakers: this.breakers })
  }

  private open(token: string): TokenClients {
    const { shardmasters } = this.urls
    const client = new ShardmasterClient({
      shardmasters: shardmasters(),
      token,
      attemptTimeoutMs: 1_000,
      timeoutMs: 5_000,
    })
    return {
      archive: this.openArchive(token),
      shardmasters: client,
      configs: new ConfigCache(num => client.query(num, { timeoutMs: 2_000 })),
    }
  }

  private async drop(token: string): Promise<void> {
    const clients = this.byToken.get(token)
    this.byToken.delete(token)
    await Promise.all([clients?.archive?.close(), clients?.shardmasters.close()])
  }
}
