// Sends one request without a body to one particular node, with no routing. Only a read at a
// program's single address is repeated, since a load balancer may choose a better machine next.

import { type ConnectionDefaults, connectionDefaults } from './connection-defaults.ts'
import { type Answer, Connections } from './connections.ts'
import { ENTRY_ATTEMPTS_MAX } from './relay/relays.ts'

export type NodeCall = {
  readonly method?: 'GET' | 'POST'
  readonly path: string
  readonly token?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly timeoutMs: number
  /** The pool to use. Without one, only GET requests over TLS keep their connection open. */
  readonly connections?: Pick<Connections, 'exchange'>
}

const keptPools = new WeakMap<ConnectionDefaults, Connections>()

/**
 * The shared pool for GET requests over TLS. Callers repeat their requests, and a TLS handshake
 * costs a node far more than a request does. Idle connections do not keep the process alive. They
 * outlast the 30 s between a node's address polls, and end before a node closes them at 65 s.
 */
function keptTls(): Connections {
  const defaults = connectionDefaults()
  const pool = keptPools.get(defaults) ?? new Connections({ perNode: 64, keepAliveMs: 55_000 })
  keptPools.set(defaults, pool)
  return pool
}

/** Resolves to the node's response, or to the failure to get one. Never rejects. */
export async function callNode(url: string, call: NodeCall): Promise<Answer> {
  const mayRepeat = call.method !== 'POST' && connectionDefaults().relays?.isOnlyEntry(url) === true
  const endsAt = performance.now() + call.timeoutMs
  let answer = await callOnce(url, call)
  for (let attempt = 1; mayRepeat && attempt < ENTRY_ATTEMPTS_MAX; attempt++) {
    const timeoutMs = endsAt - performance.now()
    if (!isTurnedAway(answer) || timeoutMs < call.timeoutMs / 2) break
    answer = await callOnce(url, { ...call, timeoutMs })
  }
  return answer
}

function isTurnedAway(answer: Answer): boolean {
  if (answer.type === 'failed') return answer.reason === 'unreachable'
  return answer.status === 503 && answer.headers.connection === 'close'
}

async function callOnce(url: string, call: NodeCall): Promise<Answer> {
  const { method = 'GET', path, token, timeoutMs } = call
  const pool = call.connections ?? (method === 'GET' && url.startsWith('https:') ? keptTls() : null)
  const headers = {
    ...call.headers,
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  const request = { method, path, headers }
  if (pool !== null) return pool.exchange(url, request, { timeoutMs })
  const connections = new Connections({ perNode: 1 })
  const answer = await connections.exchange(url, request, { timeoutMs })
  await connections.close()
  return answer
}

/** The parsed body, or undefined if it is not JSON. */
export function jsonOf(body: Buffer): unknown {
  try {
    return JSON.parse(body.toString('utf8'))
  } catch {
    return undefined
  }
}
