// A TCP load balancer without health checks: each connection goes to the next URL, dead or not.

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'

export type LoadBalancer = { readonly url: string; close(): void }

/** Listens on the first URL's host. */
export async function loadBalancer(urls: readonly string[]): Promise<LoadBalancer> {
  const sockets = new Set<Socket>()
  let turn = 0
  const server = createServer({ noDelay: true }, client => {
    const { hostname: host, port } = new URL(urls[turn++ % urls.length])
    const backend = connect({ host, port: Number(port), noDelay: true })
    for (const [from, to] of [
      [client, backend],
      [backend, client],
    ]) {
      sockets.add(from)
      from
        .on('error', () => to.destroy())
        .on('close', () => sockets.delete(from))
        .pipe(to)
    }
  })
  const { hostname } = new URL(urls[0])
  await once(server.listen(0, hostname), 'listening')
  return {
    url: `https://${hostname}:${server.address().port}`,
    close: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
