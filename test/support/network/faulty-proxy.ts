// A TCP proxy in front of one node or many, which delays, throttles, stalls and resets connections.
// Its rules apply to pairs of ends. Who connects to a named node is read from the headers of the
// first request; whoever connects to an unnamed one, which may speak TLS, is CLIENT.

import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { nodeName, PEER_TOKEN } from '../cluster/topology.ts'

export const CLIENT = 'client'
/** A node that does not name itself, as in a poll for addresses. Any cut between nodes may hit it. */
const SOME_NODE = 'some node'
const TICK_MS = 20

export type Target = { readonly port: number; readonly host?: string; readonly name?: string }

/** With `isOneWay`, open connections still deliver from `to` to `from`. */
export type Cut = { readonly from: string; readonly to: string; readonly isOneWay?: boolean }

export type Connection = {
  readonly socket: Socket
  /** The sender of the request, even if another node relays it. */
  origin: string
  readonly to: string
  stalled: 'requests' | 'both' | null
}

/** Returns the bytes to pass on, or null to reset the connection. */
export type Filter = (chunk: Buffer) => Buffer | null

export class FaultyProxy {
  /** Of the target that was opened last. */
  url = ''
  connections = 0
  /** How long a chunk takes; Infinity blocks its connection. Later chunks wait behind it. */
  delayMs = (_from: string, _to: string, _bytes: number): number => 0
  /** How long a new connection waits before any of its bytes pass. */
  acceptMs = (): number => 0
  /** A firewall that drops new connections, and lets all others work in both directions. */
  blocksDial = (_from: string, _to: string): boolean => false
  /** Closes new connections at once, and does not count them. */
  refusesDials = false
  private readonly servers: Server[] = []
  private readonly sockets = new Set<Socket>()
  private readonly carried = new Set<Connection>()
  private readonly lanes: readonly Lane[]
  private cuts: readonly Cut[] = []
  private held: (() => void)[] = []
  protected isBlocked = (_origin: string, _to: string): boolean => false
  private blockedDials: 'refused' | 'hung' = 'refused'

  /** `bytesPerSecond` is for each direction, and shared by all connections. */
  constructor({ bytesPerSecond }: { readonly bytesPerSecond?: number } = {}) {
    this.lanes = bytesPerSecond ? [new Lane(bytesPerSecond), new Lane(bytesPerSecond)] : []
  }

  /** A proxy for one unnamed server. */
  static async before(port: number, { scheme = 'http', ...options } = {}): Promise<FaultyProxy> {
    const proxy = new FaultyProxy(options)
    proxy.url = (await proxy.open({ port })).replace('http', scheme)
    return proxy
  }

  /** Returns the base URL that others are to use. */
  readonly open = async (target: Target, at = { host: '127.0.0.1', port: 0 }): Promise<string> => {
    const server = createServer({ noDelay: true, allowHalfOpen: true }, socket => {
      this.keep(socket)
      if (this.refusesDials) return void socket.destroy()
      this.connections += 1
      if (target.name === undefined) return this.dial(socket, target, Buffer.alloc(0))
      const onEnd = () => socket.destroy()
      socket
        .on('end', onEnd)
        .once('data', head => this.dial(socket.off('end', onEnd), target, head))
    })
    this.servers.push(server)
    await once(server.listen(at), 'listening')
    this.url = `http://${at.host}:${server.address().port}`
    return this.url
  }

  /** As dropped packets do: nothing is refused or reset, and sent bytes arrive after `heal`. */
  cut(cut: Cut): void {
    this.cuts = [...this.cuts, cut, ...(cut.isOneWay ? [] : [{ from: cut.to, to: cut.from }])]
  }

  /** Cuts the connections that are open. New ones work. */
  stall(direction: 'requests' | 'both' = 'both'): void {
    for (const connection of this.carried) connection.stalled = direction
  }

  /** Resets and refuses connections between parts. Whoever is in no part reaches everyone. */
  partition(...parts: readonly (readonly string[])[]): void {
    const partOf = (name: string) => parts.findIndex(part => part.includes(name))
    this.block((origin, to) => {
      const [one, other] = [partOf(origin), partOf(to)]
      return one >= 0 && other >= 0 && one !== other
    })
  }

  /** Replaces the former rule, and resets the open connections that either rule blocks. */
  block(isBlocked: (origin: string, to: string) => boolean, dials: 'refused' | 'hung' = 'refused') {
    for (const { socket, origin, to } of this.carried)
      if (this.isBlocked(origin, to) || isBlocked(origin, to)) socket.destroy()
    this.isBlocked = isBlocked
    this.blockedDials = dials
  }

  /** Ends all cuts, stalls and blocks. */
  heal(): void {
    this.cuts = []
    for (const connection of this.carried) connection.stalled = null
    this.block(() => false)
    for (const deliver of this.held.splice(0)) deliver()
  }

  /** Open connections stay. */
  stopListening(): void {
    for (const server of this.servers) server.close()
  }

  close(): void {
    this.stopListening()
    for (const lane of this.lanes) lane.stop()
    for (const socket of this.sockets) socket.destroy()
  }

