// Carries messages and passed-on requests between replicas, over channels (channels.ts) or as
// one POST each (post/). Every node accepts both at any time; `mode` says how this one sends.
// Best effort: what is lost is said again by the core, and nothing here throws to a sender.

import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { PeerCaller, Unreachable } from '../base/backend.ts'
import type { Address, Message, Sender } from '../base/contract.ts'
import type { CallSchema } from '../base/schema.ts'
import { PeerCalls, WITHOUT_EFFECT, wasNotSent } from './calls.ts'
import type { PeerState } from './channel.ts'
import { type Destination, PeerChannels } from './channels.ts'
import { createPeerCounters, type PeerCounters, strangenessOf } from './counters.ts'
import { CHANNEL_PATH, CHANNEL_PROTOCOL, type PeerTls } from './dial.ts'
import {
  answererHeaders,
  checkPeer,
  FRAMES_VERSION,
  type PeerHeaders,
  type PeerIdentity,
  type PeerTokens,
  type Range,
  type Speaker,
  speaksFrames,
  TWIN_STATUS,
} from './identity.ts'
import { wireOf } from './messages.ts'
import { PeerPosts } from './post/posts.ts'
import { type PostAnswer, PostReceiver, refusal } from './post/receiver.ts'
import { type PeerNote, Reach, type Refused, refusedNote } from './reach.ts'
import { admits, NO_PASTS, OLD, type Pasts } from './rollback-detection.ts'
import { OWN_START, PeerStarts } from './starts.ts'

export type { PeerTokens } from './identity.ts'
export { type PeerNote, refusedNote } from './reach.ts'
export { type KnownStart, NO_PASTS, type Pasts } from './rollback-detection.ts'

export type TransportMode = 'channel' | 'post'

export type TransportOptions<Request, Reply> = {
  readonly self: Sender
  /** The id of this process, where tests have several in one. */
  readonly start?: string
  /** Peers of another cluster are turned away. */
  readonly cluster: string
  readonly peerTokens: PeerTokens
  /** See PeerIdentity; 0 where it is left out. */
  readonly leastRules?: () => number
  readonly mode: TransportMode
  /** What this kind of replica is asked: `shardkvCalls` or `shardmasterCalls`. */
  readonly calls: CallSchema<Request, Reply>
  readonly tls?: PeerTls | null
  /** Base URL of a replica, null when unknown. Asked at each send: cheap. */
  resolve(address: Address): string | null
  onMessage(from: Sender, message: Message): void
  /** A request that another replica passes on. `done` may be called late, or never. */
  onCall(request: Request, done: (reply: Reply) => void, from: Sender): void
  /** An answered ping or post, for histograms. */
  onRoundTrip?(peer: Address, micros: number): void
  /** A peer is there whose build knows these rules; told again when they are others. */
  onRules?(peer: Address, rules: Range): void
  /** What an operator should know of peers. May come often, and say the same. */
  onNote?(note: PeerNote): void
  /**
   * A data directory is used by two processes: that of this peer, which was turned away here, or,
   * with null, this process's own, which a peer turned away.
   */
  onTwin?(peer: Sender | null): void
  /** What is known of starts: see rollback-detection.ts. */
  readonly pasts?: Pasts
  /** A peer remembers more of this process's data directory than that holds: it must not vote. */
  onOld?(): void
}

/** What the parts of a transport stand on. */
export type SharedBy<Request, Reply> = Required<TransportOptions<Request, Reply>> & {
  readonly identity: PeerIdentity
  readonly counters: PeerCounters
  readonly reach: Reach
  readonly starts: PeerStarts
}

/** … where requests do not matter. */
export type Shared = Pick<
  SharedBy<unknown, unknown>,
  'identity' | 'tls' | 'counters' | 'reach' | 'starts' | 'pasts' | 'onNote' | 'onTwin' | 'onOld'
>

const OTHER_FRAMES = {
  status: 400,
  detail: `this node supports frames of version ${FRAMES_VERSION}`,
}
/** What every release understands by POST. */
const POSTED_WIRE = 3

export class Transport<Request, Reply> implements PeerCaller<Request, Reply> {
  /** Live figures; not to be changed. */
  readonly counters = createPeerCounters()
  private readonly shared: SharedBy<Request, Reply>
  private readonly calls = new PeerCalls<Reply>()
  private readonly channels: PeerChannels<Request, Reply>
  private readonly posts: PeerPosts<Request, Reply>
  private readonly receiver: PostReceiver<Request, Reply>
  private isClosed = false

