// One watch: which changes it wants, how far it has got, and the responses that carry its events.

import type { ByteString } from '../../base/bytes.ts'
import { KEYSPACE_REQUEST_BYTES } from '../../base/limits.ts'
import { BOUND_BYTES_MAX, isInSpan, type Span } from '../../shardkv/keyspaces/calls.ts'
import type { Change, Failure } from '../../shardkv/keyspaces/results.ts'
import { keyValueOf } from '../pages.ts'
import { spanOf } from '../requests.ts'
import type { Lane } from '../shares/lanes.ts'
import type { Sent } from '../wire/descriptor.ts'
import type { WatchCreate, WatchEvent, WatchResponse } from '../wire/messages.ts'

/** The filters of a request, and the types of events, by their numbers in the protocol. */
const PUT = 0
const DELETE = 1
/** A response ends with the revision that reaches this size. Many clients accept only 4 MiB. */
const RESPONSE_BYTES = 512 * 1024
/** About what an event takes beside its keys and values. */
const EVENT_BYTES = 64
/** An event is as much work as sending so many more bytes, and a message as so many offers. */
const EVENT_WORK_BYTES = 256
const OFFERS_PER_MESSAGE = 1_000

/** A change with its two events, each of which is encoded once for all watchers. */
export class SharedChange {
  readonly change: Change
  readonly revision: number
  private plain: WatchEvent | null = null
  private withPrevious: WatchEvent | null = null

  constructor(change: Change) {
    this.change = change
    this.revision = change.entry.modRevision
  }

  get type(): number {
    return this.change.entry.version === 0 ? DELETE : PUT
  }

  event(wantsPrevious: boolean): WatchEvent {
    const { entry, previous } = this.change
    this.plain ??= { type: this.type, kv: keyValueOf(entry), prev_kv: null }
    if (!wantsPrevious || previous === null) return this.plain
    this.withPrevious ??= { ...this.plain, prev_kv: keyValueOf(previous) }
    return this.withPrevious
  }
}

export type Unreadable = {
  readonly failure: Failure | 'revisionTooLarge'
  /** The first revision from which a watch can go on. */
  readonly compacted: number
}

/** What a watcher needs of its stream. */
export type Owner = {
  readonly isCongested: boolean
  drained(): Promise<void>
  send(response: Sent<WatchResponse>): void
  /** A watcher has caught up. */
  onAdvanced(): void
  /** The keyspace's group has not responded for LEADERLESS_MS. */
  onLeaderless(): void
  /** Ends a watcher whose next events cannot be read. `wasSlow`: its client has held it up. */
  end(watcher: Watcher, cause: Unreadable, wasSlow: boolean): void
  fail(error: unknown): void
}

export class Watcher {
  readonly id: bigint
  readonly span: Span
  readonly request: WatchCreate
  readonly owner: Owner
  /** `synced`: it gets each change as the feed does. `unsynced`: it needs earlier ones first. */
  state: 'unsynced' | 'synced' | 'ended' = 'unsynced'
  /** When it last became unsynced, in ms of `nowMs`. */
  unsyncedAt = 0
  /** Its client has held it up since it was last synced. */
  wasSlow = false
  /** It needs no change before this revision. Its feed or its cohort may be further. */
  next: number
  /** It has been sent no event since the last periodic report of progress was due. */
  isQuiet = true
  /** As in etcd, an event of the compacted revision has no previous key. */
  private readonly compacted: number

  constructor(
    owner: Owner,
    request: WatchCreate,
    { id, next, compacted }: { id: bigint; next: number; compacted: number },
  ) {
    this.owner = owner
    this.request = trimmed(request)
    this.id = id
    this.span = spanOf(this.request)
    this.next = next
    this.compacted = compacted
  }

  wants({ change, revision, type }: SharedChange): boolean {
    if (revision < this.next || !isInSpan(change.entry.key, this.span)) return false
    return !this.request.filters.includes(type)
  }

  /** The changes that it wants, of those that its group has offered it. */
  select(offered: readonly SharedChange[], lane: Lane): readonly SharedChange[] {
    lane.spend(offered.length / OFFERS_PER_MESSAGE)
    return offered.filter(change => this.wants(change))
  }

  /** Sends changes of whole revisions. A revision is split only into fragments, if those were asked for. */
  deliver(changes: readonly SharedChange[], lane: Lane): void {
    const { prev_kv: wantsPrevious, fragment: mayFragment } = this.request
    let events: WatchEvent[] = []
    let bytes = 0
    for (const [index, change] of changes.entries()) {
      const { revision } = change
      const event = change.event(wantsPrevious && revision > this.compacted)
      if (mayFragment && events.length > 0 && bytes + sizeOf(event) >= KEYSPACE_REQUEST_BYTES) {
        this.owner.send({ header: { revision }, watch_id: this.id, events, fragment: true })
        events = []
        bytes = 0
      }
      events.push(event)
      bytes += sizeOf(event)
      lane.spend(0, EVENT_WORK_BYTES + sizeOf(event))
      const following = changes[index + 1]
      if (following && (following.revision === revision || bytes < RESPONSE_BYTES)) continue
      lane.spend(1)
      this.owner.send({ header: { revision }, watch_id: this.id, events })
      events = []
      bytes = 0
      this.next = revision + 1
      this.isQuiet = false
    }
  }
}

/** A request may have 4 MiB, and its watcher may stay for days. */
function trimmed(request: WatchCreate): WatchCreate {
  // A slice would keep the whole string in memory.
  const cut = (key: ByteString): ByteString =>
    Buffer.from(key, 'latin1').toString('latin1', 0, BOUND_BYTES_MAX)
  const filters = [PUT, DELETE].filter(type => request.filters.includes(type))
  return { ...request, key: cut(request.key), range_end: cut(request.range_end), filters }
}

function sizeOf({ kv, prev_kv: previous }: WatchEvent): number {
  const own = (kv?.key.length ?? 0) + (kv?.value.length ?? 0)
  return EVENT_BYTES + own + (previous ? previous.key.length + previous.value.length : 0)
}
