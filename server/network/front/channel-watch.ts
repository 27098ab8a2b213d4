// Notices that a front's channel has fallen silent, with one timer for all its batches. A quiet
// channel is pinged, and a ping without a pong is judged as a silent HTTP request is
// (client/connection/liveness.ts). So a long poll needs no timeout of its own to find a lost leader.

import type { Connections } from '../../client/connection/connections.ts'
import { connectionDefaults } from '../../client/connection/defaults.ts'
import { noResponse } from '../../client/connection/exchange.ts'
import { type FailureMonitor, PROBE_MS_MIN } from '../../client/connection/failure-monitor.ts'
import { Liveness } from '../../client/connection/liveness.ts'
import { BYTES_PER_MS_MIN, PROBE } from '../../client/connection/pool.ts'
import type { Delivery } from '../../client/keyspaces/link.ts'
import { monotonicMicros } from '../../process/clock.ts'
import { PING } from '../messages.ts'
import type { Stream } from '../shared/stream.ts'
import { LANES } from './frames.ts'

type Watched = {
  readonly url: string
  readonly streams: ReadonlyMap<unknown, Stream>
  readonly pending: ReadonlyMap<number, { readonly delivery: Delivery }>
  close(failure: { readonly reason: 'timeout'; readonly cause: Error }): void
}

/** A ping that has no pong yet on some lane. */
type Suspicion = { readonly pingedAt: number; readonly liveness: Liveness }

/**
 * A channel this silent is given up even if no other node responds, as when the front is cut off.
 * Its polls then fail, and new dials find the end of the outage sooner than TCP's backoff would.
 */
const SILENCE_MS_MAX = 5_000

/** Times are in ms of `performance.now()`. */
export class ChannelWatch {
  private readonly channel: Watched
  private readonly connections: Connections
  private readonly monitor: FailureMonitor
  /** The pending batches that are no long polls, and since when there has always been one. */
  private urgent = 0
  private urgentSince = 0
  /** Their size, all of which may still be in transit. */
  private pendingBytes = 0
  private suspicion: Suspicion | null = null
  /** Set until the check that it starts has run. */
  private timer: NodeJS.Timeout | null = null

  constructor(channel: Watched, connections: Connections) {
    this.channel = channel
    this.connections = connections
    this.monitor = connectionDefaults().monitors.of(channel.url)
  }

  onBegun({ isLongPoll, calls }: Delivery, now: number): void {
    if (isLongPoll) return
    this.pendingBytes += calls.length
    if (this.urgent++ === 0) this.urgentSince = now
    if (this.timer === null) this.checkIn(PROBE_MS_MIN)
  }

  onEnded({ isLongPoll, calls }: Delivery): void {
    if (isLongPoll) return
    this.pendingBytes -= calls.length
    this.urgent -= 1
  }

  /** Called every PEER_PING_MS, which is often enough for long polls alone. */
  sweep(now: number): void {
    if (this.timer !== null || this.channel.pending.size === 0) return
    if (now - this.allHeardAt() < PROBE_MS_MIN) return
    this.ping(now)
    this.check()
  }

  /** A late pong teaches the monitor that the node is slow. `sentAt` is in µs. */
  onPong(sentAt: number): void {
    const now = performance.now()
    this.monitor.probeTimeout.onWaited(now - (monotonicMicros() - sentAt) / 1000, now)
  }

  stop(): void {
    clearTimeout(this.timer ?? undefined)
    this.suspicion = null
  }

  private check(): void {
    const now = performance.now()
    this.timer = null
    if (this.channel.pending.size === 0) return this.stop()
    if (this.suspicion && this.allHeardAt() >= this.suspicion.pingedAt) this.suspicion = null
    if (this.suspicion === null && this.urgent === 0) return
    const pingAt = Math.max(this.allHeardAt(), this.urgentSince) + PROBE_MS_MIN
    if (this.suspicion === null && now < pingAt) return this.checkIn(pingAt - now)
    const { pingedAt, liveness } = this.suspicion ?? this.ping(now)
    const endsAt = pingedAt + SILENCE_MS_MAX + this.transitMs()
    if (now >= endsAt) this.giveUp()
    else this.checkIn(Math.min(liveness.check(now), endsAt) - now)
  }

  /** Reads the sockets first: this process may have been paused while the pong arrived. */
  private checkIn(ms: number): void {
    this.timer = setTimeout(() => setImmediate(() => this.check()), Math.max(1, ms)).unref()
  }

  /** While the channel opens, its handshakes stand for the ping. */
  private ping(now: number): Suspicion {
    for (const stream of this.channel.streams.values()) if (stream.listener) stream.add(PING)
    this.suspicion = { pingedAt: now, liveness: this.livenessOf(now) }
    return this.suspicion
  }

  private livenessOf(pingedAt: number): Liveness {
    const { connections, monitor } = this
    const onDead = (): void => {
      if (this.suspicion?.pingedAt === pingedAt && this.allHeardAt() < pingedAt) this.giveUp()
    }
    return new Liveness(
      { others: () => this.witnesses(), copy: () => PROBE },
      {
        monitor,
        request: { progressAt: pingedAt - PROBE_MS_MIN, isSent: true },
        handshakeAt: () => Math.max(...this.heardTimes()),
        transitMs: () => this.transitMs(),
        probe: async () => false,
        probeOther: (other, since) => connections.probe(other, since),
        send: () => connections.probe(this.channel.url, performance.now()),
        redial: () => undefined,
        onAlive: () => undefined,
        onSilent: onDead,
        onOvertaken: () => {
          monitor.onOvertaken()
          onDead()
        },
      },
    )
  }

  /** Asks every batch, since each counts the silence towards its keyspace's outage. */
  private witnesses(): readonly string[] {
    const deliveries = this.channel.pending.values().map(({ delivery }) => delivery)
    return [...new Set(deliveries.flatMap(({ others }) => others?.() ?? []))]
  }

  /** A doubted connection is replaced by the next channel, unless its pong comes first. */
  private giveUp(): void {
    for (const stream of this.channel.streams.values()) stream.doubt()
    this.channel.close({ reason: 'timeout', cause: noResponse() })
  }

  private transitMs(): number {
    return this.pendingBytes / BYTES_PER_MS_MIN
  }

  /** When each lane was last heard; 0 for one that is not open yet. */
  private heardTimes(): readonly number[] {
    const { streams } = this.channel
    return LANES.map(lane => streams.get(lane)).map(one => (one?.listener ? one.socket.heardAt : 0))
  }

  private allHeardAt(): number {
    return Math.min(...this.heardTimes())
  }
}
