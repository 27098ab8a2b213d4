// The sources of families-clients.ts.

import { type TokenEntry, tokenState } from '../../base/tokens.ts'
import type { RecentCalls } from '../../http/clients/client-counters.ts'
import {
  type ClientRow,
  failuresOf,
  latencyOf,
  OTHER_CLIENTS,
  reasonOf,
  UNKNOWN_CLIENT,
} from '../../http/clients/client-report.ts'
import type { ClientTable } from '../../http/clients/client-table.ts'
import { classOf, type Ending } from '../../http/clients/endings.ts'
import type { LockActivity } from '../clients/lock-activity.ts'
import { topBy } from '../keys/key-report.ts'
import {
  CAUSE_SERIES_MAX,
  type CLIENT_FAMILIES,
  COMPARED_TOKENS_MAX,
  EXPIRY_WARNING_DAYS,
  type LOCK_FAMILIES,
  SHORT_LIVED_DAYS,
  TOKEN_SERIES_MAX,
} from './families-clients.ts'
import { by, cachedFor, type Sample, type SourcesOf } from './metric-sources.ts'

/** How long a reading is cached, so that all metrics of one scrape share it. */
const READING_MS = 50
const DAY_MS = 86_400_000

type Score = (row: ClientRow) => number

export function clientSources(table: ClientTable): SourcesOf<keyof typeof CLIENT_FAMILIES> {
  const rows = cachedFor(READING_MS, () => table.activeRows())
  const top = (score: Score): readonly ClientRow[] => topBy(rows(), score, TOKEN_SERIES_MAX)
  const withRest = (score: Score): readonly Sample[] => {
    const ranked = topBy(rows(), score, Number.POSITIVE_INFINITY)
    const rest = ranked.slice(TOKEN_SERIES_MAX).reduce((sum, row) => sum + score(row), 0)
    return [
      ...samplesOf(ranked.slice(0, TOKEN_SERIES_MAX), score),
      { labels: { token: OTHER_CLIENTS }, value: rest },
    ]
  }
  const accepted: Score = row => row.requests - row.refused
  const refused: Score = row => row.refused
  const lag: Score = row => row.watchLagSeconds
  return {
    ...recentSources(table),
    client_failures_total: () => by('cause', [...table.failures]),
    client_failures_per_second: () => withRest(failuresOf),
    client_watch_lag_seconds: () => samplesOf(top(lag), lag),
    client_throughput_bytes: () => withRest(row => row.bytesIn + row.bytesOut),
    client_requests_per_second: () => withRest(accepted),
    client_errors_per_second: () => withRest(row => row.errors),
    client_refusals_per_second: () =>
      top(refused).map(row => ({
        labels: { token: row.name, reason: reasonOf(row.lastRefusal ?? { reason: 'unknown' }) },
        value: row.refused,
      })),
    client_bytes_total: () =>
      samplesOf(
        top(row => row.bytesIn + row.bytesOut),
        row => table.bytesOf(row.name),
      ),
    client_latency_p99_seconds: () => samplesOf(top(accepted), row => latencyOf(row, 0.99)),
    token_ended_timestamp_seconds: () =>
      samplesOf(top(refused), row => secondsOf(row.lastRefusal?.endedAt)),
    token_expiry_timestamp_seconds: () =>
      samplesOf(expiringSoon([...(table.tokens?.byHash.values() ?? [])]), entry =>
        secondsOf(entry.expiresAt),
      ),
  }
}

type Causes = readonly (readonly [Ending, number])[]
type Tally = RecentCalls & { readonly failures: Causes; readonly drops: Causes }

function recentSources(
  table: ClientTable,
): SourcesOf<
  `client_recent_${'failures' | 'requests' | 'retries' | 'drops'}` | 'client_failure_age_seconds'
