// Manages all channels (long-lived connections to other replicas) of one replica, both dialled and
// accepted. A peer that has no known URL, or cannot be dialled, is reached over the connection that
// the peer opened.

import type { Requester } from '../base/backend.ts'
import type { Address } from '../base/contract.ts'
import {
  MESSAGE_BYTES_MAX,
  PEER_CHANNELS_PER_PEER_MAX,
  PEER_RESPONSE_MS_MIN,
} from '../base/limits.ts'
import type { Schema } from '../base/schema.ts'
import { monotonicMicros } from '../process/clock.ts'
import { BULK_TYPES, BulkChannels } from './bulk.ts'
import { type CallFrame, decodeCallFrame, encodeCallFrame } from './call-frame.ts'
import { type PeerCalls, WITHOUT_EFFECT } from './calls.ts'
import type { Carrier } from './carrier.ts'
import { PeerChannel, type PeerState } from './channel.ts'
import { countReceived, countSent, skippingOf } from './counters.ts'
import type { FailureMonitor } from './failure-monitor.ts'
import { decodeFrame, encodeFrame } from './frame.ts'
import { addressKey } from './identity.ts'
import { type LinkHandlers, type Outgoing, PeerLink, PeerQueue } from './link.ts'
import { LinkMonitor } from './links/monitor.ts'
import { type PeerFrame, type Ping, PONG, peerFrameSchema, pingFrame } from './messages.ts'
import { Paths, relaysBetween } from './paths.ts'
import { Relay } from './relay.ts'
import { isRepeated, Repeats } from './repeats.ts'
import type { Presence } from './starts.ts'
import type { TransportContext } from './transport.ts'

/** The receiver of a frame: an address, a URL, or both. */
export type Destination = { readonly address: Address | null; readonly url: string | null }

/** A way to reach a peer: the channel that this process dials, or a connection that it accepted. */
type Route = PeerChannel | PeerLink

/** Smaller replies fill a queue only if the peer has stopped reading, which closes the link. */
const LARGE_REPLY_BYTES = 1024

export class PeerChannels<Request, Reply> {
  readonly relay: Relay
  readonly monitor: LinkMonitor
  private readonly paths: Paths
  private readonly context: TransportContext<Request, Reply>
  private readonly calls: PeerCalls<Reply>
  private readonly schema: Schema<PeerFrame<Request, Reply>>
  private readonly handlers: LinkHandlers
  private readonly dialled = new Map<number | string, PeerChannel>()
  private readonly accepted = new Map<number, PeerLink[]>()
  /** The accepted connections that came without a relay. */
  private readonly direct = new WeakSet<PeerLink>()
  private readonly bulk: BulkChannels
  private readonly sent = new Repeats()
  private isClosed = false

  constructor(context: TransportContext<Request, Reply>, calls: PeerCalls<Reply>) {
    this.context = context
    this.calls = calls
    this.relay = new Relay(context, url => this.groups().some(group => group.includes(url)))
    this.paths = this.createPaths()
    this.monitor = this.createMonitor()
    this.schema = peerFrameSchema(context.calls)
    this.handlers = this.createHandlers()
    this.bulk = new BulkChannels(context, this.handlers)
  }

  private createHandlers(): LinkHandlers {
    const { context, calls } = this
    const { counters, starts } = context
    return {
      isWanted: ({ call }) => call === null || calls.isOpen(call),
      onWritten(item, link) {
        countSent(counters, item.type, item.size)
        if (item.call !== null) calls.onWritten(item.call, link)
      },
      onFrame: this.onFrame.bind(this),
      onSharedPing: (ping, link) => {
        if (this.onHeard(link)) this.notePing(ping, link)
      },
      pongFor: (ping, bytes) => {
        const pong = this.pongFor(ping)
        countReceived(counters, 'ping', bytes)
        countSent(counters, 'pong', pong.size)
        return pong
      },
      onSharedPong: (bytes, link) => {
        countReceived(counters, 'pong', bytes)
        return this.onHeard(link)
      },
      onDropped(items, failure) {
        counters.failures[failure] += items.length
        for (const item of items) {
          if (item.call !== null) calls.fail(item.call)
          if (item.onDropped) queueMicrotask(item.onDropped)
        }
      },
      monitorOf: link => this.monitorOf(link),
      failCalls: link => calls.failAll(link),
      onRoundTrip: (link, micros) => {
        const { peer } = link
        this.monitorOf(link).onWaited(micros / 1000)
        context.onRoundTrip(peer, micros)
        this.monitor.probeOf(peer)?.onRoundTrip(micros)
      },
      onEcho: (peer, micros) => this.monitor.probeOf(peer)?.onRoundTrip(micros),
      onClosed(link, failure) {
        if (failure !== null) counters.failures[failure] += 1
        starts.leave(link.presence, link)
        calls.failAll(link)
      },
    }
  }

