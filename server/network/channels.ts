// Manages all channels (long-lived connections to other replicas) of this process, both dialled and
// accepted. A peer that has no known URL, or cannot be dialled, is reached over the connection that
// the peer opened.

import type { Duplex } from 'node:stream'
import type { Requester } from '../base/backend.ts'
import type { Address } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { MESSAGE_BYTES_MAX, PEER_CHANNELS_PER_PEER_MAX, PEER_PING_MS } from '../base/limits.ts'
import type { Schema } from '../base/schema.ts'
import { CALL_FRAMES_WIRE, type CallFrame, decodeCallFrame, encodeCallFrame } from './call-frame.ts'
import { type PeerCalls, WITHOUT_EFFECT } from './calls.ts'
import { PeerChannel, type PeerState } from './channel.ts'
import { countReceived, countSent, skippingOf } from './counters.ts'
import { decodeFrame, encodeFrame } from './frame.ts'
import { addressKey } from './identity.ts'
import { type LinkHandlers, type Outgoing, PeerLink, PeerQueue } from './link.ts'
import { LinkMonitor } from './links/monitor.ts'
import { type PeerFrame, PONG, peerFrameSchema, pingFrame, wireOf } from './messages.ts'
import { Paths, relaysBetween } from './paths.ts'
import { Relay } from './relay.ts'
import { REQUESTER_WIRE } from './requester.ts'
import type { Presence } from './starts.ts'
import type { TransportContext } from './transport.ts'

/** The receiver of a frame: an address, a URL, or both. */
export type Destination = { readonly address: Address | null; readonly url: string | null }

/** A way to reach a peer: the channel that this process dials, or a connection that it accepted. */
type Route = PeerChannel | PeerLink