> {
  const all = cachedFor(READING_MS, () => table.recent().map(tallyOf))
  // Ranked by share, so that the stray failures of busy tokens cannot displace a quiet one.
  const urgency = ({ ages, failures, requests }: Tally): number =>
    ages === null ? 0 : 1 + totalOf(failures) / (requests + 1)
  const failing = (): readonly Tally[] => topBy(all(), urgency, TOKEN_SERIES_MAX)
  const compared = (): readonly Tally[] => {
    const busiest = topBy(all(), one => one.requests, COMPARED_TOKENS_MAX)
    const byName = new Map([...failing(), ...busiest].map(one => [one.name, one]))
    return [...byName.values()].slice(0, COMPARED_TOKENS_MAX)
  }
  return {
    client_recent_failures: () => failing().flatMap(one => causeSamples(one.name, one.failures)),
    client_recent_requests: () => samplesOf(compared(), one => one.requests),
    client_recent_retries: () => samplesOf(compared(), one => one.retries || null),
    client_failure_age_seconds: () =>
      failing().flatMap(({ name: token, ages }) =>
        Object.entries<number>(ages ?? {}).map(([edge, value]) => ({
          labels: { token, edge },
          value,
        })),
      ),
    client_recent_drops: () =>
      topBy(all(), one => totalOf(one.drops), TOKEN_SERIES_MAX).flatMap(one =>
        causeSamples(one.name, one.drops),
      ),
  }
}

function tallyOf(calls: RecentCalls): Tally {
  const failures = [...calls.causes].filter(([cause]) => classOf(cause) !== 'dropped')
  const drops = [...calls.causes].filter(([cause]) => classOf(cause) === 'dropped')
  // A watch can fail long after its request was counted.
  return { ...calls, failures, drops, requests: Math.max(calls.requests, totalOf(failures)) }
}

function totalOf(causes: Causes): number {
  return causes.reduce((sum, [, count]) => sum + count, 0)
}

function causeSamples(token: string, causes: Causes): readonly Sample[] {
  const main = topBy(causes, ([, count]) => count, CAUSE_SERIES_MAX)
  return main.map(([cause, value]) => ({ labels: { token, cause }, value }))
}

export function lockSources(locks: LockActivity): SourcesOf<keyof typeof LOCK_FAMILIES> {
  const rows = cachedFor(READING_MS, () => locks.awaited())
  const stuck = () => rows().find(row => row.isStuck)
  return {
    client_lock_waiters: () => rows().reduce((sum, row) => sum + row.waiting, 0),
    stuck_lock_waiters: () => {
      const row = stuck()
      return [{ labels: { token: row?.holder ?? UNKNOWN_CLIENT }, value: row?.waiting ?? 0 }]
    },
    stuck_lock_age_seconds: () => stuck()?.heldSeconds ?? 0,
    stuck_lock_shard: () => stuck()?.shard ?? -1,
  }
}

function expiringSoon(entries: readonly TokenEntry[]): readonly TokenEntry[] {
  const now = Date.now()
  const urgencyOf = (entry: TokenEntry): number => {
    const { expiresAt, created } = entry
    if (expiresAt === undefined || tokenState(entry, now) !== 'valid') return 0
    // Rounded, because the two times may come from different clocks.
    const days = Math.round((expiresAt - (created?.at ?? 0)) / DAY_MS)
    return days > SHORT_LIVED_DAYS ? now + EXPIRY_WARNING_DAYS * DAY_MS - expiresAt : 0
  }
  // After a restore two valid tokens can share a name, and a series must not come twice.
  return topBy(entries, urgencyOf, TOKEN_SERIES_MAX).filter(
    (entry, at, all) => all.findIndex(({ name }) => name === entry.name) === at,
  )
}

function samplesOf<Row extends { readonly name: string }>(
  rows: readonly Row[],
  read: (row: Row) => number | null,
): readonly Sample[] {
  return rows.flatMap(row => {
    const value = read(row)
    return value === null ? [] : { labels: { token: row.name }, value }
  })
}

function secondsOf(ms: number | null | undefined): number | null {
  return typeof ms === 'number' ? ms / 1000 : null
}
