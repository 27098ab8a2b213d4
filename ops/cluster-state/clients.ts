// The clients and locks of a cluster, summed over the nodes' reports below `/v1/clients`.

import { groupsBy } from '../../server/base/group-by.ts'
import type { NodeCall } from '../../server/client/connection/call-node.ts'
import {
  bytesOf,
  CLIENT_LIMIT,
  CLIENT_LIMIT_MAX,
  CLIENT_WINDOW_SECONDS,
  type ClientOrder,
  type ClientRow,
  clientsReport,
  type HandshakeFailure,
  latencyOf,
  type REPORT_SUBJECTS,
  sortClients,
  sumClients,
  usageReport,
} from '../../server/http/clients/client-report.ts'
import { SOURCES_LISTED } from '../../server/http/clients/failed-handshakes.ts'
import { LEASES_MAX } from '../../server/telemetry/clients/lock-activity.ts'
import {
  byUrgency,
  LOCKS_LISTED_MAX,
  type LockRow,
  locksReport,
} from '../../server/telemetry/clients/lock-report.ts'
import { type Coverage, readReports } from './node-reports.ts'

export {
  CLIENT_LIMIT_MAX,
  CLIENT_ORDERS,
  CLIENT_WINDOW_SECONDS,
  type ClientOrder,
  failuresOf,
  reasonOf,
  UNKNOWN_CLIENT,
  WATCH_BEHIND_SECONDS,
} from '../../server/http/clients/client-report.ts'
export {
  classOf,
  type EndingClass,
  FAILURE_CLASSES,
  isEnding,
} from '../../server/http/clients/endings.ts'
export type { HandshakeCause } from '../../server/http/clients/failed-handshakes.ts'
export { lockQueue } from '../../server/http/locks/lock-docs.ts'

type Call = Omit<NodeCall, 'path'>

export type ClientQuery = {
  /** Default: tokens. */
  readonly of?: (typeof REPORT_SUBJECTS)[number] | undefined
  readonly name?: string | undefined
  readonly search?: string | undefined
  readonly sort: ClientOrder
  readonly limit: number
}

export type Client = Omit<ClientRow, 'latency'> & {
  /** The client's share of all requests to the cluster, 0 to 1. */
  readonly share: number
  /** Per second, in and out, and their share of all clients' bytes. */
  readonly bytes: number
  readonly byteShare: number
  /** In seconds; null without a timed request. */
  readonly p50: number | null
  readonly p99: number | null
}

/** `since` is the latest start of a node, from which on every use is known; null if none reported. */
type Memory = Coverage & { readonly since: number | null }

export type ClientList = Memory & {
  readonly seconds: number
  /** Per second, of all clients. */
  readonly requests: number
  readonly hasMore: boolean
  /** Absent unless a node knows of a keyspace. */
  readonly hasKeyspaces?: true
  readonly clients: readonly Client[]
  /** The most frequent first. Absent if there are none. */
  readonly handshakes?: readonly HandshakeFailure[]
}

/** `lastUsedAt` maps a token's name to ms since 1970. */
export type Usage = Memory & { readonly lastUsedAt: ReadonlyMap<string, number> }
export type LockQuery = {
  readonly name?: string | undefined
  readonly key?: string
  readonly skip?: number
}
export type LockList = Coverage & { readonly count: number; readonly locks: readonly LockRow[] }

export async function readClients(
  urls: readonly string[],
  query: ClientQuery,
  call: Call,
): Promise<ClientList> {
  // Ask for extra rows: a client that just misses each node's list may make the summed list.
  const limit = Math.min(query.limit + CLIENT_LIMIT, CLIENT_LIMIT_MAX)
  const path = pathOf('/v1/clients', { ...query, limit })
  const { reports, ...coverage } = await readReports(urls, { ...call, path }, clientsReport)
  const requests = reports.reduce((sum, report) => sum + report.requests, 0)
  const bytes = reports.reduce((sum, report) => sum + (report.bytes ?? bytesOf(report.clients)), 0)
  const byName = groupsBy(
    reports.flatMap(report => report.clients),
    row => row.name,
  )
  const rows = sortClients(
    byName.map(group => sumClients(group[0].name, group)),
    query.sort,
  )
  const processes = new Map(reports.map(({ handshakes }) => [handshakes?.process, handshakes]))
  const failures = [...processes.values()].flatMap(one => one?.failures ?? [])
  const handshakes = groupsBy(failures, ({ address, cause }) => `${address} ${cause}`)
    .map(group => ({ ...group[0], rate: group.reduce((sum, { rate }) => sum + rate, 0) }))
    .sort((one, other) => other.rate - one.rate)
    .slice(0, SOURCES_LISTED)
  return {
    ...coverage,
    ...(handshakes.length > 0 && { handshakes }),
    ...(reports.some(report => report.hasKeyspaces) && { hasKeyspaces: true }),
    since: latestStart(reports),
    seconds: CLIENT_WINDOW_SECONDS,
    requests,
    hasMore: rows.length > query.limit || reports.some(report => report.hasMore),
    clients: rows.slice(0, query.limit).map(({ latency, ...row }) => ({
      ...row,
      share: row.requests / (requests || 1),
      bytes: bytesOf([row]),
      byteShare: bytesOf([row]) / (bytes || 1),
      p50: latencyOf({ latency }, 0.5),
      p99: latencyOf({ latency }, 0.99),
    })),
  }
}

export async function readUsage(urls: readonly string[], call: Call): Promise<Usage> {
  const path = '/v1/clients/usage'
  const { reports, ...coverage } = await readReports(urls, { ...call, path }, usageReport)
  const lastUsedAt = new Map<string, number>()
  for (const { name, lastUsedAt: at } of reports.flatMap(report => report.clients)) {
    lastUsedAt.set(name, Math.max(at, lastUsedAt.get(name) ?? 0))
  }
  return { ...coverage, since: latestStart(reports), lastUsedAt }
}

/**
 * `urls` are those of shardkv nodes. `name` selects the locks of one token, `key` one lock, and
 * `skip` a later page.
 */
export async function readLocks(
  urls: readonly string[],
  { skip = 0, ...query }: LockQuery,
  call: Call,
): Promise<LockList> {
  const end = skip + LOCKS_LISTED_MAX
  const path = pathOf('/v1/clients/locks', { ...query, limit: skip && Math.min(end, LEASES_MAX) })
  const { reports, ...coverage } = await readReports(urls, { ...call, path }, locksReport)
  const locks = reports.flatMap(report => report.locks).sort(byUrgency)
  const count = reports.reduce((sum, report) => sum + report.count, 0)
  return { ...coverage, count, locks: locks.slice(skip, end) }
}

function latestStart(reports: readonly { readonly since: number }[]): number | null {
  return reports.length === 0 ? null : Math.max(...reports.map(({ since }) => since))
}

function pathOf(
  path: string,
  query: Readonly<Record<string, string | number | undefined>>,
): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value ? `${name}=${encodeURIComponent(value)}` : [],
  )
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`
}