  constructor(options: TransportOptions<Request, Reply>) {
    const { counters } = this
    const ignored = () => {}
    const { start = OWN_START, leastRules = () => 0, tls = null, pasts = NO_PASTS } = options
    const { onNote = ignored, onRules = ignored, onTwin = ignored, onRoundTrip = ignored } = options
    const { onOld = ignored } = options
    const { self, cluster, peerTokens } = options
    const votes = () => pasts.witness?.histories()
    const starts = new PeerStarts(peer => {
      counters.failures.twin += 1
      onTwin(peer)
    })
    this.shared = {
      ...options,
      ...{ start, leastRules, tls, onNote, onRules, onTwin, onRoundTrip, counters, starts },
      ...{ pasts, onOld },
      identity: { self, start, cluster, peerTokens, leastRules, count: pasts.count, votes },
      reach: new Reach(onNote, onRules),
    }
    this.channels = new PeerChannels(this.shared, this.calls)
    this.posts = new PeerPosts(this.shared)
    this.receiver = new PostReceiver(this.shared, this.calls)
  }

  /** Never throws. What is sent in one turn leaves together, at its end or at `flush`. */
  send(to: readonly Address[], message: Message): void {
    if (this.isClosed) return
    const { self, mode, onMessage, resolve } = this.shared
    const remote: Address[] = []
    const byChannel: Destination[] = []
    for (const address of to) {
      if (this.isSelf(address)) onMessage(self, message)
      else if (this.wasTooOld(address)) byChannel.push(this.recheck(address))
      else if (!this.receiver.answer(address, message)) remote.push(address)
    }
    // What the first release does not know goes by channel, where it is known who speaks.
    const isPosted = mode === 'post' && wireOf(message.type) <= POSTED_WIRE
    for (const address of remote) {
      const url = resolve(address)
      // Who has no URL may still have a channel open to us.
      if (isPosted && url !== null) this.posts.send(address, url, message)
      else byChannel.push({ address, url })
    }
    const item = byChannel.length === 0 ? null : this.channels.encode(message, null)
    if (item !== null) for (const to of byChannel) this.channels.send(to, item)
  }

  flush(): void {
    this.channels.flush()
  }

  /** Connects to them, so that each side knows of the other's start, even where they have nothing to say. */
  meet(peers: readonly Address[]): void {
    for (const peer of peers) {
      const url = this.isSelf(peer) ? null : this.shared.resolve(peer)
      if (url !== null) this.channels.open(peer, url)
    }
  }

  call(
    target: Address | { readonly url: string },
    request: Request,
    timeoutMs: number,
  ): Promise<Reply | Unreachable> {
    const { leastRules, calls, mode } = this.shared
    // A stopping node forwards requests that its own replica has not checked.
    const refusal = calls.refusalAt?.(leastRules(), request) ?? null
    if (refusal !== null) return Promise.resolve(refusal)
    // Only at cluster version 0 can a peer run the first release.
    const plain = leastRules() === 0 ? (calls.forWire3?.(request) ?? null) : null
    if (plain === null) return this.callOnce(target, request, timeoutMs)
    if (mode === 'post') return this.callOnce(target, plain, timeoutMs)
    // A channel knows its peer's version, and fails a call that is too new without sending it.
    const endsAt = performance.now() + timeoutMs
    return this.callOnce(target, request, timeoutMs).then(reply => {
      const leftMs = endsAt - performance.now()
      return wasNotSent(reply) && leftMs >= 1 ? this.callOnce(target, plain, leftMs) : reply
    })
  }

  private callOnce(
    target: Address | { readonly url: string },
    request: Request,
    timeoutMs: number,
  ): Promise<Reply | Unreachable> {
    if (this.isClosed) return Promise.resolve(WITHOUT_EFFECT)
    const { calls, channels, counters, posts } = this
    const { self, mode, onCall, resolve } = this.shared
    const address = 'url' in target ? null : target
    if (address !== null && this.isSelf(address)) return calls.run(timeoutMs, request, self, onCall)
    const url = 'url' in target ? target.url : resolve(target)
    if (mode === 'post' && url !== null) return posts.call({ address, url }, request, timeoutMs)
    const start = (id: number) => {
      if (!channels.call({ address, url }, id, request)) calls.fail(id)
    }
    return calls.open(timeoutMs, start, () => {
      counters.failures.timeout += 1
    })
  }

