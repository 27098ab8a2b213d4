// Port checks for the local cluster, readiness checks for its nodes, and port reservation for
// temporary clusters.

import { createSocket } from 'node:dgram'
import { createConnection, createServer } from 'node:net'

type Holder = { readonly name: string; readonly port: number }
type Addressed = Holder & { readonly url: string }

const HOST = '127.0.0.1'
const CONNECT_MS = 1_000
const FIRST_PORT = 20_000
/** A search starts at a random offset below this, so that concurrent searches rarely collide. */
const SPREAD = 7_000

/** The listeners whose port is already in use. */
export async function takenPorts(holders: readonly Holder[]): Promise<readonly Holder[]> {
  const free = await Promise.all(holders.map(({ port }) => canListen(port)))
  return holders.filter((_, index) => free[index] === false)
}

/** The listeners whose port accepts connections. */
export async function answeringNodes(holders: readonly Holder[]): Promise<readonly Holder[]> {
  const open = await Promise.all(holders.map(({ port }) => canConnect(port)))
  return holders.filter((_, index) => open[index] === true)
}

/** The nodes that are not ready (no leader, not caught up, or not there). */
export async function unreadyNodes(nodes: readonly Addressed[]): Promise<readonly Addressed[]> {
  // Imported lazily, so that the port check before a start does not pay for loading the client.
  const { callNode } = await import('../../server/client/call-node.ts')
  const call = { path: '/readyz', timeoutMs: CONNECT_MS }
  const answers = await Promise.all(nodes.map(({ url }) => callNode(url, call)))
  return nodes.filter((_, index) => {
    const answer = answers[index]
    return answer?.type !== 'answer' || answer.status !== 200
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
  for (let port = from + Math.floor(Math.random() * SPREAD); ports.length < count; port++) {
    if (await reservePort(port, host)) ports.push(port)
  }
  return ports
}

/** Reserves a free TCP port by binding the same UDP port, which no node uses, as a lock. */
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
