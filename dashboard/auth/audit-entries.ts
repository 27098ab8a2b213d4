// Joins the lines of the audit log to one entry for each act, and searches the entries.

import { ACCEPTED, type ActLine, BEGUN, REFUSED, UNKNOWN } from '../../server/process/act-line.ts'
import { ARCHIVED_RANGE, inUtc, rangeOf } from '../model/time-range.ts'
import { UTC, zoneNamed } from '../model/time-zone.ts'

/** The first line of an act, with the words of all its steps, and the result that says most. */
export type AuditEntry = ActLine

export type AuditSearch = {
  readonly matches: (entry: AuditEntry) => boolean
  /** Messages for invalid times, which `matches` leaves out. */
  readonly ignored: readonly string[]
}

/** The beginnings of results, the least telling first. Any other result is final. */
const RANKS = [BEGUN, REFUSED, UNKNOWN, ACCEPTED]

export class AuditEntries {
  /** In the order of their first lines. */
  private readonly byId = new Map<string, AuditEntry>()

  add(line: ActLine): void {
    if (this.isFromDashboard(line)) return
    const known = this.byId.get(line.id) ?? line
    const { result } = rankOf(line) >= rankOf(known) ? line : known
    const [first, last] = line.at < known.at ? [line, known] : [known, line]
    const what = known.what.includes(line.what) ? known.what : `${first.what}; ${last.what}`
    this.byId.set(line.id, { ...first, what, result })
  }

  /** Removes and returns the entries, oldest first, but for the last `keptCount`. */
  take(keptCount: number): AuditEntry[] {
    const taken: AuditEntry[] = []
    for (const entry of this.byId.values()) {
      if (this.byId.size <= keptCount) break
      if (!this.isFromDashboard(entry)) taken.push(entry)
      this.byId.delete(entry.id)
    }
    return taken
  }

  /** Whether a dashboard sent the request, and has an entry of its own for it. */
  private isFromDashboard({ run }: ActLine): boolean {
    return run !== undefined && this.byId.has(run)
  }
}

/** Reads `audit`, whose words must all occur in any case, and `from`, `to` and `zone`. */
export function searchOf(query: URLSearchParams, now: number): AuditSearch {
  const words = (query.get('audit') ?? '').toLowerCase().split(/\s+/).filter(Boolean)
  const zone = zoneNamed(query.get('zone')) ?? UTC
  const { from, to, fields, ignored } = rangeOf(inUtc(query, zone, now), now, ARCHIVED_RANGE)
  // Another machine's clock may be ahead.
  const end = fields.to === '' ? Number.POSITIVE_INFINITY : to
  const matches = (entry: AuditEntry): boolean => {
    if (entry.at < from || entry.at > end) return false
    if (words.length === 0) return true
    const { who, address = '', what } = entry
    const text = `${who} ${address} ${what} ${resultText(entry)}`.toLowerCase()
    return words.every(word => text.includes(word))
  }
  return { matches, ignored }
}

export function resultText({ result }: AuditEntry): string {
  return result === BEGUN ? 'started; outcome unknown' : result
}

function rankOf({ result }: ActLine): number {
  const rank = RANKS.findIndex(start => result.startsWith(start))
  return rank < 0 ? RANKS.length : rank
}
