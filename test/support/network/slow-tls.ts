// A TCP proxy in front of a node that is busy: its handshakes begin late, or it stalls as a whole.

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'

export class SlowProxy {
  url = ''
  connections = 0
  /** How long a new connection waits before the node sees it. */
  acceptMs = 0
  /** How long bytes that pass now are held, in either direction. */
  delayMs = (): number => 0
  private readonly sockets = new Set<Socket>()
  private readonly server = createServer({ noDelay: true })

  static async open(port: number): Promise<SlowProxy> {
    const proxy = new SlowProxy()
    const { server } = proxy
    server.on('connection', socket => proxy.accept(socket, port))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    proxy.url = `https://127.0.0.1:${server.address().port}`
    return proxy
  }

  /** Closes the open connections. */
  reset(): void {
    for (const socket of this.sockets) socket.destroy()
  }

  close(): void {
    this.server.close()
    this.reset()
  }

  private accept(client: Socket, port: number): void {
    const node = connect({ host: '127.0.0.1', port, noDelay: true })
    const acceptedAt = performance.now() + this.acceptMs
    this.connections += 1
    for (const [from, to] of [
      [client, node],
      [node, client],
    ]) {
      let queue: Promise<unknown> = Promise.resolve()
      const pass = (deliver: () => void): void => {
        const ms = Math.max(acceptedAt - performance.now(), this.delayMs())
        const due = ms > 0 && new Promise(done => setTimeout(done, ms).unref())
        queue = Promise.all([queue, due]).then(deliver)
      }
      this.sockets.add(from)
      from.on('error', () => undefined).on('data', chunk => pass(() => to.write(chunk)))
      from.on('close', () => pass(() => to.destroySoon()))
    }
  }
}
