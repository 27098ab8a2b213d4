// What a node reports about its clients. A client is the name of a token.

import { LATENCY_SECONDS } from '../../base/histogram.ts'
import { anyList, anyText, withDefault } from '../../base/lenient-schema.ts'
import {
  described,
  flag,
  measured,
  nullable,
  object,
  oneOf,
  optional,
  type ValueOf,
} from '../../base/schema.ts'

/** Rates and latencies cover up to 2 s less than this in metrics, and up to 2 s more in a report. */
export const CLIENT_WINDOW_SECONDS = 10
/** Counts of failures cover at most this long, so that they include a client that calls rarely. */
export const FAILURE_WINDOW_SECONDS = 20
/** Failures form a streak until they pause for `gapSeconds`. A shorter one than `secondsMin` is a burst. */
export const STREAK = { secondsMin: 5, gapSeconds: 60 } as const
/** A watch is behind once a change has waited this long for its client. */
export const WATCH_BEHIND_SECONDS = 10
export const CLIENT_LIMIT = 100
export const CLIENT_LIMIT_MAX = 2_000

/** The client of all requests with an unknown secret, or none. No token's name has parentheses. */
export const UNKNOWN_CLIENT = '(unknown)'
/** In metrics, the sum of the clients that have no series of their own. */
export const OTHER_CLIENTS = '(other)'

/** Earlier releases decode only these, so `reasonOf` derives the rest. */
const REPORTED_REASONS = ['expired', 'revoked', 'forbidden', 'unknown'] as const
export const REFUSAL_REASONS = [...REPORTED_REASONS, 'wrong-login'] as const
export type RefusalReason = (typeof REFUSAL_REASONS)[number]

/** `requests` includes the `refused` ones, and the `errors`, which the cluster failed to serve. */
export const CLIENT_RATES = ['requests', 'refused', 'errors', 'bytesIn', 'bytesOut'] as const
/** `otherFailures` are of the classes `rejected`, `unserved` and `dropped` (endings.ts). */
export type ClientRates = Record<
  (typeof CLIENT_RATES)[number] | 'otherFailures' | 'retries',
  number
> &
  Outcomes &
  WaitOutcomes

/**
 * `misses` are the reads of an absent key, and `conflicts` the writes that expected another version.
 * A write that finds a key which it was to create is neither: that is how one waits for a turn.
 * `hangups` are the waits that the client left, and `lockRefusals` the locks that it did not get.
 */
export type Outcomes = Record<'reads' | 'misses' | 'writes' | 'conflicts', number>
export type WaitOutcomes = Record<'hangups' | 'lockRefusals', number>

const time = described(measured, 'ms since 1970')
const rate = described(measured, 'per second')
const since = described(
  measured,
  'when the node started, in ms since 1970; it knows nothing earlier',
)

/** `cause` names a row of endings.ts. */
const failure = object({ at: time, cause: anyText, op: anyText })
export type ClientFailure = ValueOf<typeof failure>

const refusal = object({
  at: time,
  reason: oneOf(...REPORTED_REASONS),
  /** When the token expired or was revoked. */
  endedAt: nullable(time),
  op: anyText,
  address: anyText,
})
export type ClientRefusal = ValueOf<typeof refusal>

export type RefusedCall = { readonly reason: RefusalReason; readonly op?: string }

/** A front refuses a login with a valid token if that is not the password of the given user. */
export function reasonOf({ reason, op }: RefusedCall): RefusalReason {
  return reason === 'forbidden' && op === 'Authenticate' ? 'wrong-login' : reason
}

const clientRow = object({
  name: anyText,
  requests: described(rate, 'per second; each operation of a batch counts'),
  retries: withDefault(described(rate, 'per second: requests that repeat a failed one'), 0),
  refused: rate,
  errors: rate,
  otherFailures: withDefault(described(rate, 'per second: rejected, unserved or dropped'), 0),
  /** The latest failure other than a refusal. */
  lastFailure: withDefault(nullable(failure), null),
  /** How far the slowest watch is behind. */
  watchLagSeconds: withDefault(measured, 0),
  reads: withDefault(rate, 0),
  misses: withDefault(described(rate, 'per second: reads of an absent key'), 0),
  writes: withDefault(rate, 0),
  conflicts: withDefault(described(rate, 'per second: writes that expected another version'), 0),
  hangups: withDefault(described(rate, 'per second: waits and watches that the client left'), 0),
  lockRefusals: withDefault(described(rate, 'per second: locks that were not granted'), 0),
  bytesIn: rate,
  bytesOut: rate,
  /** The buckets are those of LATENCY_SECONDS. */
  latency: described(anyList(rate), 'in buckets up to 0.25 ms, 0.5 ms, … 4.096 s, and above'),
  /** Open event streams and long polls. */
  watches: measured,
  /** When a request with the token was last accepted. */
  lastUsedAt: nullable(time),
  lastRefusal: nullable(refusal),
  methods: withDefault(anyList(object({ method: anyText, rate })), []),
  /** Only the row of a keyspace has it, at its leader. */
  held: optional(
    object({
      bytes: measured,
      leases: measured,
      lapses: described(rate, 'per second: leases that have expired'),
    }),
  ),
})
export type ClientRow = ValueOf<typeof clientRow>

