// Carries messages and forwarded requests between replicas, over long-lived connections called
// channels (channels.ts) or as one POST each (post/). Every node accepts both; `mode` selects how
// it sends. Delivery is best effort: the core resends what is lost, and sending never throws.

import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import type { PeerCaller, Requester, Unreachable } from '../base/backend.ts'
import type { Address, Message, Sender } from '../base/contract.ts'
import { PEER_RESPONSE_MS_MIN } from '../base/limits.ts'
import type { CallSchema } from '../base/schema.ts'
import type { TlsSessions } from '../client/connection/tls-sessions.ts'
import { type Applicant, socketApplicant, streamApplicant } from './applicant.ts'
import { PeerCalls, WITHOUT_EFFECT } from './calls.ts'
import type { PeerState } from './channel.ts'
import { PeerChannels } from './channels.ts'
import { createPeerCounters, failureOfStatus, type PeerCounters } from './counters.ts'
import {
  CHANNEL_PATH,
  CHANNEL_PROTOCOL,
  CONNECTION_PATH,
  LANE,
  type PeerTls,
  RELAY_PATH,
} from './dial.ts'
import type { FailureMonitors } from './failure-monitor.ts'
import { FRONT_PATH } from './front/frames.ts'
import { type OnFrontBatch, ServedChannels } from './front/served-channels.ts'
import {
  checkPeer,
  DUPLICATE_STATUS,
  FRAMES_VERSION,
  ID_IN_USE,
  ownHeaders,
  type PeerHeaders,
  type PeerHello,
  type PeerIdentity,
  type PeerTokens,
  type Range,
  speaksFrames,
} from './identity.ts'
import type { Outgoing } from './link.ts'
import type { LinkMonitor, Measuring } from './links/monitor.ts'
import { PeerPosts } from './post/posts.ts'
import { type PostAnswer, PostReceiver, refusal } from './post/receiver.ts'
import { type PeerNote, Reachability, type Refused, refusedNote } from './reachability.ts'
import { HEALTH_PATH, VIA } from './relay.ts'
import { admits, NO_START_COUNTS, ROLLED_BACK, type StartCounts } from './rollback-detection.ts'
import type { StreamRequest } from './shared/control.ts'
import { PeerNetwork } from './shared/network.ts'
import { SharedRequests } from './shared/requests.ts'
import type { Stream } from './shared/stream.ts'
import { OWN_START, PeerStarts } from './starts.ts'

export { CHANNEL_PATH, CHANNEL_PROTOCOL, CONNECTION_PATH, RELAY_PATH } from './dial.ts'
export { FRONT_PATH } from './front/frames.ts'
export type { OnFrontBatch } from './front/served-channels.ts'
export { ID_IN_USE, type PeerTokens } from './identity.ts'
export { type PeerNote, refusedNote } from './reachability.ts'
export { type KnownStart, NO_START_COUNTS, type StartCounts } from './rollback-detection.ts'
export { PeerNetwork } from './shared/network.ts'

export type TransportMode = 'channel' | 'post'

/** A peer that connects from the IP address `from`, and does not respond at its replica's `url`. */
export type Stray = { readonly from: string; readonly url: string }

export type TransportOptions<Request, Reply> = {
  readonly self: Sender
  /** The random id of the node's run; default one for the whole process. */
  readonly start?: string
  /** The cluster's name. Peers that send another name are rejected. */
  readonly cluster: string
  readonly peerTokens: PeerTokens
  /** The cluster version that peers must support (see PeerIdentity); default 0. */
  readonly leastRules?: () => number
  /** See PeerIdentity; default false. */
  readonly isListed?: boolean
  readonly mode: TransportMode
  /** Shared by the transports of one process; default one of its own. */
  readonly network?: PeerNetwork
  /** Send POSTs over shared connections where the peer has them; default false. */
  readonly sharesPosts?: boolean
  /** The schema of forwarded requests: `shardkvCalls` or `shardmasterCalls`. */
  readonly calls: CallSchema<Request, Reply>
  readonly tls?: PeerTls | null
  /** A replica's base URL, or null if unknown. Called on every send, so it must be cheap. */
  resolve(address: Address): string | null
  /** The base URLs of the cluster's nodes, by group. Without them nothing is relayed (paths.ts). */
  groups?(): readonly (readonly string[])[]
  /** Without this, the transport measures no links. */
  readonly measuring?: Measuring | null
  onMessage(from: Sender, message: Message): void
  /** Serves a request that another replica forwards. `done` may be called late, or never. */
  onCall(request: Request, done: (reply: Reply) => void, from: Sender, requester?: Requester): void
  /** Serves the batches of etcd fronts. Without it their channels are refused. */
  readonly onFrontBatch?: OnFrontBatch | null
  /** Reports the round-trip time of an answered ping or POST, for histograms. */
  onRoundTrip?(peer: Address, micros: number): void
  /** Reports the cluster versions that a peer supports, at first contact and when they change. */
  onRules?(peer: Address, rules: Range): void
  /** Reports a lost, recovered or rejected peer. The same note may repeat often. */
  onNote?(note: PeerNote): void
  /**
   * Reports that two processes use one data directory. `peer` is the duplicate that this process
   * rejected, or null if a peer rejected this process as the duplicate.
   */
  onDuplicate?(peer: Sender | null): void
  /** The start counts that detect a rollback (rollback-detection.ts). */
  readonly startCounts?: StartCounts
  /** A peer has found the local data directory rolled back. This replica must not vote. */
  onRolledBack?(): void
}