  private monitorOf({ channel, peer, key }: PeerLink): FailureMonitor {
    const { monitors, resolve } = this.context
    return monitors.of(channel?.to.url ?? resolve(peer) ?? String(key))
  }

  /** Encodes a frame. Returns null, and counts a failure, if it is too large to send. */
  encode(frame: PeerFrame<Request, Reply>, call: number | null): Outgoing | null {
    const bytes = isRepeated(frame)
      ? this.sent.frameOf(frame, () => encodeFrame(this.schema, frame))
      : encodeFrame(this.schema, frame)
    return this.outgoing(bytes, frame.type, call)
  }

  /** The usual route: an open channel to the peer's current URL, with nothing to check. */
  readyTo(address: Address): PeerChannel | null {
    const { resolve, leastRules } = this.context
    const channel = this.dialled.get(addressKey(address))
    if (!channel?.link || channel.isSuspect || channel.to.url !== resolve(address)) return null
    const { versions, isReplaced } = channel.link.presence
    return isReplaced || versions.rules.to < leastRules() ? null : channel
  }

  /** Queues a frame until the next flush, or counts that there is no route. */
  send(route: Route | null, item: Outgoing): void {
    if (route === null) {
      this.context.counters.failures.noRoute += 1
      return
    }
    const isBulk = BULK_TYPES.has(item.type) && route instanceof PeerChannel
    const chosen = isBulk ? this.bulk.channelFor(item, route) : route
    chosen.push(item)
    this.context.network.outbox.addRoute(chosen)
  }

  /**
   * Queues a forwarded request. Returns false if there is no route, the peer is down or refuses
   * dials, or the request is too large.
   */
  call(destination: Destination, id: number, request: Request, requester?: Requester): boolean {
    const route = this.routeTo(destination)
    if (route === null || (route instanceof PeerChannel && !route.takesCalls())) {
      this.context.counters.failures[route === null ? 'noRoute' : 'unreachable'] += 1
      return false
    }
    const item = this.encodeCall(
      requester ? { type: 'call', id, request, requester } : { type: 'call', id, request },
    )
    if (item !== null) this.push(route, item)
    return item !== null
  }

  open(address: Address, url: string): void {
    this.channelTo(address, url).open()
  }

  /** Takes over a channel that a peer has opened. */
  accept(presence: Presence, carrier: Carrier, isRelayed: boolean): void {
    if (carrier.lane === 'bulk') return this.bulk.accept(presence, carrier)
    const { handlers, accepted, direct, monitor } = this
    const key = addressKey(presence.sender)
    this.context.reachability.onMet(presence.sender, presence.versions)
    const link = new PeerLink(presence, carrier, new PeerQueue(), {
      ...handlers,
      onClosed(closed, failure) {
        const remaining = (accepted.get(key) ?? []).filter(other => other !== closed)
        if (remaining.length === 0) accepted.delete(key)
        else accepted.set(key, remaining)
        if (!remaining.some(other => direct.has(other)))
          monitor.probeOf(closed.peer)?.onInboundClosed()
        handlers.onClosed(closed, failure)
        handlers.onDropped(closed.queue.clear(), 'unreachable')
      },
    })
    const links = [...(accepted.get(key) ?? []), link]
    accepted.set(key, links)
    if (!isRelayed) direct.add(link)
    monitor.probeOf(link.peer)?.hurry()
    if (links.length > PEER_CHANNELS_PER_PEER_MAX) links[0]?.destroy(null)
    link.listen()
  }

  /** Checks the channels to a peer that has connected through a relay. */
  suspect(peer: Address): void {
    for (const channel of this.channelsAt(this.context.resolve(peer))) channel.suspect()
  }