  /** `Upgrade: shardglass-peer` on `/peer/channel`. Takes the socket over, or refuses and ends it. */
  handleUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { headers, url } = request
    const { identity, starts, onNote } = this.shared
    const isChannel = url === CHANNEL_PATH && headers.upgrade?.toLowerCase() === CHANNEL_PROTOCOL
    if (!isChannel) return this.refuse(socket, 404, 'no such channel')
    if (this.isClosed) return this.refuse(socket, 503, 'stopping')
    const checked = checkPeer(identity, headers)
    const refuse = (refused: Refused): void => {
      onNote(refusedNote(refused, headers, request.socket.remoteAddress ?? null))
      this.refuse(socket, refused.status, refused.detail)
    }
    if (checked.type === 'refused') return refuse(checked)
    if (!speaksFrames(headers)) return refuse(OTHER_FRAMES)
    const onError = () => socket.destroy()
    socket.on('error', onError) // it may have to wait
    starts.admit(checked, entered => {
      if (entered === 'there')
        return this.refuse(socket, TWIN_STATUS, 'its data directory is in use by two processes')
      if (typeof entered === 'string')
        return this.refuse(socket, 503, 'its previous process may still be running')
      if (this.isOld(checked)) {
        starts.leave(entered, null)
        return refuse(OLD)
      }
      if (socket.destroyed || this.isClosed) {
        starts.leave(entered, null)
        return void socket.destroy()
      }
      socket.write(switchingProtocols(answererHeaders(identity, checked.from)))
      this.channels.accept(entered, socket, head)
      socket.off('error', onError)
    })
  }

  /** `POST /peer/{type}`. Never rejects. */
  handlePost(type: string, headers: PeerHeaders, body: Uint8Array): Promise<PostAnswer> {
    return this.receiver.handle(type, headers, body)
  }

  /** The peers with which this side has a channel of its own. */
  peers(): readonly PeerState[] {
    return this.channels.states()
  }

  /** The rules that the peer's build knew when it was last met; null: it never was. */
  rulesOf(peer: Address): Range | null {
    return this.shared.reach.rulesOf(peer)
  }

  /** Sends what waits, then closes all connections; open calls end as unreachable. */
  close(): void {
    if (this.isClosed) return
    this.isClosed = true
    this.channels.close()
    this.posts.close()
    this.receiver.close()
    this.calls.close()
  }

  /**
   * A peer's version is certain only for one connection: it may have been upgraded since, even behind
   * a connection that still looks open. So the message waits for a new handshake, which decides.
   */
  private recheck(address: Address): Destination {
    this.shared.starts.disconnect(address, 'tooOld')
    return { address, url: this.shared.resolve(address) }
  }

  /** When it was last seen, it did not support the cluster version that is required now. */
  private wasTooOld(address: Address): boolean {
    const rules = this.rulesOf(address)
    return rules !== null && rules.to < this.shared.leastRules()
  }

  /** Only of its own group is anything remembered: nobody else counts its vote. */
  private isOld(speaker: Speaker): boolean {
    const { self, pasts } = this.shared
    return speaker.from.gid === self.gid && !admits(pasts, speaker)
  }

  private isSelf(address: Address): boolean {
    const { gid, replica } = this.shared.self
    return address.gid === gid && address.replica === replica
  }

  private refuse(socket: Duplex, status: number, detail: string): void {
    if (status !== TWIN_STATUS) this.counters.failures[strangenessOf(status)] += 1
    const { headers, body } = refusal(status, detail)
    const length = Buffer.byteLength(body)
    const head = `HTTP/1.1 ${status} Refused\r\nConnection: close\r\nContent-Length: ${length}\r\n`
    socket.on('error', () => socket.destroy())
    socket.end(`${head}Content-Type: ${headers['content-type']}\r\n\r\n${body}`)
    socket.resume()
  }
}

function switchingProtocols(headers: Readonly<Record<string, string>>): string {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  const head = `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${CHANNEL_PROTOCOL}\r\n`
  return `${head}${lines.join('')}\r\n`
}