/** The options and state that all parts of a transport share. */
export type TransportContext<Request, Reply> = Required<TransportOptions<Request, Reply>> & {
  readonly identity: PeerIdentity
  readonly counters: PeerCounters
  readonly reachability: Reachability
  readonly starts: PeerStarts
  readonly sessions: TlsSessions
  readonly monitors: FailureMonitors
  readonly requests: SharedRequests
}

/** The part of the context that does not depend on the request type. */
export type LinkContext = Pick<
  TransportContext<unknown, unknown>,
  | 'identity'
  | 'tls'
  | 'counters'
  | 'reachability'
  | 'starts'
  | 'sessions'
  | 'monitors'
  | 'network'
  | 'requests'
  | 'startCounts'
  | 'onNote'
  | 'onDuplicate'
  | 'onRolledBack'
>

const OTHER_FRAMES = {
  status: 400,
  detail: `this node supports frames of version ${FRAMES_VERSION}`,
}
const POST_PATH = /^\/peer\/([A-Za-z]{1,40})$/

export class Transport<Request, Reply> implements PeerCaller<Request, Reply> {
  /** Live counters. Callers must only read them. */
  readonly counters = createPeerCounters()
  /** Writes the queued frames of all replicas of the process. */
  readonly flush: () => void
  private readonly context: TransportContext<Request, Reply>
  private readonly calls = new PeerCalls<Reply>()
  private readonly channels: PeerChannels<Request, Reply>
  private readonly posts: PeerPosts<Request, Reply>
  private readonly receiver: PostReceiver<Request, Reply>
  private readonly fronts: ServedChannels | null
  /** The id by which streams name this transport. */
  private readonly endpoint: string
  private isClosed = false

  constructor(options: TransportOptions<Request, Reply>) {
    const { counters } = this
    const ignored = () => {}
    const {
      start = OWN_START,
      leastRules = () => 0,
      tls = null,
      startCounts = NO_START_COUNTS,
    } = options
    const {
      onNote = ignored,
      onRules = ignored,
      onDuplicate = ignored,
      onRoundTrip = ignored,
    } = options
    const { onRolledBack = ignored, isListed = false, groups = () => [] } = options
    const { self, cluster, peerTokens, measuring = null, onFrontBatch = null } = options
    const votes = () => startCounts.witness?.histories()
    const starts = new PeerStarts(peer => {
      counters.failures.twin += 1
      onDuplicate(peer)
    })
    const { network = new PeerNetwork(), sharesPosts = false } = options
    const { sessions, monitors, locator } = network
    const { count } = startCounts
    const identity = { self, start, cluster, peerTokens, leastRules, count, votes, isListed }
    this.context = {
      ...options,
      ...{ start, leastRules, tls, onNote, onRules, onDuplicate, onRoundTrip, counters, starts },
      ...{ startCounts, onRolledBack, isListed, groups, measuring, onFrontBatch },
      ...{ identity, network, sharesPosts, sessions, monitors },
      reachability: new Reachability(onNote, onRules),
      requests: new SharedRequests(locator, { identity, tls, sessions, monitors }),
    }
    this.flush = network.outbox.flush
    this.channels = new PeerChannels(this.context, this.calls)
    this.posts = new PeerPosts(this.context, url => this.channels.relay.probe(url, null))
    this.receiver = new PostReceiver(this.context, this.calls)
    this.fronts = onFrontBatch && new ServedChannels(onFrontBatch)
    this.endpoint = network.join({
      peerTokens,
      onRequest: (request, stream, from) => this.handleStream(request, stream, from),
      sweep: sweeps => this.channels.sweep(sweeps),
    })
  }

  /**
   * Sends a message to each address, and never throws. The messages of one event-loop turn leave
   * together, at its end or at `flush`.
   */
  send(to: readonly Address[], message: Message): void {
    this.queue(to, message)
    this.context.network.outbox.flushAfterTick()
  }

  /** Like `send`, for a message that can wait for those of the turn's other timers and sockets. */
  sendAfterTurn(to: readonly Address[], message: Message): void {
    this.queue(to, message)
    this.context.network.outbox.flushAfterTurn()
  }