const END_GRACE_MS = 250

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
  /** The routes that have frames to write in this event-loop turn. */
  private readonly dirty = new Set<Route>()
  private readonly sweeper = setInterval(() => this.sweep(), PEER_PING_MS).unref()
  private isTickFlushDue = false
  private isTurnFlushDue = false
  private isClosed = false

  constructor(context: TransportContext<Request, Reply>, calls: PeerCalls<Reply>) {
    const { counters, starts } = context
    this.context = context
    this.calls = calls
    this.relay = new Relay(context, url => this.groups().some(group => group.includes(url)))
    this.paths = this.createPaths()
    this.monitor = this.createMonitor()
    this.schema = peerFrameSchema(context.calls)
    this.handlers = {
      isWanted({ wire, call }, { presence }) {
        const isKnown = presence.versions.wire >= wire
        if (!isKnown && call !== null) calls.fail(call)
        return isKnown && (call === null || calls.isOpen(call))
      },
      onWritten(item, link) {
        countSent(counters, item.type, item.size)
        if (item.call !== null) calls.onWritten(item.call, link)
      },
      onFrame: (frame, link) => this.onFrame(frame, link),
      onDropped(items, failure) {
        counters.failures[failure] += items.length
        for (const item of items) if (item.call !== null) calls.fail(item.call)
      },
      onRoundTrip: (peer, micros) => {
        context.onRoundTrip(peer, micros)
        this.monitor.probeOf(peer)?.onRoundTrip(micros)
      },
      onClosed(link, failure) {
        if (failure !== null) counters.failures[failure] += 1
        starts.leave(link.presence, link)
        calls.onLinkClosed(link)
      },
    }
  }

  /** Encodes a frame. Returns null, and counts a failure, if it is too large to send. */
  encode(frame: PeerFrame<Request, Reply>, call: number | null): Outgoing | null {
    const wire = wireOf(frame.type, frame.type === 'call' && this.isLater(frame.request))
    return this.outgoing(encodeFrame(this.schema, frame), frame.type, wire, call)
  }

  /** Queues a frame for the peer. Returns false if there is no route to it. */
  send(destination: Destination, item: Outgoing): boolean {
    const route = this.routeTo(destination)
    if (route === null) this.context.counters.failures.noRoute += 1
    else this.push(route, item)
    return route !== null
  }

  /**
   * Queues a forwarded request. Returns false if there is no route, the channel is backing off, or
   * the request is too large.
   */
  call(destination: Destination, id: number, request: Request, requester?: Requester): boolean {
    const route = this.routeTo(destination)
    if (route === null || (route instanceof PeerChannel && route.isBackingOff)) {
      this.context.counters.failures[route === null ? 'noRoute' : 'unreachable'] += 1
      return false
    }
    const link = route instanceof PeerChannel ? route.link : route
    // While dialling, rely on the cluster version: from 4 on, every accepted peer knows requesters.
    const hasRequester =
      requester &&
      (link === null
        ? this.context.leastRules() >= 4
        : link.presence.versions.wire >= REQUESTER_WIRE)
    const item = this.encodeCall(
      hasRequester ? { type: 'call', id, request, requester } : { type: 'call', id, request },
      link,
    )
    if (item !== null) this.push(route, item)
    return item !== null
  }

  open(address: Address, url: string): void {
    this.channelTo(address, url).open()
  }

  /** Writes the queued frames now. Otherwise they are written at the end of the event-loop turn. */
  flush(): void {
    if (this.dirty.size === 0) return
    const routes = [...this.dirty]
    this.dirty.clear()
    for (const route of routes) route.flush()
  }

  /** Takes over a connection that a peer has opened. `head` holds the bytes already received. */
  accept(presence: Presence, socket: Duplex, head: Buffer, isRelayed: boolean): void {
    const { handlers, accepted, direct, monitor } = this
    const key = addressKey(presence.sender)
    this.context.reachability.onMet(presence.sender, presence.versions)
    const link = new PeerLink(presence, socket, new PeerQueue(), {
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
    if (head.length > 0) link.read(head)
  }

  /** Checks the channels to a peer that has connected through a relay. */
  suspect(peer: Address): void {
    for (const channel of this.channelsAt(this.context.resolve(peer))) channel.suspect()
  }

  states(): readonly PeerState[] {
    return [...this.dialled.values()].flatMap(channel => channel.state ?? [])
  }

  /** Without a grace period, queued frames are dropped. */
  close(graceMs = END_GRACE_MS): void {
    this.isClosed = true
    if (graceMs > 0) this.flush()
    else this.dirty.clear()
    clearInterval(this.sweeper)
    for (const channel of this.dialled.values()) channel.close(graceMs)
    for (const link of [...this.accepted.values()].flat()) link.end(graceMs)
    this.relay.close()
    this.monitor.close()
  }

  private createMonitor(): LinkMonitor {
    const { self, mode, measuring, resolve } = this.context
    return new LinkMonitor({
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
    const { self, resolve, counters, onNote } = this.context
    return new Paths({
      relaysFor: peer => relaysBetween({ self: resolve(self), peer }, this.groups()),
      probe: (peer, relay, done) =>
        void this.relay.probe(peer, relay).then(isReached => this.isClosed || done(isReached)),
      isUsed: peer => this.channelsAt(peer).length > 0,
      onChange: (url, relay) => {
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

  /** Encodes a call or a reply, in binary if the peer on this connection supports that. */
  private encodeCall(frame: CallFrame<Request, Reply>, link: PeerLink | null): Outgoing | null {
    const { form } = this.context.calls
    const call = frame.type === 'call' ? frame.id : null
    const isBinarySupported = link !== null && link.presence.versions.wire >= CALL_FRAMES_WIRE
    const binary = isBinarySupported && form !== undefined ? encodeCallFrame(form, frame) : null
    // A queued frame may outlive its connection, and the next one may lead to an older release.
    if ('requester' in frame)
      return this.outgoing(binary ?? encodeFrame(this.schema, frame), 'call', REQUESTER_WIRE, call)
    if (binary === null) return this.encode(frame, call)
    return this.outgoing(binary, frame.type, CALL_FRAMES_WIRE, call)
  }

  private outgoing(
    frame: Buffer,
    type: string,
    wire: number,
    call: number | null,
  ): Outgoing | null {
    if (frame.length <= MESSAGE_BYTES_MAX) return { frame, size: frame.length, type, wire, call }
    this.context.counters.failures.tooLarge += 1
    return null
  }

  private decode(bytes: Buffer, link: PeerLink): PeerFrame<Request, Reply> | null {
    const { calls, counters } = this.context
    const onSkipped = skippingOf(counters, link.presence.versions)
    const call = calls.form && decodeCallFrame(calls.form, bytes, onSkipped)
    return call ?? decodeFrame(this.schema, bytes, onSkipped)
  }

  /** Whether the request needs wire version 4 or later. */
  private isLater(request: Request | null): boolean {
    const { since4 = [], forWire3 } = this.context.calls
    if (request !== null && forWire3?.(request)) return true
    return isRecord(request) && since4.includes(String(request.type))
  }

  private routeTo({ address, url }: Destination): Route | null {
    if (this.isClosed) return null
    const channel = url === null ? null : this.channelTo(address, url)
    if (address === null) return channel
    const suspectSince = channel === null || channel.link === null ? 0 : channel.suspectSince
    if (suspectSince === null) return channel
    // The dialled connection is down or suspect. Prefer a connection that the peer opened, unless
    // that has been silent since the suspicion began.
    const own = this.accepted.get(addressKey(address))?.findLast(link => link.isOpen)
    if (own === undefined || own.heardAt < suspectSince) return channel
    channel?.open()
    return own
  }

  private channelTo(address: Address | null, url: string): PeerChannel {
    const key = address === null ? url : addressKey(address)
    const known = this.dialled.get(key)
    if (known !== undefined && known.to.url === url) return known
    known?.close(END_GRACE_MS)
    if (known !== undefined) this.paths.forget(known.to.url)
    const { context, handlers, paths, relay } = this
    const channel = new PeerChannel({ address, url }, context, handlers, paths, relay)
    this.dialled.set(key, channel)
    return channel
  }

  private onFrame(bytes: Buffer, link: PeerLink): void {
    const { starts, counters, onMessage, onCall } = this.context
    const { calls } = this
    if (!starts.onHeard(link.presence)) return link.destroy('twin')
    const frame = this.decode(bytes, link)
    if (frame === null) return
    countReceived(counters, frame.type, bytes.length)
    link.heardAt = performance.now()
    this.dialled.get(addressKey(link.peer))?.onHeard(link.heardAt)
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
        return this.onPing(link, frame.isExamining)
      case 'pong':
        return link.onPong(frame)
      default:
        onMessage(link.peer, frame)
    }
  }

  private onPing(link: PeerLink, isExamining: boolean | undefined): void {
    if (isExamining === undefined) return this.push(link, PONG)
    if (this.direct.has(link)) this.monitor.probeOf(link.peer)?.onInbound()
    // Write at once: any later work of this turn would count as time in the network.
    link.push(pingFrame({ type: 'pong', ...this.monitor.pong(isExamining) }))
    link.flush()
  }

  private reply(link: PeerLink, id: number, reply: Reply | null): void {
    if (!link.isOpen) return
    const item = this.encodeCall({ type: 'callReply', id, reply }, link)
    if (item !== null) this.push(link, item)
  }

  /**
   * Queues a frame. Calls wait for the end of the turn, so that those from many client sockets
   * share one write.
   */
  private push(route: Route, item: Outgoing): void {
    route.push(item)
    this.dirty.add(route)
    if (item.call === null) {
      if (!this.isTickFlushDue) process.nextTick(this.onTickEnd)
      this.isTickFlushDue = true
    } else {
      if (!this.isTurnFlushDue) setImmediate(this.onTurnEnd)
      this.isTurnFlushDue = true
    }
  }

  private readonly onTickEnd = (): void => {
    this.isTickFlushDue = false
    this.flush()
  }

  private readonly onTurnEnd = (): void => {
    this.isTurnFlushDue = false
    this.flush()
  }

  private sweep(): void {
    for (const [key, channel] of this.dialled) {
      if (channel.sweep()) continue
      this.dialled.delete(key)
      this.paths.forget(channel.to.url)
    }
    for (const link of [...this.accepted.values()].flat()) link.probe(true)
    this.monitor.sweep()
  }
}
