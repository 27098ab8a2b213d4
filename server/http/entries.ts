// The shardkv replicas of a process, as entries of its routes. A replica's own port selects its
// entry. The API port and the feed of the watches outlive any replica, and choose here.

import { assert } from '../base/assert.ts'
import type { ByteString } from '../base/bytes.ts'
import { poll } from '../process/poll.ts'
import { endStreams } from './app.ts'
import { problem } from './gate/problem.ts'
import type { Entry } from './route-table.ts'
import type { ClusterLayout, KvRoutesOptions, ShardkvGateway } from './routes/kv-replies.ts'
import type { FeedOptions } from './watch/sources.ts'

export type KvEntry = Entry &
  KvRoutesOptions & {
    readonly gid: number
    /** The id of the replica's run. */
    readonly startId: string
    /** Called for each request, so it must be cheap. */
    readonly isReady: () => boolean
  }

export const STOPPED = problem('not-ready', 'the replica has stopped: repeat the request')
/** How long an orderly stop waits for the requests in flight. */
const DRAIN = { timeoutMs: 250, intervalMs: 10 }
const UNSENT = { reply: null, isDefinite: true, attempts: [], tries: 0 }

export class Entries<Served extends KvEntry = KvEntry> implements FeedOptions {
  /** By gid. */
  readonly running = new Map<number, Served>()
  /** Those of `running` that are not stopping. */
  private readonly offered = new Set<Served>()
  /** The layout once the last replica has gone. A lower epoch would reset the watches as they end. */
  private empty: ClusterLayout = { shards: 0, gids: [] }

  /** The feed's calls. They need no hop if their group has a replica here, and that leads. */
  readonly gateway: Pick<ShardkvGateway, 'call'> = {
    call: async (request, routing) => {
      const ready = [...this.offered].filter(entry => entry.isReady())
      const own = ready.find(({ gid }) => 'gid' in request && gid === request.gid)
      const entry = own ?? newestOf(ready) ?? newestOf(this.running.values())
      return entry?.gateway.call(request, routing) ?? UNSENT
    },
  }

  readonly cluster = (): ClusterLayout => newestOf(this.running.values())?.cluster() ?? this.empty

  add(entry: Served): void {
    assert(!this.running.has(entry.gid), 'a process runs one replica of a group', entry.gid)
    this.running.set(entry.gid, entry)
    this.offered.add(entry)
  }

  /** Offers the replica no more. Resolves once it has finished its requests, apart from waits. */
  async withdraw(entry: Served): Promise<void> {
    const { open, traffic } = entry.shared
    this.offered.delete(entry)
    const begun = [...open]
    await poll(() => begun.filter(one => open.has(one)).length <= traffic.waiting, Boolean, DRAIN)
  }

  /** Ends the requests of a replica whose run is over, since their connections may stay. */
  remove(entry: Served): void {
    assert(this.running.get(entry.gid) === entry, 'an entry is removed once', entry.gid)
    this.empty = { ...this.empty, epoch: this.cluster().epoch ?? 0 }
    this.running.delete(entry.gid)
    this.offered.delete(entry)
    endStreams(entry.shared)
    for (const exchange of entry.shared.open) exchange.interrupt({ ...STOPPED, outcome: 'unknown' })
    assert(entry.shared.open.size === 0, 'no request outlives its replica')
  }

  /** Any replica that is offered, ready or not. */
  get first(): Served | undefined {
    return this.offered.values().next().value
  }

  /** A ready replica, if possible of the key's group. */
  readyFor(key: ByteString | null): Served | null {
    for (const entry of this.offered) {
      if (!entry.isReady()) continue
      const owner = key ? this.running.get(entry.describe(key).group) : undefined
      return owner && this.offered.has(owner) && owner.isReady() ? owner : entry
    }
    return null
  }
}

/** The entry with the highest configuration. */
function newestOf<Served extends KvEntry>(entries: Iterable<Served>): Served | undefined {
  let newest: Served | undefined
  for (const entry of entries)
    if (!newest || entry.describe('').config > newest.describe('').config) newest = entry
  return newest
}