  /** Like `send`, for a caller that calls `flush` itself. */
  readonly queue = (to: readonly Address[], message: Message): void => {
    if (this.isClosed) return
    const { channels } = this
    const { mode, resolve } = this.context
    const mayPost = mode === 'post' || this.receiver.awaitingAnswer > 0
    let item: Outgoing | null | undefined
    for (const address of to) {
      const ready = mayPost ? null : channels.readyTo(address)
      if (ready === null && this.sendOtherwise(address, message)) continue
      if (item === undefined) item = channels.encode(message, null)
      if (item !== null)
        channels.send(ready ?? channels.routeTo({ address, url: resolve(address) }), item)
    }
  }

  /** Sends to this replica, by POST, or as the response to one. False if a channel is needed. */
  private sendOtherwise(address: Address, message: Message): boolean {
    const { self, mode, onMessage, resolve } = this.context
    if (this.isSelf(address)) {
      onMessage(self, message)
      return true
    }
    if (this.dropIfTooOld(address)) return false
    if (this.receiver.answer(address, message)) return true
    // A peer without a known URL may still have a channel open to this process.
    const url = mode === 'post' ? resolve(address) : null
    if (url !== null) this.posts.send(address, url, message)
    return url !== null
  }

  /**
   * Connects to the peers even without messages to send, so that the handshake lets each side
   * detect a rolled-back directory on the other.
   */
  meet(peers: readonly Address[]): void {
    for (const peer of peers) {
      const url = this.isSelf(peer) ? null : this.context.resolve(peer)
      if (url !== null) this.channels.open(peer, url)
    }
  }

  call(
    target: Address | { readonly url: string },
    request: Request,
    timeoutMs: number,
    requester?: Requester,
  ): Promise<Reply | Unreachable> {
    // Reject a request that the cluster version does not allow yet. A stopping node forwards
    // requests that its own replica has not checked.
    const refusal = this.context.calls.refusalAt?.(this.context.leastRules(), request) ?? null
    if (refusal !== null) return Promise.resolve(refusal)
    if (this.isClosed) return Promise.resolve(WITHOUT_EFFECT)
    const { calls, channels, counters, posts } = this
    const { self, mode, onCall, resolve } = this.context
    const address = 'url' in target ? null : target
    if (address !== null && this.isSelf(address))
      return calls.run(timeoutMs, request, self, onCall, requester)
    const url = 'url' in target ? target.url : resolve(target)
    if (mode === 'post' && url !== null)
      return posts.call({ address, url }, request, timeoutMs, requester)
    const start = (id: number) => {
      if (!channels.call({ address, url }, id, request, requester)) calls.fail(id)
    }
    return calls.open(timeoutMs, start, () => {
      counters.failures.timeout += 1
    })
  }

  /**
   * Handles `Upgrade: shardglass-peer`. Takes over the socket, or sends a rejection and closes it.
   * Calls `onShared` if the socket now serves the whole process, and must outlive its port.
   */
  handleUpgrade(
    request: IncomingMessage,
    socket: Duplex,
    head: Buffer,
    onShared?: () => void,
  ): void {
    const { headers, url } = request
    if (url === RELAY_PATH && !this.isClosed) return this.channels.relay.accept(request, socket)
    const applicant = socketApplicant({ request, socket, head })
    const lane = headers[LANE]
    const isShared = lane === 'main' || lane === 'bulk'
    const isFront = url === FRONT_PATH && this.fronts !== null
    const isPath = url === CHANNEL_PATH || ((url === CONNECTION_PATH || isFront) && isShared)
    if (this.isClosed) return this.refuse(applicant, 503, 'stopping')
    if (!isPath || headers.upgrade?.toLowerCase() !== CHANNEL_PROTOCOL)
      return this.refuse(applicant, 404, 'no such channel')
    if (!isShared) return this.admit(applicant)
    // A front has no identity to check beyond the token and the certificate that brought it here.
    if (!isFront && this.check(applicant) === null) return
    onShared?.()
    this.context.network.accept(this.endpoint, lane, { request, socket, head })
  }

  private handleStream(request: StreamRequest, stream: Stream, from: string | null): void {
    const { path, headers, body } = request
    if (path === FRONT_PATH && this.fronts) return this.fronts.accept(request, stream, from)
    if (path === CHANNEL_PATH) return this.admit(streamApplicant(stream, headers, from))
    if (path === HEALTH_PATH) return stream.respond({ status: 200, headers: {}, body: '' })
    const type = POST_PATH.exec(path)?.[1]
    if (type === undefined) return stream.respond(refusal(404, 'there is no such message'))
    void this.handlePost(type, headers, Buffer.from(body)).then(answer =>
      this.isClosed ? stream.end() : stream.respond(answer),
    )
  }

