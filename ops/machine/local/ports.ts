// Port checks for the local cluster, readiness checks for its nodes, and port reservation for
// temporary clusters.

import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { createConnection, createServer } from 'node:net'

type Listener = { readonly name: string; readonly port: number }
type Addressed = Listener & { readonly url: string }

const HOST = '127.0.0.1'
const CONNECT_MS = 1_000
const FIRST_PORT = 20_000
/** A search starts at a random offset below this, so that concurrent searches rarely collide. */
const SPREAD = 7_000

/** The listeners whose port is already in use. */
export async function takenPorts(listeners: readonly Listener[]): Promise<readonly Listener[]> {
  const free = await Promise.all(listeners.map(({ port }) => canListen(port)))
  return listeners.filter((_, index) => free[index] === false)
}

/** The listeners whose port accepts connections. */
export async function answeringNodes(listeners: readonly Listener[]): Promise<readonly Listener[]> {
  const open = await Promise.all(listeners.map(({ port }) => canConnect(port)))
  return listeners.filter((_, index) => open[index] === true)
}

/** The nodes that are not ready (no leader, not caught up, or not there). */
export async function unreadyNodes(nodes: readonly Addressed[]): Promise<readonly Addressed[]> {
  // Imported lazily, so that the port check before a start does not pay for loading the client.
  const { callNode } = await import('../../../server/client/connection/call-node.ts')
  const call = { path: '/readyz', timeoutMs: CONNECT_MS }
  const responses = await Promise.all(nodes.map(({ url }) => callNode(url, call)))
  return nodes.filter((_, index) => {
    const response = responses[index]
    return response?.type !== 'answer' || response.status !== 200
  })
}

/**
 * Reserves free ports until this process ends: no other caller gets them, even while nothing
 * listens on them. They lie below the ephemeral range, where an outgoing connection could take the
 * port of a node that is down.
 */
export async function freePorts(
  count: number,
  { from = FIRST_PORT, host = HOST } = {},
): Promise<number[]> {
  const ports: number[] = []
  for (let port = from + randomInt(SPREAD); ports.length < count; port++) {
    if (await reservePort(port, host)) ports.push(port)
  }
  return ports
}

/** Reserves a free TCP port by binding the same UDP port, which no node uses, as a lock. */
export function reservePort(port: number, host = HOST): Promise<boolean> {
  return new Promise(resolve => {
    const lock = createSocket('udp4')
    lock.unref()
    lock.once('error', () => resolve(false))
    lock.bind({ port, address: host, exclusive: true }, async () => {
      const isFree = await canListen(port, host)
      if (!isFree) lock.close()
      resolve(isFree)
    })
  })
}

export function canListen(port: number, host = HOST): Promise<boolean> {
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
    socket.once('timeout', () => finish(true)) // a program holds the port, but does not accept
  })
}
