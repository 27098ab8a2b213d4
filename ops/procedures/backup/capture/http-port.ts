// Implements Port (port.ts), the I/O and clocks of a backup, with HTTP and real time.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Answer, Connections } from '../../../../server/client/connection/connections.ts'
import { errorOf, readProblem } from '../../../../server/client/problem.ts'
import type { ShardmasterClient } from '../../../../server/client/shardmaster/client.ts'
import { BACKUP_PATH, decodeResult } from '../../../../server/shardkv/backup/protocol.ts'
import { randomTraceId } from '../../../../server/telemetry/traces/span.ts'
import type { ClusterClock } from '../cluster-clock.ts'
import type { Response } from './group.ts'
import type { Port } from './port.ts'

/** The overall limit for a response that keeps arriving, however slowly. */
const RESPONSE_MS_MAX = 60_000
const CONFIG_MS = 2_000

type Options = {
  readonly connections: Connections
  readonly shardmasters: Pick<ShardmasterClient, 'query' | 'addresses'>
  readonly token: string
  readonly clock: ClusterClock
  /** Aborts the backup. Fence and release requests ignore it, so that no group stays paused. */
  readonly signal: AbortSignal
}

export function httpPort({ connections, shardmasters, token, clock, signal }: Options): Port {
  const always = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const isTokenRefused = (): Promise<boolean> =>
    shardmasters.query(-1, { timeoutMs: CONFIG_MS }).then(
      () => false,
      error => error?.status === 401,
    )
  return {
    async call({ url, relayTo }, { gid, step }, silenceMs) {
      const isOfCut = 'cut' in step
      if (!isOfCut) signal.throwIfAborted()
      const trace = isOfCut ? { traceparent: `00-${step.cut}-${step.cut.slice(16)}-01` } : {}
      const body = JSON.stringify({ gid, step, replica: relayTo })
      const evidence = { others: () => shardmasters.addresses }
      const sentAt = performance.now()
      const answer = await connections.exchange(
        url,
        { method: 'POST', path: BACKUP_PATH, headers: { ...always, ...trace }, body },
        { timeoutMs: RESPONSE_MS_MAX, silenceMs, evidence, signal: isOfCut ? undefined : signal },
      )
      if (step.op === 'track') clock.observe(url, answer, sentAt)
      // A new replica learns the cluster's tokens a moment after it starts.
      if (answer.type !== 'failed' && answer.status === 401 && !(await isTokenRefused()))
        return { type: 'silent', cause: `${url}: ${readProblem(401, answer.body).detail}` }
      return responseOf(url, answer)
    },
    config: () => shardmasters.query(-1, { timeoutMs: CONFIG_MS }).catch(() => null),
    sleep: ms => sleep(ms, undefined, { signal }),
    now: () => performance.now(),
    wallMs: () => clock.now(),
    localWallMs: () => Date.now(),
    newCutId: randomTraceId,
  }
}

function responseOf(url: string, answer: Answer): Response {
  const silent = (why: string): Response => ({ type: 'silent', cause: `${url}: ${why}` })
  if (answer.type === 'failed') return silent(answer.cause.message || answer.reason)
  const { status, body } = answer
  if (status === 401 || status === 403) throw errorOf(readProblem(status, body), status, false)
  if (status !== 200) return silent(readProblem(status, body).detail)
  try {
    return decodeResult(body)
  } catch {
    return silent('invalid response; use the shardctl of the same release')
  }
}