/** `cause` is a HandshakeCause of failed-handshakes.ts. */
const handshakeFailure = object({ address: anyText, cause: anyText, rate })
export type HandshakeFailure = ValueOf<typeof handshakeFailure>

export const clientsReport = object({
  since,
  requests: described(rate, 'per second, of all clients, whether listed or not'),
  bytes: optional(described(rate, 'per second, in and out, of all clients')),
  hasMore: flag,
  hasKeyspaces: optional(described(flag, 'whether `of=keyspaces` would list any')),
  clients: anyList(clientRow),
  handshakes: optional(
    described(
      object({ process: anyText, failures: anyList(handshakeFailure) }),
      "the most frequent failures at all ports of the node's process",
    ),
  ),
})

export const usageReport = object({
  since,
  clients: anyList(object({ name: anyText, lastUsedAt: time })),
})

/** The bytes per second of the clients together, in and out. */
export function bytesOf(rows: readonly ClientRates[]): number {
  return rows.reduce((sum, row) => sum + row.bytesIn + row.bytesOut, 0)
}

/** All failures per second, except for refusals. */
export function failuresOf({ errors, otherFailures }: ClientRates): number {
  return errors + otherFailures
}

/** What the rows of a report are of. The name of a keyspace's method is `KEYSPACE/Method`. */
export const REPORT_SUBJECTS = ['tokens', 'keyspaces', 'methods'] as const

export const CLIENT_ORDERS = [...CLIENT_RATES, 'p99', 'watches', 'lastUsedAt', 'name'] as const
export type ClientOrder = (typeof CLIENT_ORDERS)[number]

/** Sorts by name, or with the highest value first. */
export function sortClients(rows: readonly ClientRow[], order: ClientOrder): readonly ClientRow[] {
  const scoreOf = (row: ClientRow): number => {
    if (order === 'errors') return failuresOf(row)
    return order === 'name' ? 0 : ((order === 'p99' ? latencyOf(row, 0.99) : row[order]) ?? 0)
  }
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
  const failures = rows.flatMap(({ lastFailure }) => lastFailure ?? [])
  const methods = Map.groupBy(
    rows.flatMap(row => row.methods),
    ({ method }) => method,
  )
  const held = rows.find(row => row.held)?.held
  return {
    name,
    ...(held && { held }),
    methods: [...methods].map(([method, own]) => ({
      method,
      rate: own.reduce((total, one) => total + one.rate, 0),
    })),
    ...ratesOf(rate => sum(row => row[rate])),
    latency: rows[0]?.latency.map((_, bucket) => sum(row => row.latency[bucket] ?? 0)) ?? [],
    watches: sum(row => row.watches),
    lastUsedAt: rows.reduce((last, row) => Math.max(last, row.lastUsedAt ?? 0), 0) || null,
    lastRefusal: refusals.sort((one, other) => other.at - one.at)[0] ?? null,
    lastFailure: failures.sort((one, other) => other.at - one.at)[0] ?? null,
    watchLagSeconds: rows.reduce((most, row) => Math.max(most, row.watchLagSeconds), 0),
  }
}

export function ratesOf(read: (rate: keyof ClientRates) => number): ClientRates {
  return {
    requests: read('requests'),
    retries: read('retries'),
    refused: read('refused'),
    errors: read('errors'),
    otherFailures: read('otherFailures'),
    reads: read('reads'),
    misses: read('misses'),
    writes: read('writes'),
    conflicts: read('conflicts'),
    hangups: read('hangups'),
    lockRefusals: read('lockRefusals'),
    bytesIn: read('bytesIn'),
    bytesOut: read('bytesOut'),
  }
}
