// Whether the archive of traces is there and takes what it gets. It is asked beside the pages: one that
// hangs holds none of them up.

import type { ArchiveClient, Found } from '../../ops/archive/client.ts'
import type { ArchiveStatus } from '../../server/telemetry/otlp/archive-responses.ts'
import { plural } from '../views/format.ts'
import type { Finding } from './health.ts'

const LOOK_MS = 5_000
/** A page waits for the first answer, and not for long. */
const PATIENCE_MS = 400
/** One that has never answered may only start later than the dashboard. */
const START_MS = 30_000
/** As long as the alert waits until nothing stored is no chance. */
const SILENT_MS = 240_000
const REJECTED_MS = 300_000

const NOT_YET = 'The trace archive has not responded yet.'

export class ArchiveWatch {
  private readonly nowMs: () => number
  private last: Found<ArchiveStatus> | null = null
  private askedAt = Number.NEGATIVE_INFINITY
  /** Until it answers for the first time, it is given until then. */
  private startsUntil: number | null = null
  /** When the number of spans stored last grew, and the slots decided by then. */
  private stored = { count: -1, at: 0, decided: 0 }
  private rejected = { count: -1, at: Number.NEGATIVE_INFINITY }

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  /** `decided`: slots of all groups together, as far as known. */
  async findings(client: ArchiveClient | null, decided: number): Promise<readonly Finding[]> {
    if (client === null) return []
    this.startsUntil ??= this.nowMs() + START_MS
    if (this.nowMs() - this.askedAt >= LOOK_MS) {
      this.askedAt = this.nowMs()
      const looked = client.status().then(found => this.note(found, decided))
      const patience = new Promise<void>(resolve => setTimeout(resolve, PATIENCE_MS).unref())
      if (this.last === null) await Promise.race([looked, patience])
    }
    if (this.last?.type !== 'found' && this.nowMs() < this.startsUntil) {
      return [{ level: 'note', text: NOT_YET, href: '/traces' }]
    }
    return this.textsOf(decided).map(text => ({ level: 'warn', text, href: '/traces' }))
  }

  private note(found: Found<ArchiveStatus>, decided: number): void {
    const at = this.nowMs()
    this.last = found
    if (found.type !== 'found') return
    this.startsUntil = Number.NEGATIVE_INFINITY
    const { stored, rejected } = found.value.fates
    if (stored !== this.stored.count) this.stored = { count: stored, at, decided }
    const isFirst = this.rejected.count < 0
    if (rejected > this.rejected.count && !isFirst) this.rejected.at = at
    this.rejected.count = rejected
  }

  private textsOf(decided: number): readonly string[] {
    const { last, stored, rejected } = this
    if (last === null) return [NOT_YET]
    const loss = 'client requests are not affected, but traces will eventually be dropped'
    if (last.type !== 'found') {
      const why = last.type === 'failed' && last.code === 'unreachable' ? '' : ` (${last.reason})`
      return [`The trace archive is unavailable${why}: ${loss}.`]
    }
    const { refusing } = last.value
    if (refusing !== null)
      return [`The trace archive is rejecting all spans (${refusing}): ${loss}.`]
    const found: string[] = []
    const now = this.nowMs()
    const isSilent = now - stored.at > SILENT_MS && decided > stored.decided
    if (isSilent)
      found.push('Slots are being decided, but the trace archive is receiving no spans.')
    if (now - rejected.at < REJECTED_MS)
      found.push(`The trace archive rejected spans: ${plural(rejected.count, 'span')} so far.`)
    return found
  }
}
