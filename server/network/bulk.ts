// Keeps copies from delaying votes. The chunks of handoffs, snapshots and catch-up take a second
// channel to their peer, on the second connection between the two processes. They stay on the main
// channel if that shares no socket, or if the second cannot be opened.

import type { Message } from '../base/contract.ts'
import { PEER_CHANNELS_PER_PEER_MAX } from '../base/limits.ts'
import type { Carrier } from './carrier.ts'
import { type ChannelPaths, PeerChannel } from './channel.ts'
import { type LinkHandlers, type Outgoing, PeerLink, PeerQueue } from './link.ts'
import type { Presence } from './starts.ts'
import type { LinkContext } from './transport.ts'

export const BULK_TYPES: ReadonlySet<string> = new Set<Message['type']>([
  'entries',
  'snapshotChunk',
  'receiveShard',
  'copyPart',
])
/** A smaller message delays nobody, and is not worth a connection. */
const BULK_BYTES_MIN = 16 * 1024

const ignored = (): void => undefined
/** Only the main channel searches for a relay. */
const DIRECT: ChannelPaths = { relayOf: () => null, onSilent: ignored, forget: ignored }

export class BulkChannels {
  private readonly context: LinkContext
  private readonly handlers: LinkHandlers
  /** By their main channel. */
  private readonly dialled = new Map<PeerChannel, PeerChannel>()
  private readonly accepted = new Set<PeerLink>()

  constructor(context: LinkContext, handlers: LinkHandlers) {
    this.context = context
    this.handlers = {
      ...handlers,
      // A ping behind a copy says nothing about the link.
      onRoundTrip: ignored,
      onClosed: (link, failure) => {
        this.accepted.delete(link)
        handlers.onClosed(link, failure)
      },
    }
  }

  /** Chooses the channel for a message of the BULK_TYPES. */
  channelFor({ type, size }: Outgoing, main: PeerChannel): PeerChannel {
    const { locator } = this.context.network
    const carrier = main.link?.carrier ?? locator.find(main.to.url, 'main')?.connection
    if (carrier?.lane !== 'main') return main
    const known = this.dialled.get(main)
    // A small chunk must not overtake the large ones of its copy. Small entries are sent alone.
    if (size < BULK_BYTES_MIN && (known === undefined || type === 'entries')) return main
    const channel = known ?? this.create(main)
    main.open()
    channel.open()
    return channel.hasFailed ? main : channel
  }

  accept(presence: Presence, carrier: Carrier): void {
    const earlier = [...this.accepted].filter(link => link.presence === presence)
    const link = new PeerLink(presence, carrier, new PeerQueue(), this.handlers)
    this.accepted.add(link)
    if (earlier.length >= PEER_CHANNELS_PER_PEER_MAX) earlier[0]?.destroy(null)
    link.listen()
  }

  sweep(): void {
    for (const [main, channel] of this.dialled) if (!channel.sweep()) this.dialled.delete(main)
  }

  close(graceMs: number): void {
    for (const channel of this.dialled.values()) channel.close(graceMs)
    for (const link of this.accepted) link.end(graceMs)
  }

  private create(main: PeerChannel): PeerChannel {
    const to = { ...main.to, lane: 'bulk' } as const
    const channel = new PeerChannel(to, this.context, this.handlers, DIRECT, {
      onDialFailed: ignored,
      probe: async () => true,
    })
    this.dialled.set(main, channel)
    return channel
  }
}
