// Reads and writes one key through any responding node. Each result names the shard, group,
// configuration and slot that served the request.

import { REQUEST_TIMEOUT_MS } from '../../server/base/limits.ts'
import type { ListSources } from '../../server/client/bulk/list.ts'
import { nodesOf } from '../../server/client/clerk.ts'
import type { Answer, Connections, Exchange } from '../../server/client/connection/connections.ts'
import { readProblem } from '../../server/client/problem.ts'
import type { ClusterView } from './cluster-view.ts'
import { isResponding } from './node-status.ts'

export type KeyLocation = {
  readonly shard: string | null
  readonly group: string | null
  readonly config: string | null
  readonly slot: string | null
}

export type KeyResult = {
  readonly place: KeyLocation
  /** The value for a get; the previous value for a puthash. */
  readonly value: Buffer | null
  readonly version: string | null
  /** The seconds until the key expires, as returned by a get; null if the key has no TTL. */
  readonly ttl: string | null
  /** An error message; null on success. */
  readonly problem: string | null
  readonly isAbsent: boolean
  /** The key did not meet the write's condition. */
  readonly isMismatch?: boolean
  /** The write's outcome is unknown: it may still take effect. */
  readonly isUnknown: boolean
}

export type KeyOperation = {
  readonly op: 'get' | 'put' | 'delete' | 'puthash' | 'add'
  readonly key: string
  readonly value?: Buffer
  /** `*` requires the key to be absent; a version requires the key to have that version. */
  readonly condition?: string
  /** The TTL of a put or an add: seconds, or a duration with a unit. */
  readonly ttl?: string
  /** Whether a put keeps the key's current expiry. */
  readonly keepTtl?: boolean
  /** A W3C traceparent, under which the node traces the operation. */
  readonly traceParent?: string | undefined
}

export const TIMEOUT_MS = 5_000
export const NO_NODE = 'No replica is ready to serve keys. The overview says why.'
/** A read's deadline at the node. It ends first, so that the node can say which group is down. */
export const NODE_TIMEOUT_MS = 0.8 * TIMEOUT_MS

export type KeyAccess = {
  readonly connections: Connections
  /** For calls that take seconds, behind which no read of a key should wait. */
  readonly bulkConnections: Connections
  readonly view: ClusterView
  /**
   * Base URLs to try in order if the view has no ready node, for example because no token is
   * allowed to poll the cluster.
   */
  readonly keyNodes: readonly string[]
  readonly token: string
}

export async function runKeyOperation(
  operation: KeyOperation,
  { connections, view, keyNodes, token }: KeyAccess,
): Promise<KeyResult> {
  const node = nodeFor(view)
  const request = requestOf(operation, token)
  const until = performance.now() + TIMEOUT_MS
  for (const url of node === null ? keyNodes : [node]) {
    const timeoutMs = until - performance.now()
    if (timeoutMs <= 0) break
    const response = await connections.exchange(url, request, { timeoutMs })
    // Try the next node only if this attempt certainly had no effect.
    const isFinal = node !== null || response.type === 'answer' || !response.isDefinite
    if (isFinal) return resultOf(operation, response)
  }
  return failed(NO_NODE, false)
}

/** The base URLs to try, in order. */
export function nodesFor({ view, keyNodes }: KeyAccess): readonly string[] {
  const node = nodeFor(view)
  return node === null ? keyNodes : [node]
}

/** What the Clerk's lists and measurements need to run with the viewer's token. */
export function listSourcesOf(access: KeyAccess): ListSources {
  return {
    connections: access.bulkConnections,
    headers: { authorization: `Bearer ${access.token}` },
    timeoutMs: REQUEST_TIMEOUT_MS,
    nodes: async () => nodesFor(access),
    refresh: () => undefined,
  }
}

/** Chooses a ready node. Any node can forward, but one in the configuration may save a hop. */
function nodeFor(view: ClusterView): string | null {
  const members = new Set(view.config === null ? [] : nodesOf(view.config))
  const live = view.nodes.filter(
    node => isResponding(node) && node.status?.kind === 'shardkv' && node.status.isReady,
  )
  return (live.find(({ url }) => members.has(url)) ?? live[0])?.url ?? null
}

function requestOf(operation: KeyOperation, token: string): Exchange {
  const { op, key, value, condition, ttl, keepTtl } = operation
  const headers: Record<string, string> = { authorization: `Bearer ${token}` }
  if (op === 'get') headers['shardglass-timeout-ms'] = String(NODE_TIMEOUT_MS)
  if (operation.traceParent !== undefined) headers.traceparent = operation.traceParent
  if (condition === '*') headers['if-none-match'] = '*'
  else if (condition !== undefined && condition !== '') headers['if-match'] = `"${condition}"`
  let place = `?key=${encodeURIComponent(key)}`
  if (ttl !== undefined) place += `&ttl=${encodeURIComponent(ttl)}`
  if (keepTtl === true) place += '&keepTtl=true'
  if (op === 'get') return { method: 'GET', path: `/v1/kv${place}`, headers }
  if (op === 'delete') return { method: 'DELETE', path: `/v1/kv${place}`, headers }
  const withType = { ...headers, 'content-type': 'application/octet-stream' }
  const body = value ?? Buffer.alloc(0)
  if (op === 'put') return { method: 'PUT', path: `/v1/kv${place}`, headers: withType, body }
  return { method: 'POST', path: `/v1/${op}${place}`, headers: withType, body }
}

function resultOf({ op }: KeyOperation, response: Answer): KeyResult {
  const isWrite = op !== 'get'
  if (response.type === 'failed') {
    const isUnknown = isWrite && !response.isDefinite
    return failed('The node did not respond in time.', isUnknown)
  }
  const { status, headers, body } = response
  const version = textOf(headers.etag)?.replaceAll('"', '') ?? null
  const place = locationOf(headers)
  const isDone = status === 200 || status === 204
  const value = isDone && (op === 'get' || op === 'puthash') ? body : null
  const ttl = textOf(headers['shardglass-ttl'])
  if (isDone) {
    return { place, value, version, ttl, problem: null, isAbsent: false, isUnknown: false }
  }
  const problem = readProblem(status, body)
  const isAbsent = problem.code === 'no-such-key'
  const isUnknown = isWrite && problem.outcome === 'unknown'
  const mismatch = status === 412 ? { isMismatch: true } : {}
  const text = sentence(problem.detail)
  return { place, value: null, version, ttl, problem: text, isAbsent, isUnknown, ...mismatch }
}

/** A node's error text as a sentence. */
export function sentence(detail: string): string {
  return `${detail.charAt(0).toUpperCase()}${detail.slice(1).replace(/\.$/, '')}.`
}

type Headers = Extract<Answer, { type: 'answer' }>['headers']

function locationOf(headers: Headers): KeyLocation {
  return {
    shard: textOf(headers['shardglass-shard']),
    group: textOf(headers['shardglass-group']),
    config: textOf(headers['shardglass-config']),
    slot: textOf(headers['shardglass-slot']),
  }
}

function textOf(value: string | string[] | undefined): string | null {
  return typeof value === 'string' ? value : null
}

function failed(problem: string, isUnknown: boolean): KeyResult {
  const place = { shard: null, group: null, config: null, slot: null }
  return { place, value: null, version: null, ttl: null, problem, isAbsent: false, isUnknown }
}
