// One client's part of the feed: changes of keys with its prefix, kept until it takes them. Who reads too slowly loses
// them, and begins anew: nobody is waited for.

import type { ByteString } from '../../base/bytes.ts'
import type { Listener } from './audience.ts'
import type { ClusterFeed, Positions } from './cluster-feed.ts'
import { Place } from './cursor.ts'
import type { Told } from './told.ts'

const WAITING_BYTES_MAX = 8 * 1024 * 1024
/** So much is worth an event, whatever the pace. */
const PLENTY_BYTES = 64 * 1024

/** Changes are gone that it has not seen. */
export class Lost extends Error {
  override readonly name = 'Lost'
}

export class Follower implements Listener {
  private readonly feed: ClusterFeed
  readonly prefix: ByteString
  private readonly isExact: boolean
  /** The lists are shared by all who have this prefix. */
  private waiting: (readonly Told[])[] = []
  private bytes = 0
  private isLost = false
  /** Where the client was, while the feed is not there yet. */
  private seen: Positions = []
  /** Whoever sleeps is woken when so many bytes wait. */
  private wakeBytes = 0
  private wake: () => void = () => undefined
  /** All that concerns it was taken up to there. */
  place = new Place([])

  /** `isExact`: of the keys that begin so, only the one that is the prefix. */
  constructor(feed: ClusterFeed, prefix: ByteString, isExact = false) {
    this.feed = feed
    this.prefix = prefix
    this.isExact = isExact
  }

  async begin(signal: AbortSignal): Promise<void> {
    this.place = await this.feed.join(this, signal)
    signal.addEventListener('abort', () => this.wake(), { once: true })
  }

  end(): void {
    this.feed.leave(this)
  }

  /** The client has all up to there, which may be more than when this one joined. */
  skipTo(positions: Positions): void {
    this.seen = positions
    this.waiting = this.waiting.map(changes => changes.filter(change => this.isNews(change)))
  }

  concerns(key: ByteString): boolean {
    return this.isExact ? key === this.prefix : key.startsWith(this.prefix)
  }

  private isNews({ shard, version, key }: Told): boolean {
    return version > (this.seen[shard] ?? 0) && this.concerns(key)
  }

  onChanges(changes: readonly Told[]): void {
    if (this.isLost) return
    const isAll = this.seen.length === 0 && !this.isExact
    const own = isAll ? changes : changes.filter(change => this.isNews(change))
    if (own.length === 0) return
    for (const { bytes } of own) this.bytes += bytes
    if (this.bytes > WAITING_BYTES_MAX) return this.onLost()
    this.waiting.push(own)
    if (this.bytes >= this.wakeBytes) this.wake()
  }

  onLost(): void {
    this.isLost = true
    this.waiting = []
    this.wake()
  }

  /** All that waits, perhaps nothing. Throws Lost. */
  take(): readonly Told[] {
    if (this.isLost) throw new Lost('changes are gone')
    const taken: Told[] = []
    for (const changes of this.waiting) for (const change of changes) taken.push(change)
    this.waiting = []
    this.bytes = 0
    this.place = this.placeNow()
    return taken
  }

  private placeNow(): Place {
    const { place } = this.feed
    const { positions } = place
    if (!this.seen.some((version, shard) => version > (positions[shard] ?? 0))) {
      this.seen = []
      return place
    }
    return new Place(positions.map((version, shard) => Math.max(version, this.seen[shard] ?? 0)))
  }

  /** Until something waits, or so long, or until the client has gone. */
  rest(ms: number): Promise<void> {
    return this.sleep(ms, 1)
  }

  /** Lets changes gather, for as long as the node's pace asks. */
  gather(): Promise<void> {
    return this.feed.pace.rest(ms => this.sleep(ms, PLENTY_BYTES))
  }

  private sleep(ms: number, wakeBytes: number): Promise<void> {
    if (this.bytes >= wakeBytes || this.isLost) return Promise.resolve()
    this.wakeBytes = wakeBytes
    return new Promise(resolve => {
      this.wake = () => {
        this.wakeBytes = Number.POSITIVE_INFINITY
        clearTimeout(timer)
        resolve()
      }
      const timer = setTimeout(this.wake, ms)
    })
  }
}
