// Sends one request without a body to one particular node, with no routing. Only a read through a
// program's single address is repeated, since a load balancer may choose a better machine next.

import { clearInterval, setInterval } from 'node:timers'
import { ENTRY_ATTEMPTS_MAX } from '../relay/relays.ts'
import { type Answer, Connections } from './connections.ts'
import { type ConnectionDefaults, connectionDefaults } from './defaults.ts'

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
export function callNode(url: string, call: NodeCall): Promise<Answer> {
  const isBalanced = call.method !== 'POST' && connectionDefaults().relays?.mayBeBalanced(url)
  return isBalanced ? callHedged(url, call) : callOnce(url, call)
}

/**
 * A load balancer may have chosen a frozen machine, whose silence would pass for the node's. So
 * while a read gets no response, copies of it go out on new connections.
 */
async function callHedged(url: string, call: NodeCall): Promise<Answer> {
  const endsAt = performance.now() + call.timeoutMs
  const stop = new AbortController()
  const pools: Connections[] = []
  let timer: NodeJS.Timeout | undefined
  const hedged = new Promise<Answer>(resolve => {
    timer = setInterval(
      async () => {
        const timeoutMs = endsAt - performance.now()
        if (timeoutMs <= 0 || pools.length === ENTRY_ATTEMPTS_MAX) return
        const connections = new Connections({ perNode: 1 })
        pools.push(connections)
        const answer = await callOnce(url, { ...call, timeoutMs, connections })
        if (answer.type === 'answer' && answer.status < 500) resolve(answer)
      },
      call.timeoutMs / (ENTRY_ATTEMPTS_MAX + 1),
    )
  })
  const answer = await Promise.race([callUntilAdmitted(url, call, stop.signal), hedged])
  clearInterval(timer)
  stop.abort()
  await Promise.all(pools.map(pool => pool.close()))
  return answer
}

async function callUntilAdmitted(
  url: string,
  call: NodeCall,
  signal: AbortSignal,
): Promise<Answer> {
  const mayRepeat = connectionDefaults().relays?.isOnlyEntry(url) === true
  const endsAt = performance.now() + call.timeoutMs
  let answer = await callOnce(url, call, signal)
  for (let attempt = 1; mayRepeat && attempt < ENTRY_ATTEMPTS_MAX; attempt++) {
    const timeoutMs = endsAt - performance.now()
    if (!isTurnedAway(answer) || timeoutMs < call.timeoutMs / 2) break
    answer = await callOnce(url, { ...call, timeoutMs }, signal)
  }
  return answer
}

function isTurnedAway(answer: Answer): boolean {
  if (answer.type === 'failed') return answer.reason === 'unreachable'
  return answer.status === 503 && answer.headers.connection === 'close'
}

async function callOnce(url: string, call: NodeCall, signal?: AbortSignal): Promise<Answer> {
  const { method = 'GET', path, token, timeoutMs } = call
  const pool = call.connections ?? (method === 'GET' && url.startsWith('https:') ? keptTls() : null)
  const headers = {
    ...call.headers,
    ...(token !== undefined && { authorization: `Bearer ${token}` }),
  }
  const request = { method, path, headers }
  if (pool !== null) return pool.exchange(url, request, { timeoutMs, signal })
  const connections = new Connections({ perNode: 1 })
  const answer = await connections.exchange(url, request, { timeoutMs, signal })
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
