// One request without a body to one particular node, with no routing and no retry.

import { type Answer, Connections } from './connections.ts'

export type NodeCall = {
  readonly method?: 'GET' | 'POST'
  readonly path: string
  readonly token?: string
  readonly timeoutMs: number
  /** A pool to reuse; without one, a plain HTTP connection is closed after the response. */
  readonly connections?: Connections
}

/**
 * Callers poll, and a TLS handshake costs a node far more than the request. Idle connections do not
 * keep the process alive.
 */
const keptTls = new Connections({ perNode: 64 })

/** Never rejects. */
export async function callNode(url: string, call: NodeCall): Promise<Answer> {
  const { method = 'GET', path, token, timeoutMs } = call
  const pool = call.connections ?? (method === 'GET' && url.startsWith('https:') ? keptTls : null)
  const connections = pool ?? new Connections({ perNode: 1 })
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
  const answer = await connections.exchange(url, { method, path, headers }, { timeoutMs })
  if (pool === null) await connections.close()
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