  states(): readonly PeerState[] {
    return [...this.dialled.values()].flatMap(channel => channel.state ?? [])
  }

  /** Without a grace period, queued frames are dropped. */
  close(graceMs: number): void {
    this.isClosed = true
    if (graceMs > 0) this.context.network.outbox.flush()
    this.bulk.close(graceMs)
    for (const channel of this.dialled.values()) channel.close(graceMs)
    for (const link of [...this.accepted.values()].flat()) link.end(graceMs)
    this.relay.close()
  }

  private createMonitor(): LinkMonitor {
    const { self, mode, measuring, resolve, network } = this.context
    return new LinkMonitor({
      readDelay: network.readDelay,
      self,
      measuring: mode === 'post' ? null : measuring,
      isRelayed: url => this.paths.relayOf(url) !== null,
      channelTo: ({ gid, replica }) => {
        const peer = { gid, replica }
        const url = resolve(peer)
        return url === null ? null : this.channelTo(peer, url)
      },
    })
  }

  private createPaths(): Paths {
    const { self, resolve, counters, monitors, onNote } = this.context
    return new Paths({
      relaysFor: peer => relaysBetween({ self: resolve(self), peer }, this.groups()),
      probe: (peer, relay, done) =>
        void this.relay.probe(peer, relay).then(isReached => this.isClosed || done(isReached)),
      responseMs: peer => monitors.of(peer).responseMs,
      isUsed: peer => this.channelsAt(peer).length > 0,
      onChange: (url, relay) => {
        if (relay !== null) this.context.network.scouts.onRelayFound(url)
        counters.relayedPeers = this.paths.relayedCount
        onNote({ type: 'peerPath', url, relay })
        for (const channel of this.channelsAt(url)) channel.onPathChanged()
      },
      // Read the sockets first, so that a stall of this process is not blamed on a link.
      after: (ms, run) => setTimeout(() => setImmediate(() => this.isClosed || run()), ms).unref(),
      nowMs: () => performance.now(),
    })
  }

  /** The known nodes by group. Those of groups that have left, but are still dialled, come last. */
  private groups(): readonly (readonly string[])[] {
    const groups = this.context.groups()
    if (groups.length === 0) return groups
    const listed = new Set(groups.flat())
    const dialled = [...this.dialled.values()].map(({ to }) => to.url)
    return [...groups, dialled.filter(url => !listed.has(url))]
  }

  /** A peer can have two channels: one by its address, and one by its URL. */
  private channelsAt(url: string | null): readonly PeerChannel[] {
    return [...this.dialled.values()].filter(({ to }) => to.url === url)
  }

  /** Encodes a call or a reply, in binary if it has such a form. */
  private encodeCall(frame: CallFrame<Request, Reply>): Outgoing | null {
    const { form } = this.context.calls
    const call = frame.type === 'call' ? frame.id : null
    const binary = form === undefined ? null : encodeCallFrame(form, frame)
    return binary === null ? this.encode(frame, call) : this.outgoing(binary, frame.type, call)
  }

  private outgoing(frame: Buffer, type: string, call: number | null): Outgoing | null {
    if (frame.length <= MESSAGE_BYTES_MAX) return { frame, size: frame.length, type, call }
    this.context.counters.failures.tooLarge += 1
    return null
  }

  private decode(bytes: Buffer, link: PeerLink): PeerFrame<Request, Reply> | null {
    const { calls, counters } = this.context
    link.onSkipped ??= skippingOf(counters)
    const { onSkipped } = link
    const call = calls.form && decodeCallFrame(calls.form, bytes, onSkipped)
    const known = call ?? link.repeats.messageOf(bytes)
    if (known !== null) return known
    const frame = decodeFrame(this.schema, bytes, onSkipped)
    // A message with skipped fields is decoded each time, so that it is counted each time.
    if (frame !== null && isRepeated(frame) && !counters.skipped.has(frame.type))
      link.repeats.keep(frame, bytes)
    return frame
  }

