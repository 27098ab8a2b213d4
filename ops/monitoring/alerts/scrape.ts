// Reads the `/metrics` of the cluster's processes.

import { callNode, type NodeCall } from '../../../server/client/connection/call-node.ts'
import { TlsError } from '../../../server/client/connection/tls-error.ts'
import { FAMILIES_HEADER } from '../../../server/client/monitoring.ts'
import { readProblem } from '../../../server/client/problem.ts'
import { isCode } from '../../../server/credentials/secrets.ts'
import { hostnameOf } from '../../cluster-state/names.ts'

export type Target = {
  readonly url: string
  readonly name: string
  /** The name of the machine that runs the process; default: the URL's host. */
  readonly machine?: string
  readonly role: 'shardmaster' | 'shardkv' | 'archive' | 'dashboard'
  readonly gid: number
  readonly replica: number
}

export type ScrapeResult =
  | { readonly type: 'up'; readonly text: string }
  | { readonly type: 'down' | 'timeout' }
  /**
   * The process runs but denies access, which says nothing about its health, unless its
   * certificate has expired.
   */
  | { readonly type: 'denied'; readonly reason: string; readonly isExpired?: boolean }

export type Scraped = Target & ScrapeResult

/**
 * The same timeout as in the shipped Prometheus configuration. It is long because a process that is
 * frozen most of the time takes seconds to respond.
 */
export const SCRAPE_TIMEOUT_MS = 5_000

export function serviceTarget(role: 'archive' | 'dashboard', url: string): Target {
  return { url, name: `the ${role}`, role, gid: 0, replica: 0 }
}

/** Numbered as in `/v1/targets`. */
export function archiveTargets(urls: readonly string[]): readonly Target[] {
  return urls.map((url, replica) => {
    const target = serviceTarget('archive', url)
    const name = urls.length > 1 ? `${target.name} at ${new URL(url).host}` : target.name
    return { ...target, name, replica }
  })
}

export function roleOf(gid: number): Target['role'] {
  return gid === 0 ? 'shardmaster' : 'shardkv'
}

export function machineOf({ machine, url }: Target): string {
  return machine ?? hostnameOf(url)
}

export function hasExpired(result: ScrapeResult): boolean {
  return result.type === 'denied' && result.isExpired === true
}

/** The headers of a scrape that needs only these samples, and those that identify the process. */
export function selecting(samples: Iterable<string>): Readonly<Record<string, string>> {
  const families = ['node_info', 'build_info', ...samples].flatMap(sample => {
    const name = sample.replace(/^shardglass_|_bucket$/g, '')
    // These endings belong to a histogram's samples, or to the name of a gauge.
    return [name, name.replace(/_(?:sum|count)$/, '')]
  })
  return { [FAMILIES_HEADER]: [...new Set(families)].join() }
}

/** A front has `/metrics` too, with a keyspace's figures. */
const ETCD_PORT: ScrapeResult = { type: 'denied', reason: "this port serves etcd's v3 API" }

/** Fetches a target's metrics. Never rejects: failures are results. */
export async function scrape(
  target: Target,
  call: Pick<NodeCall, 'token' | 'connections' | 'headers'>,
): Promise<ScrapeResult> {
  const request = { ...call, path: '/metrics', timeoutMs: SCRAPE_TIMEOUT_MS }
  const answer = await callNode(target.url, request)
  if (answer.type === 'failed') {
    if (answer.cause instanceof TlsError) {
      const isExpired = isCode(answer.cause.cause, 'CERT_HAS_EXPIRED')
      return { type: 'denied', reason: answer.cause.message, isExpired }
    }
    return { type: answer.reason === 'timeout' ? 'timeout' : 'down' }
  }
  const { status, body, headers } = answer
  if (status >= 500) return { type: 'down' }
  if (headers['www-authenticate'] === 'Basic realm="keyspace"') return ETCD_PORT
  if (status === 401 || status === 403) return { type: 'denied', reason: 'the token was rejected' }
  if (status === 404)
    return { type: 'denied', reason: `HTTP status 404 (${readProblem(status, body).detail})` }
  if (status !== 200) return { type: 'denied', reason: `HTTP status ${status}` }
  const text = body.toString('utf8')
  if (isFrom(target, text)) return { type: 'up', text }
  return /^etcd_server_version\b/m.test(text) ? ETCD_PORT : { type: 'down' }
}

/**
 * Whether the metrics come from a Shardglass process of the expected group. A mistyped address may
 * belong to another program or group.
 */
function isFrom({ gid }: Target, text: string): boolean {
  const named = /^shardglass_node_info\{.*\bgid="(\d+)"/m.exec(text)?.[1]
  return named === undefined ? /^shardglass_(?!agent_)/m.test(text) : Number(named) === gid
}
