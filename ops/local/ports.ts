// Whether the local cluster's ports are free, whether its nodes serve, and ports for clusters of a
// moment.

import { createSocket } from 'node:dgram'
import { createConnection, createServer } from 'node:net'

type Holder = { readonly name: string; readonly port: number }
type Addressed = Holder & { readonly url: string }

const HOST = '127.0.0.1'
const CONNECT_MS = 1_000
const FIRST_PORT = 20_000
/** Where a search begins, after the first port: two at once seldom meet. */
const SPREAD = 7_000

/** Those whose port somebody else holds. */
export async function takenPorts(holders: readonly Holder[]): Promise<readonly Holder[]> {
  const free = await Promise.all(holders.map(({ port }) => canListen(port)))
  return holders.filter((_, index) => free[index] === false)
}

/** Those on whose port somebody answers. */
export async function answeringNodes(holders: readonly Holder[]): Promise<readonly Holder[]> {
  const open = await Promise.all(holders.map(({ port }) => canConnect(port)))
  return holders.filter((_, index) => open[index] === true)
}

/** The nodes that are not ready (no leader, not caught up, or not there). */
export async function unreadyNodes(nodes: readonly Addressed[]): Promise<readonly Addressed[]> {
  // Loaded here alone: who looks at ports before a cluster starts need not wait for it.
  const { callNode } = await import('../../server/client/call-node.ts')
  const call = { path: '/readyz', timeoutMs: CONNECT_MS }
  const answers = await Promise.all(nodes.map(({ url }) => callNode(url, call)))
  return nodes.filter((_, index) => {
    const answer = answers[index]
    return answer?.type !== 'answer' || answer.status !== 200
  })
}

/**
 * Free ports, which are this process's until it ends: nobody else gets them from here, also while
 * nothing listens on them yet. They are below those that the system gives to outgoing connections,
 * which could take the port of a node while that is down.
 */
export async function freePorts(
  count: number,
  { from = FIRST_PORT, host = HOST } = {},
): Promise<number[]> {
  const ports: number[] = []
  for (let port = from + Math.floor(Math.random() * SPREAD); ports.length < count; port++) {
    if (await reservePort(port, host)) ports.push(port)
  }
  return ports
}

/** Whether the port is free and now this process's. Its UDP port, which no node uses, says so to others. */
export function reservePort(port: number, host = HOST): Promise<boolean> {
  return new Promise(resolve => {
    const sign = createSocket('udp4')
    sign.unref()
    sign.once('error', () => resolve(false))
    sign.bind({ port, address: host, exclusive: true }, async () => {
      const isFree = await canListen(port, host)
      if (!isFree) sign.close()
      resolve(isFree)
    })
  })
}

function canListen(port: number, host = HOST): Promise<boolean> {
  return new Promise(resolve => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen({ host, port }, () => server.close(() => resolve(true)))
  })
}

function canConnect(port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = createConnection({ host: HOST, port, timeout: CONNECT_MS })
    const finish = (isOpen: boolean): void => {
      socket.destroy()
      resolve(isOpen)
    }
    socket.once('connect', () => finish(true))
    socket.once('error', () => finish(false))
    socket.once('timeout', () => finish(true)) // held by something that does not answer
  })
}
