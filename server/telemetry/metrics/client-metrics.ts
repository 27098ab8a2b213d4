// The sources of families-clients.ts.

import { type TokenEntry, tokenState } from '../../base/tokens.ts'
import {
  type ClientRow,
  latencyOf,
  OTHER_CLIENTS,
  UNKNOWN_CLIENT,
} from '../../http/clients/client-report.ts'
import type { ClientTable } from '../../http/clients/client-table.ts'
import type { LockActivity } from '../clients/lock-activity.ts'
import { topBy } from '../keys/key-report.ts'
import {
  type CLIENT_FAMILIES,
  EXPIRY_WARNING_DAYS,
  type LOCK_FAMILIES,
  SHORT_LIVED_DAYS,
  TOKEN_SERIES_MAX,
} from './families-clients.ts'
import { cachedFor, type Sample, type SourcesOf } from './metric-sources.ts'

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
  return {
    client_requests_per_second: () => withRest(accepted),
    client_errors_per_second: () => withRest(row => row.errors),
    client_refusals_per_second: () =>
      top(refused).map(row => ({
        labels: { token: row.name, reason: row.lastRefusal?.reason ?? 'unknown' },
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