  routeTo({ address, url }: Destination): Route | null {
    if (this.isClosed) return null
    const channel = url === null ? null : this.channelTo(address, url)
    if (address === null) return channel
    const suspectSince = channel === null || channel.link === null ? 0 : channel.suspectSince
    if (suspectSince === null) return channel
    // The dialled connection is down or suspect. Prefer a connection that the peer opened, unless
    // that has been silent since the suspicion began.
    const own = this.accepted.get(addressKey(address))?.findLast(link => link.isOpen)
    if (own === undefined || own.carrier.socket.heardAt < suspectSince) return channel
    channel?.open()
    return own
  }

  private channelTo(address: Address | null, url: string): PeerChannel {
    const key = address === null ? url : addressKey(address)
    const known = this.dialled.get(key)
    if (known !== undefined && known.to.url === url) return known
    known?.close(PEER_RESPONSE_MS_MIN)
    if (known !== undefined) this.paths.forget(known.to.url)
    const { context, handlers, paths, relay } = this
    const channel = new PeerChannel({ address, url }, context, handlers, paths, relay)
    this.dialled.set(key, channel)
    return channel
  }

  /** Returns false, and closes the link, if another process has replaced its peer. */
  private onHeard(link: PeerLink): boolean {
    const { heardAt } = link.carrier.socket
    if (!this.context.starts.onHeard(link.presence, heardAt)) {
      link.destroy('twin')
      return false
    }
    link.channel?.onHeard(link, heardAt)
    return true
  }

  private onFrame(bytes: Buffer, link: PeerLink): void {
    const { counters, onMessage, onCall } = this.context
    const { calls } = this
    if (!this.onHeard(link)) return
    const frame = this.decode(bytes, link)
    if (frame === null) return
    countReceived(counters, frame.type, bytes.length)
    const channel = this.dialled.get(link.key)
    channel?.onHeard(link, link.carrier.socket.heardAt)
    if (frame.type === 'heartbeatReply') channel?.onEcho(monotonicMicros() - frame.sentAt)
    switch (frame.type) {
      case 'call':
        if (frame.request === null) this.reply(link, frame.id, null)
        else
          onCall(
            frame.request,
            reply => this.reply(link, frame.id, reply),
            link.peer,
            frame.requester,
          )
        return
      case 'callReply':
        return calls.settle(frame.id, link, frame.reply ?? WITHOUT_EFFECT)
      case 'ping':
        return this.onPing(frame, link)
      case 'pong':
        return link.onPong(frame)
      default:
        onMessage(link.peer, frame)
    }
  }

  private onPing(ping: Ping, link: PeerLink): void {
    this.notePing(ping, link)
    this.push(link, this.pongFor(ping))
    // Write at once: any later work of this turn would count as time in the network.
    if (ping.isExamining !== undefined) link.flush()
  }

  private notePing({ isExamining }: Ping, link: PeerLink): void {
    if (isExamining !== undefined && this.direct.has(link))
      this.monitor.probeOf(link.peer)?.onInbound()
  }

  private pongFor({ isExamining }: Ping): Outgoing {
    if (isExamining === undefined) return PONG
    return pingFrame({ type: 'pong', ...this.monitor.pong(isExamining) })
  }

  private reply(link: PeerLink, id: number, reply: Reply | null): void {
    if (!link.isOpen) return
    const item = this.encodeCall({ type: 'callReply', id, reply })
    const { lostReply } = this.context.calls
    // The caller would wait for a dropped reply until its deadline.
    if (item !== null && (item.size < LARGE_REPLY_BYTES || lostReply === undefined))
      return this.push(link, item)
    if (lostReply === undefined) return
    const onDropped = (): void => this.reply(link, id, lostReply)
    if (item === null) onDropped()
    else this.push(link, { ...item, onDropped })
  }

  private push(route: Route, item: Outgoing): void {
    const { outbox } = this.context.network
    route.push(item)
    outbox.addRoute(route)
    if (item.call === null) outbox.flushAfterTick()
    else outbox.flushAfterTurn()
  }

  /** `count` is the same for all replicas of the process. */
  sweep(count: number): void {
    for (const [key, channel] of this.dialled) {
      if (channel.sweep()) continue
      this.dialled.delete(key)
      this.paths.forget(channel.to.url)
    }
    for (const links of this.accepted.values()) for (const link of links) link.probe(true)
    this.bulk.sweep()
    this.monitor.sweep(count)
  }
}
