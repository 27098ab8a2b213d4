// A network between real processes that loses requests and replies, cuts pairs and makes nodes
// deaf. Each node is known to all others, and to clients, by the URL of a proxy of its own in here;
// the sender is identified by the peer headers. HTTP requests are lost as in the course: the connection
// ends without an answer, before the request arrived or after it was carried out. A peer channel
// loses single frames.

import {
  createServer,
  Agent as HttpAgent,
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { CHANNEL_PATH } from '../../../server/network/dial.ts'
import { FrameReader } from '../../../server/network/frame.ts'
import { PAXOS_MESSAGES } from '../../../server/paxos/message.ts'
import { SHARDKV_MESSAGES } from '../../../server/shardkv/wire/message.ts'
import { nodeName } from '../cluster/topology.ts'
import { Random } from '../random.ts'

/** The course's unreliable server: 10 % of requests are lost, and 18 % of all replies. */
export const COURSE_LOSS: Loss = { request: 0.1, reply: 0.2 }
const NO_LOSS: Loss = { request: 0, reply: 0 }

/** Probabilities; `reply` is of those requests that arrive. */
export type Loss = { readonly request: number; readonly reply: number }

/** Clients all have this name. */
export const CLIENT = 'client'

/** The frame kinds of accepted, heartbeatReply and callReply. */
const BINARY_REPLIES = [2, 4, 6]
const REPLIES = [
  'callReply',
  ...Object.values({ ...PAXOS_MESSAGES, ...SHARDKV_MESSAGES }).flatMap(({ answers }) => answers),
]

type Target = { readonly name: string; readonly port: number }

export class FaultyNetwork {
  /** Requests carried, and requests and replies lost, for tests that must have had faults. */
  readonly counts = { carried: 0, lostRequests: 0, lostReplies: 0, blocked: 0 }
  private readonly random: Random
  private readonly agent = new HttpAgent({ keepAlive: true, maxFreeSockets: 64 })
  private readonly servers: Server[] = []
  private readonly sockets = new Set<Socket>()
  /** Connections whose request gets no answer until the network heals. */
  private readonly hung = new Set<Socket>()
  /** The open channels, by the socket of the node that dialled. */
  private readonly channels = new Map<Socket, readonly [from: string, to: string]>()
  private loss = NO_LOSS
  private isBlocked: (from: string, to: string) => boolean = () => false
  private blockedHow: 'refused' | 'hung' = 'refused'

  constructor(seed: number) {
    this.random = new Random(seed, 'network')
  }

  /** Opens the proxy of a node. Returns the base URL that others are to use. */
  async open(target: Target): Promise<string> {
    const server = createServer({ keepAliveTimeout: 120_000 }, (incoming, outgoing) =>
      this.carry(target, incoming, outgoing),
    )
    server.on('upgrade', incoming => this.carryChannel(target, incoming))
    server.on('connection', socket => {
      this.sockets.add(socket)
      socket.on('close', () => this.sockets.delete(socket))
    })
    this.servers.push(server)
    await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
    const { port } = server.address() as AddressInfo
    return `http://127.0.0.1:${port}`
  }

  /** All traffic, that of clients too. */
  lose(loss: Loss): void {
    this.loss = loss
  }

  /** Only nodes of one part reach each other; nodes in no part, and clients, reach everyone. */
  partition(...parts: readonly (readonly string[])[]): void {
    const partOf = new Map(parts.flatMap((part, index) => part.map(name => [name, index])))
    this.block((from, to) => {
      const [left, right] = [partOf.get(from), partOf.get(to)]
      return left !== undefined && right !== undefined && left !== right
    })
  }

  /** Nobody's requests arrive, `clients` included or not; its own do, and their replies. */
  deafen(names: readonly string[], options: { clients: boolean; how?: 'refused' | 'hung' }): void {
    this.block((from, to) => names.includes(to) && (options.clients || from !== CLIENT))
    this.blockedHow = options.how ?? 'refused'
  }

  /** Nothing gets to these nodes, and nothing from them anywhere. */
  isolate(names: readonly string[]): void {
    this.block((from, to) => names.includes(to) || names.includes(from))
  }

  /** All arrives again, and nothing is lost. */
  heal(): void {
    this.loss = NO_LOSS
    this.block(() => false)
  }

  async close(): Promise<void> {
    for (const socket of this.sockets) socket.destroy()
    this.agent.destroy()
    await Promise.all(this.servers.map(server => new Promise(done => server.close(done))))
  }

  private block(isBlocked: (from: string, to: string) => boolean): void {
    this.isBlocked = isBlocked
    this.blockedHow = 'refused'
    for (const socket of this.hung) socket.destroy()
    this.hung.clear()
    for (const [socket, ends] of this.channels) if (isBlocked(...ends)) socket.destroy()
  }

  /** Refuses or holds the connection if its way is cut. */
  private blocks(from: string, to: string, socket: Socket): boolean {
    if (!this.isBlocked(from, to)) return false
    this.counts.blocked += 1
    if (this.blockedHow === 'hung') this.hung.add(socket)
    else socket.destroy()
    return true
  }

  private carryChannel({ name, port }: Target, { url, headers, socket }: IncomingMessage): void {
    const from = senderOf(headers)
    socket.on('error', () => undefined).on('end', () => socket.destroy())
    // A relay would lead around the cut.
    if (url !== CHANNEL_PATH) return void socket.destroy()
    if (this.blocks(from, name, socket)) return
    this.channels.set(socket, [from, name])
    const node = connect({ host: '127.0.0.1', port, noDelay: true })
    const lines = Object.entries(headers).map(([field, value]) => `${field}: ${value}\r\n`)
    node.write(`GET ${url} HTTP/1.1\r\n${lines.join('')}\r\n`)
    node.on('error', () => undefined).on('close', () => socket.end())
    socket.on('close', () => {
      this.channels.delete(socket)
      node.destroy()
    })
    socket.on('data', this.framesTo(node))
    node.once('data', bytes => {
      const isOpen = String(bytes).startsWith('HTTP/1.1 101')
      const onData = isOpen ? this.framesTo(socket) : rest => socket.write(rest)
      const headBytes = bytes.indexOf('\r\n\r\n') + 4
      socket.write(bytes.subarray(0, headBytes))
      onData(bytes.subarray(headBytes))
      node.on('data', onData)
    })
  }

  /** Returns a listener for a channel's bytes, which passes on the frames that are not lost. */
  private framesTo(socket: Socket): (bytes: Buffer) => void {
    const reader = new FrameReader()
    const onFrame = (frame: Buffer): void => {
      if (this.isLost(frame)) return
      const length = Buffer.alloc(4)
      length.writeUInt32LE(frame.length)
      socket.write(Buffer.concat([length, frame]))
    }
    return bytes => reader.push(bytes, onFrame)
  }

  /** Pings belong to the connection, and arrive as long as it stands. */
  private isLost(frame: Buffer): boolean {
    const headerBytes = frame.readUInt32LE(0)
    const { type } = headerBytes > 0 ? JSON.parse(frame.toString('utf8', 4, 4 + headerBytes)) : {}
    if (type === 'ping' || type === 'pong') return false
    const isReply = type === undefined ? BINARY_REPLIES.includes(frame[4]) : REPLIES.includes(type)
    const isLost = this.random.chance(isReply ? this.loss.reply : this.loss.request)
    if (isLost) this.counts[isReply ? 'lostReplies' : 'lostRequests'] += 1
    return isLost
  }

  private carry(target: Target, incoming: IncomingMessage, outgoing: ServerResponse): void {
    const from = senderOf(incoming.headers)
    const { socket } = incoming
    if (this.blocks(from, target.name, socket)) return
    if (this.random.chance(this.loss.request)) {
      this.counts.lostRequests += 1
      socket.destroy()
      return
    }
    const { method, url: path, headers } = incoming
    const { port } = target
    const options = { agent: this.agent, host: '127.0.0.1', port, method, path, headers }
    const forwarded = httpRequest(options, answer => {
      this.answer({ from, to: target.name }, answer, outgoing)
    })
    forwarded.on('error', () => socket.destroy())
    outgoing.on('close', () => {
      if (!outgoing.writableFinished) forwarded.destroy()
    })
    incoming.pipe(forwarded)
  }

  /** A reply that comes when its way is cut is lost too. */
  private answer(
    link: { readonly from: string; readonly to: string },
    answer: IncomingMessage,
    outgoing: ServerResponse,
  ): void {
    const isCut = this.isBlocked(link.from, link.to)
    if (isCut || this.random.chance(this.loss.reply)) {
      this.counts.lostReplies += 1
      answer.resume()
      answer.on('end', () => outgoing.destroy())
      answer.on('error', () => outgoing.destroy())
      return
    }
    this.counts.carried += 1
    answer.on('error', () => outgoing.destroy())
    outgoing.writeHead(answer.statusCode ?? 502, answer.rawHeaders)
    answer.pipe(outgoing)
  }
}

/** `sm0`, `kv1-0` … of a peer, else CLIENT. */
function senderOf(headers: IncomingHttpHeaders): string {
  const gid = headers['shardglass-gid']
  const replica = headers['shardglass-replica']
  if (gid === undefined || replica === undefined) return CLIENT
  return nodeName(Number(gid), Number(replica))
}
