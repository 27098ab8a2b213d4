// What a node reports about its clients. A client is the name of a token.

import { LATENCY_SECONDS } from '../../base/histogram.ts'

/** Rates and latencies cover at most this long. */
export const CLIENT_WINDOW_SECONDS = 10
export const CLIENT_LIMIT = 100
export const CLIENT_LIMIT_MAX = 2_000

/** The client of all requests with an unknown secret, or none. No token's name has parentheses. */
export const UNKNOWN_CLIENT = '(unknown)'
/** In metrics, the sum of the clients that have no series of their own. */
export const OTHER_CLIENTS = '(other)'

export const REFUSAL_REASONS = ['expired', 'revoked', 'forbidden', 'unknown'] as const
export type RefusalReason = (typeof REFUSAL_REASONS)[number]

/** `requests` includes the `refused` ones, and the `errors`, which the cluster failed to serve. */
export const CLIENT_RATES = ['requests', 'refused', 'errors', 'bytesIn', 'bytesOut'] as const
export type ClientRates = Record<(typeof CLIENT_RATES)[number], number>

/** Times are ms since 1970. */
export type ClientRefusal = {
  readonly at: number
  readonly reason: RefusalReason
  /** When the token expired or was revoked. */
  readonly endedAt: number | null
  readonly op: string
  readonly address: string
}

export type ClientRow = Readonly<ClientRates> & {
  readonly name: string
  /** Requests per second in each bucket of LATENCY_SECONDS, and above the last. */
  readonly latency: readonly number[]
  /** Open event streams and long polls. */
  readonly watches: number
  /** When a request with the token was last accepted, in ms since 1970. */
  readonly lastUsedAt: number | null
  readonly lastRefusal: ClientRefusal | null
}

export const CLIENT_ORDERS = [...CLIENT_RATES, 'p99', 'watches', 'lastUsedAt', 'name'] as const
export type ClientOrder = (typeof CLIENT_ORDERS)[number]

/** Sorts by name, or with the highest value first. */
export function sortClients(rows: readonly ClientRow[], order: ClientOrder): readonly ClientRow[] {
  const scoreOf = (row: ClientRow): number =>
    order === 'name' ? 0 : ((order === 'p99' ? latencyOf(row, 0.99) : row[order]) ?? 0)
  return rows
    .map(row => ({ row, score: scoreOf(row) }))
    .sort((one, other) => other.score - one.score || (one.row.name < other.row.name ? -1 : 1))
    .map(({ row }) => row)
}

/** A quantile in seconds, interpolated within its bucket; null if no request was timed. */
export function latencyOf(
  { latency }: Pick<ClientRow, 'latency'>,
  quantile: number,
): number | null {
  let rank = quantile * latency.reduce((sum, count) => sum + count, 0)
  for (const [bucket, count] of latency.entries()) {
    const low = LATENCY_SECONDS[bucket - 1] ?? 0
    const high = LATENCY_SECONDS[bucket] ?? low
    if (count > 0 && rank <= count) return low + ((high - low) * rank) / count
    rank -= count
  }
  return null
}

/** Adds up the rows of one client at several nodes, or those of several clients. */
export function sumClients(name: string, rows: readonly ClientRow[]): ClientRow {
  const sum = (read: (row: ClientRow) => number): number =>
    rows.reduce((total, row) => total + read(row), 0)
  const refusals = rows.flatMap(({ lastRefusal }) => lastRefusal ?? [])
  return {
    name,
    ...ratesOf(rate => sum(row => row[rate])),
    latency: rows[0]?.latency.map((_, bucket) => sum(row => row.latency[bucket] ?? 0)) ?? [],
    watches: sum(row => row.watches),
    lastUsedAt: rows.reduce((last, row) => Math.max(last, row.lastUsedAt ?? 0), 0) || null,
    lastRefusal: refusals.sort((one, other) => other.at - one.at)[0] ?? null,
  }
}

export function ratesOf(read: (rate: keyof ClientRates) => number): ClientRates {
  return {
    requests: read('requests'),
    refused: read('refused'),
    errors: read('errors'),
    bytesIn: read('bytesIn'),
    bytesOut: read('bytesOut'),
  }
}