  /** Authenticates and identifies a peer. Returns null after rejecting it. */
  private check(applicant: Applicant): PeerHello | null {
    const checked = checkPeer(this.context.identity, applicant.headers)
    if (checked.type === 'sender' && speaksFrames(applicant.headers)) return checked
    this.refuseWithNote(applicant, checked.type === 'refused' ? checked : OTHER_FRAMES)
    return null
  }

  /** Runs the handshake of a channel, which is the same on a socket and on a stream. */
  private admit(applicant: Applicant): void {
    const { identity, starts, resolve } = this.context
    const hello = this.check(applicant)
    if (hello === null) return
    starts.admit(hello, resolve(hello.from), entered => {
      if (entered === 'occupied') return this.refuseWithNote(applicant, ID_IN_USE)
      if (entered === 'there')
        return this.refuse(
          applicant,
          DUPLICATE_STATUS,
          'its data directory is in use by two processes',
        )
      if (typeof entered === 'string')
        return this.refuse(applicant, 503, 'its previous process may still be running')
      if (this.isRolledBack(hello)) {
        starts.leave(entered, null)
        return this.refuseWithNote(applicant, ROLLED_BACK)
      }
      if (applicant.isGone() || this.isClosed) {
        starts.leave(entered, null)
        return applicant.drop()
      }
      entered.from = applicant.from
      const isRelayed = applicant.headers[VIA] !== undefined
      this.channels.accept(entered, applicant.accept(ownHeaders(identity, hello.from)), isRelayed)
      if (isRelayed) this.channels.suspect(hello.from)
    })
  }

  /** Handles `POST /peer/{type}`. The promise never rejects. */
  handlePost(type: string, headers: PeerHeaders, body: Uint8Array): Promise<PostAnswer> {
    if (`/peer/${type}` === RELAY_PATH) return this.channels.relay.serveProbe(headers)
    return this.receiver.handle(type, headers, body)
  }

  get links(): Pick<LinkMonitor, 'report' | 'groupStates'> {
    return this.channels.monitor
  }

  /** The peers to which this process has dialled a channel. */
  peers(): readonly PeerState[] {
    return this.channels.states()
  }

  /**
   * Describes a peer that expects to be reached at its replica's URL, but was not. Null for any
   * other peer, and when sending by POST, which reaches a peer only at that URL.
   */
  strayOf(peer: Sender): Stray | null {
    const { starts, resolve, mode } = this.context
    const presence = starts.presenceOf(peer)
    if (mode === 'post' || presence?.isListed !== true) return null
    const url = resolve(peer)
    if (url === null || presence.reachedAt === url) return null
    return { from: presence.from ?? presence.reachedAt ?? '?', url }
  }

  /** The cluster versions that the peer supported at its last contact, or null before the first. */
  rulesOf(peer: Address): Range | null {
    return this.context.reachability.rulesOf(peer)
  }

  /**
   * Sends the queued frames, unless `isAbrupt`, then closes all channels. Pending calls end as
   * unreachable.
   */
  close({ isAbrupt = false } = {}): void {
    if (this.isClosed) return
    this.isClosed = true
    const graceMs = isAbrupt ? 0 : PEER_RESPONSE_MS_MIN
    this.channels.close(graceMs)
    this.fronts?.close()
    this.posts.close()
    this.receiver.close()
    this.calls.close()
    this.context.requests.close()
    this.context.network.leave(this.endpoint, graceMs)
  }

  /**
   * Disconnects a peer that, at its last contact, lacked the cluster version that is required now.
   * It may have been upgraded since, even behind a connection that still looks open, and only a new
   * handshake can tell.
   */
  private dropIfTooOld(address: Address): boolean {
    const { reachability, leastRules, starts } = this.context
    const rules = reachability.rulesOf(address)
    if (rules === null || rules.to >= leastRules()) return false
    starts.disconnect(address, 'tooOld')
    return true
  }

  /**
   * Whether the peer's directory was rolled back. Only peers of the local group are checked, since
   * this replica counts no other votes.
   */
  private isRolledBack(hello: PeerHello): boolean {
    const { self, startCounts } = this.context
    return hello.from.gid === self.gid && !admits(startCounts, hello)
  }

  private isSelf(address: Address): boolean {
    const { gid, replica } = this.context.self
    return address.gid === gid && address.replica === replica
  }

  private refuseWithNote(applicant: Applicant, refused: Refused): void {
    this.context.onNote(refusedNote(refused, applicant.headers, applicant.from))
    this.refuse(applicant, refused.status, refused.detail)
  }

  private refuse(applicant: Applicant, status: number, detail: string): void {
    if (status !== DUPLICATE_STATUS) this.counters.failures[failureOfStatus(status)] += 1
    applicant.refuse(refusal(status, detail))
  }
}
