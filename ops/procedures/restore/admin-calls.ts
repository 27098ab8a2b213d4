// Sends the requests of backups and restores that the client library does not offer. Each request
// is safe to repeat, and is tried at one replica after the other.

import { type Attempt, CallTime, untilDone } from '../../../server/client/calls/retry.ts'
import { callJson, type NodeCall } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { BATCHES_MAX } from './batch-window.ts'

export type Post = Pick<NodeCall, 'path' | 'headers' | 'body' | 'json' | 'isWrite'>

/** The bearer token, and the timeout of one attempt. */
export type Credentials = { readonly token: string; readonly timeoutMs: number }

/** A call's total time, in attempt timeouts, so that a frozen replica leaves time for others. */
const TIMEOUTS = 3
/** A 200 that is not JSON is a proxy's page. */
const RETRIED = new Set([200, 408, 421, 429, 500, 502, 503, 504])

export function jsonPost(path: string, json: object, headers: Post['headers'] = {}): Post {
  return { path, headers, json }
}

export class AdminCalls {
  private readonly credentials: Credentials
  private readonly connections = new Connections({ perNode: BATCHES_MAX })
  private readonly closing = new AbortController()
  /** The URL of the replica that responded last in each group. */
  private readonly preferred = new Set<string>()
  /** The replicas whose last attempt got no response, and those that may forward to them. */
  private readonly silent = new Set<string>()
  private readonly forwarders = new Set<string>()

  constructor(credentials: Credentials) {
    this.credentials = credentials
  }

  /**
   * Posts to the replicas in turn, and resolves to the parsed response. `request` builds the
   * request anew for each attempt.
   */
  post(replicas: readonly string[], request: () => Post): Promise<unknown> {
    const urls = replicas.filter(Boolean)
    let turn = Math.max(
      0,
      urls.findIndex(url => this.preferred.has(url)),
    )
    const time = new CallTime(TIMEOUTS * this.credentials.timeoutMs, this.closing.signal)
    const first = turn
    return untilDone(time, () => {
      const rounds = Math.floor((turn - first) / urls.length)
      const url = urls[turn++ % urls.length] ?? ''
      // No replica has served the request itself, so the leader may be out of reach.
      if (rounds > 0 && urls.some(other => this.silent.has(other))) this.forwarders.add(url)
      return this.attempt(url, request(), urls)
    })
  }

  async close(): Promise<void> {
    this.closing.abort()
    await this.connections.close()
  }

  private async attempt(
    url: string,
    post: Post,
    urls: readonly string[],
  ): Promise<Attempt<unknown>> {
    const routing = this.forwarders.has(url) && { 'shardglass-direct': '0' }
    const headers = { ...post.headers, ...routing }
    const { token, timeoutMs } = this.credentials
    const evidence = { others: () => urls.filter(other => other !== url) }
    const call = { ...post, headers, token, timeoutMs, evidence, connections: this.connections }
    const { value, error } = await callJson(url, { ...call, method: 'POST' })
    this.silent[error?.status === null ? 'add' : 'delete'](url)
    this.preferred[error === null ? 'add' : 'delete'](url)
    if (error === null) return { type: 'done', value }
    return { type: error.status === null || RETRIED.has(error.status) ? 'again' : 'failed', error }
  }
}