  /** For a subclass that loses messages: the filters of a connection's requests and replies. */
  protected filters(_connection: Connection): readonly [Filter, Filter] {
    return [chunk => chunk, chunk => chunk]
  }

  private dial(socket: Socket, target: Target, head: Buffer): void {
    const { name: to = 'server', host = '127.0.0.1', port } = target
    const from = hopOf(String(head))
    const connection: Connection = { socket, origin: originOf(String(head)), to, stalled: null }
    this.carried.add(connection)
    socket.on('close', () => this.carried.delete(connection))
    const isBlocked = this.isBlocked(connection.origin, to)
    if (isBlocked && this.blockedDials === 'refused') return void socket.destroy()
    // A TCP handshake needs both directions.
    if (isBlocked || this.drops(from, to) || this.drops(to, from) || this.blocksDial(from, to))
      return void socket.on('end', () => socket.destroy()).resume()
    const [requests, replies] = this.filters(connection)
    const first = head.length > 0 ? requests(head) : head
    if (first === null) return void socket.destroy()
    const node = this.keep(connect({ host, port, noDelay: true, allowHalfOpen: true }))
    if (first.length > 0) node.write(first)
    const acceptedAt = performance.now() + this.acceptMs()
    this.carry(socket, node, requests, this.lanes[0], {
      delayMs: bytes => this.delayMs(from, to, bytes),
      isCut: () => connection.stalled !== null || this.drops(from, to),
      acceptedAt,
    })
    this.carry(node, socket, replies, this.lanes[1], {
      delayMs: bytes => this.delayMs(to, from, bytes),
      isCut: () => connection.stalled === 'both' || this.drops(to, from),
      acceptedAt,
    })
  }

  private carry(from: Socket, to: Socket, filter: Filter, lane: Lane | undefined, rules: Rules) {
    let queue: Promise<unknown> | null = null
    const pass = (deliver: () => unknown, delayMs = 0): void => {
      const ms = Math.max(delayMs, rules.acceptedAt - performance.now())
      const arrive = () => (rules.isCut() ? this.held.push(deliver) : deliver())
      if (ms <= 0 && queue === null && lane === undefined) return void arrive()
      const due = ms > 0 && new Promise(done => Number.isFinite(ms) && setTimeout(done, ms).unref())
      queue = Promise.all([queue, due]).then(arrive)
    }
    from.on('data', chunk => {
      const bytes = filter(chunk)
      if (bytes === null) return void from.destroy()
      const deliver = () =>
        lane ? lane.carry(bytes, to).then(() => from.resume()) : to.write(bytes)
      if (lane) from.pause()
      pass(deliver, rules.delayMs(bytes.length))
    })
    from.on('end', () => pass(() => to.end()))
    from.on('close', () => pass(() => to.destroySoon()))
  }

  private drops(from: string, to: string): boolean {
    const is = (name: string, end: string) => name === end || (name === SOME_NODE && end !== CLIENT)
    return this.cuts.some(cut => is(from, cut.from) && is(to, cut.to))
  }

  private keep(socket: Socket): Socket {
    this.sockets.add(socket)
    return socket.on('error', () => undefined).on('close', () => this.sockets.delete(socket))
  }
}

/** Of one direction of a connection. */
type Rules = { delayMs(bytes: number): number; isCut(): boolean; readonly acceptedAt: number }

/** One direction of a line with limited bandwidth. Chunks leave in the order of their arrival. */
class Lane {
  private readonly bytesPerTick: number
  private readonly waiting: { chunk: Buffer; readonly to: Socket; done(): void }[] = []
  private readonly timer = setInterval(() => this.tick(), TICK_MS)

  constructor(bytesPerSecond: number) {
    this.bytesPerTick = Math.ceil((bytesPerSecond * TICK_MS) / 1000)
  }

  carry(chunk: Buffer, to: Socket): Promise<void> {
    return new Promise(done => this.waiting.push({ chunk, to, done }))
  }

  stop(): void {
    clearInterval(this.timer)
  }

  private tick(): void {
    for (let left = this.bytesPerTick; left > 0 && this.waiting.length > 0;) {
      const [first] = this.waiting
      const part = first.chunk.subarray(0, left)
      first.to.write(part)
      left -= part.length
      first.chunk = first.chunk.subarray(part.length)
      if (first.chunk.length === 0) this.waiting.shift().done()
    }
  }
}

const headerOf = (head: string, name: string) =>
  new RegExp(`^shardglass-${name}: *(\\S+)`, 'im').exec(head)?.[1]

/** `sm0`, `kv1-0` … for a peer that names itself, else CLIENT. */
export function originOf(head: string): string {
  const [gid, replica] = [headerOf(head, 'gid'), headerOf(head, 'replica')]
  return gid === undefined ? CLIENT : nodeName(Number(gid), Number(replica))
}

/** Who has opened the connection: the relay, if there is one. */
function hopOf(head: string): string {
  const [gid, replica] = headerOf(head, 'via')?.split('/') ?? []
  if (gid !== undefined) return nodeName(Number(gid), Number(replica))
  const origin = originOf(head)
  return origin === CLIENT && head.includes(PEER_TOKEN) ? SOME_NODE : origin
}
