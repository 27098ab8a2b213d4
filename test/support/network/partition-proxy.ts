// Partitions between real processes that use their ordinary channels. Each node is behind a TCP proxy, which tells
// who connects by the headers of the first request.

import { connect, createServer, type Server, type Socket } from 'node:net'
import { nodeName } from '../cluster/topology.ts'
import { CLIENT } from './faulty-proxy.ts'

export class PartitionProxy {
  private readonly servers: Server[] = []
  /** The names of both ends, once they are known. */
  private readonly sockets = new Map<Socket, readonly string[]>()
  private sides: readonly (readonly string[])[] = [[], []]

  /** Returns the base URL that others are to use. */
  async open({ name, port }: { readonly name: string; readonly port: number }): Promise<string> {
    const server = createServer({ noDelay: true }, socket => {
      this.sockets.set(socket, [])
      socket.on('error', () => undefined).on('close', () => this.sockets.delete(socket))
      socket.once('data', head => this.carry(socket, head, name, port))
    })
    this.servers.push(server)
    await new Promise(done => server.listen(0, '127.0.0.1', done))
    return `http://127.0.0.1:${server.address().port}`
  }

  /** Nothing passes between the two sides. Whoever is on neither reaches both. */
  partition(one: readonly string[], other: readonly string[]): void {
    this.sides = [one, other]
    for (const [socket, ends] of this.sockets) if (this.isCut(ends)) socket.destroy()
  }

  heal(): void {
    this.partition([], [])
  }

  close(): void {
    for (const server of this.servers) server.close()
    for (const socket of this.sockets.keys()) socket.destroy()
  }

  private isCut(ends: readonly string[]): boolean {
    return this.sides.every(side => ends.some(end => side.includes(end)))
  }

  private carry(socket: Socket, head: Buffer, name: string, port: number): void {
    const header = field =>
      new RegExp(`^shardglass-${field}: *(\\d+)`, 'im').exec(String(head))?.[1]
    const from = header('gid') ? nodeName(Number(header('gid')), Number(header('replica'))) : CLIENT
    this.sockets.set(socket, [from, name])
    if (this.isCut([from, name])) return void socket.destroy()
    const node = connect({ host: '127.0.0.1', port, noDelay: true })
    node.on('error', () => socket.destroy()).write(head)
    socket.on('close', () => node.destroy())
    socket.pipe(node).pipe(socket)
  }
}
