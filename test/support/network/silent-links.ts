// Cuts single links between nodes, or between a node and the clients, as dropped packets do: nothing
// is refused or reset, and bytes sent on an open connection arrive after the link has healed. Each
// node is behind a TCP proxy, which tells who connects by the headers of the first request.

import { connect, createServer, type Server, type Socket } from 'node:net'
import { PEER_TOKEN } from '../cluster/cluster.ts'
import { nodeName } from '../cluster/topology.ts'

export const CLIENT = 'client'
/** A node that does not name itself, as in a poll for addresses. Any cut between nodes may hit it. */
const SOME_NODE = 'some node'

/** With `isOneWay`, open connections still deliver from `to` to `from`. */
export type Cut = { readonly from: string; readonly to: string; readonly isOneWay?: boolean }

export class SilentLinks {
  /** How long a chunk of data takes; Infinity blocks its connection. Later chunks wait behind it. */
  delayMs = (_from: string, _to: string, _bytes: number): number => 0
  /** A firewall that drops new connections, and lets all others work in both directions. */
  blocksDial = (_from: string, _to: string): boolean => false
  private readonly servers: Server[] = []
  private readonly sockets = new Set<Socket>()
  private cuts: readonly Cut[] = []
  private held: (() => void)[] = []

  /** Returns the base URL that others are to use. */
  readonly open = async ({ name, port }: { name: string; port: number }): Promise<string> => {
    const server = createServer({ noDelay: true, allowHalfOpen: true }, socket => {
      const onEnd = () => socket.destroy()
      this.keep(socket).on('end', onEnd)
      socket.once('data', head => {
        const from = senderOf(String(head))
        // A TCP handshake needs both directions.
        if (this.drops(from, name) || this.drops(name, from) || this.blocksDial(from, name)) return
        const node = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true })
        this.keep(node).write(head)
        this.carry(socket.off('end', onEnd), node, [from, name])
        this.carry(node, socket, [name, from])
      })
    })
    this.servers.push(server)
    await new Promise(done => server.listen(0, '127.0.0.1', done))
    return `http://127.0.0.1:${server.address().port}`
  }

  cut(cut: Cut): void {
    this.cuts = [...this.cuts, cut, ...(cut.isOneWay ? [] : [{ from: cut.to, to: cut.from }])]
  }

  heal(): void {
    this.cuts = []
    for (const deliver of this.held.splice(0)) deliver()
  }

  close(): void {
    for (const server of this.servers) server.close()
    for (const socket of this.sockets) socket.destroy()
  }

  private drops(from: string, to: string): boolean {
    const is = (name: string, end: string) => name === end || (name === SOME_NODE && end !== CLIENT)
    return this.cuts.some(cut => is(from, cut.from) && is(to, cut.to))
  }

  private keep(socket: Socket): Socket {
    this.sockets.add(socket)
    return socket.on('error', () => undefined).on('close', () => this.sockets.delete(socket))
  }

  private carry(from: Socket, to: Socket, ends: [string, string]): void {
    let queue: Promise<unknown> | null = null
    const pass = (deliver: () => void, ms = 0) => {
      const arrive = () => (this.drops(...ends) ? this.held.push(deliver) : deliver())
      if (ms === 0 && queue === null) return void arrive()
      const due = ms > 0 && new Promise(done => Number.isFinite(ms) && setTimeout(done, ms))
      queue = Promise.all([queue, due]).then(arrive)
    }
    from.on('data', chunk => pass(() => to.write(chunk), this.delayMs(...ends, chunk.length)))
    from.on('end', () => pass(() => to.end()))
    from.on('close', () => pass(() => to.destroySoon()))
  }
}

function senderOf(head: string): string {
  const header = (name: string) => new RegExp(`^shardglass-${name}: *(\\S+)`, 'im').exec(head)?.[1]
  const [gid, replica] = header('via')?.split('/') ?? [header('gid'), header('replica')]
  if (gid !== undefined) return nodeName(Number(gid), Number(replica))
  return head.includes(PEER_TOKEN) ? SOME_NODE : CLIENT
}
