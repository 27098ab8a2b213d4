// A front's channels, one to each replica that it calls. They share two connections to each host
// process, however many groups and keyspaces that serves.

import { PEER_IDLE_MS } from '../../base/limits.ts'
import { DeadlineList } from '../../client/calls/deadline-list.ts'
import type { Answer, Connections } from '../../client/connection/connections.ts'
import { type Channels, type Delivery, type Link, linkOf } from '../../client/keyspaces/link.ts'
import { ROUTED_ACCESS, type RoutedAccess } from '../../client/routing/routed-access.ts'
import type { PeerTokens } from '../identity.ts'
import { PeerNetwork } from '../shared/network.ts'
import { type ChannelContext, FrontChannel } from './channel.ts'

/** A node that has refused a channel is asked again after this time: it may have been upgraded. */
export const REFUSED = { retryMs: 5_000 }
const CLOSED = { reason: 'aborted', cause: new Error('the front has stopped') } as const

/** A link whose batches travel as frames. The Clerk must have the peer token too. */
export function openFrontLink(
  clerk: { [ROUTED_ACCESS](): RoutedAccess },
  peerTokens: PeerTokens,
): Link & { close(): void } {
  const channels = new FrontChannels(peerTokens, clerk[ROUTED_ACCESS]().connections)
  return Object.assign(linkOf(clerk, channels), { close: () => channels.close() })
}

class FrontChannels implements Channels {
  private readonly network = new PeerNetwork()
  private readonly endpoint: string
  private readonly context: ChannelContext
  /** The latest channel to each base URL. */
  private readonly channels = new Map<string, FrontChannel>()
  /** The channels that follow a refused one. No batch waits for them to open. */
  private readonly retried = new WeakSet<FrontChannel>()
  private isClosed = false

  constructor(peerTokens: PeerTokens, connections: Connections) {
    const { locator, sessions, monitors } = this.network
    const { mayBePlain } = connections
    const dialler = { identity: { peerTokens }, tls: null, mayBePlain, sessions, monitors }
    this.context = {
      locator,
      dialler,
      connections,
      deadlines: new DeadlineList(),
      searches: new Set(),
    }
    this.endpoint = this.network.join({
      peerTokens,
      onRequest: (_request, stream) => stream.end(),
      sweep: () => this.sweep(),
    })
  }

  isOpen(base: string): boolean {
    return this.channels.get(base)?.state === 'open'
  }

  send(base: string, delivery: Delivery): Promise<Answer | null> | null {
    if (this.isClosed) return Promise.resolve({ type: 'failed', isDefinite: true, ...CLOSED })
    const channel = this.channelTo(base)
    const isUsable =
      channel.state === 'open' || (channel.state === 'opening' && !this.retried.has(channel))
    return isUsable ? channel.send(delivery) : null
  }

  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    for (const channel of this.channels.values()) channel.close(CLOSED)
    this.context.deadlines.close()
    for (const cancel of this.context.searches) cancel()
    this.network.leave(this.endpoint, 0)
  }

  private channelTo(base: string): FrontChannel {
    const last = this.channels.get(base)
    if (last !== undefined && !last.isOver) return last
    const isRefused = last?.state === 'refused'
    if (isRefused && performance.now() - last.usedAt < REFUSED.retryMs) return last
    const channel = new FrontChannel(base, this.context)
    this.channels.set(base, channel)
    if (isRefused) this.retried.add(channel)
    return channel
  }

  private sweep(): void {
    const now = performance.now()
    for (const [base, channel] of this.channels) {
      channel.watch.sweep(now)
      if (channel.pending.size > 0 || now - channel.usedAt < PEER_IDLE_MS) continue
      channel.close(CLOSED)
      this.channels.delete(base)
    }
  }
}
