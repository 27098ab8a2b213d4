// Keeps the timeline's events of the last week, in memory and in an append-only file (journal.ts).
// An event that changes is written again under its id, and the last line wins.

import * as z from 'zod'
import { Journal, RETENTION_MS } from './journal.ts'

export const EVENT_KINDS = [
  'finding',
  'outage',
  'election',
  'restart',
  'node',
  'config',
  'move',
  'membership',
  'machine',
  'backup',
  'client',
  'recorder',
] as const

const EVENT = z.object({
  id: z.string(),
  at: z.number(),
  /** When the event ended. Absent if the event has no duration; null while it is ongoing. */
  endedAt: z.number().nullable().optional(),
  /** Recording stopped at `endedAt`; the event may have lasted longer. */
  isCutOff: z.boolean().optional(),
  kind: z.enum(EVENT_KINDS),
  level: z.enum(['note', 'warn', 'bad']),
  text: z.string(),
  href: z.string().nullable(),
  /** The groups involved; empty for the whole cluster. */
  gids: z.array(z.number()),
  /** The base URL of the node involved. */
  node: z.string().optional(),
  /**
   * Identifies an ongoing state, such as an outage, so that the recorder's next poll updates this
   * event instead of adding one.
   */
  key: z.string().optional(),
  /** The name of the alert, if the event is a finding. */
  condition: z.string().optional(),
  /** What the operator should do about the finding. */
  action: z.string().optional(),
  symptoms: z.array(z.string()).optional(),
})

export type TimelineEvent = Readonly<z.infer<typeof EVENT>>
export type EventKind = TimelineEvent['kind']

const EVENTS_MAX = 50_000
/** The longest time for which `amend` defers a write. */
const AMENDMENT_MS = 300_000
/** Ongoing events are rewritten this often, so that they survive the deletion of old files. */
const REFRESH_MS = 6 * 3_600_000

export class EventLog {
  readonly journal: Journal<TimelineEvent>
  /** The events by id, least recently changed first. */
  private readonly byId = new Map<string, TimelineEvent>()
  private readonly amended = new Set<TimelineEvent['id']>()
  private readonly nowMs: () => number
  private savedAt: number
  private refreshedAt: number

  constructor(folder: string, nowMs: () => number) {
    const bytesMax = 16 * 2 ** 20
    this.journal = new Journal({
      folder,
      name: 'events-v1',
      schema: EVENT,
      bytesMax,
      isSynced: true,
    })
    this.nowMs = nowMs
    this.savedAt = nowMs()
    this.refreshedAt = nowMs()
    for (const event of this.journal.load(nowMs() - RETENTION_MS)) this.remember(event)
  }

  has(id: string): boolean {
    return this.byId.has(id)
  }

  put(event: TimelineEvent): void {
    this.remember(event)
    this.journal.append(this.nowMs(), event)
  }

  /** Like `put`, for an event that changes often: the write is deferred by up to five minutes. */
  amend(event: TimelineEvent): void {
    this.remember(event)
    this.amended.add(event.id)
  }

  /** The events that overlap the range, newest first. */
  between(from: number, to = Number.POSITIVE_INFINITY): readonly TimelineEvent[] {
    const start = Math.max(from, this.nowMs() - RETENTION_MS)
    return [...this.byId.values()]
      .filter(event => event.at <= to && endOf(event) >= start)
      .sort((one, other) => one.at - other.at)
      .reverse()
  }

  tick(): void {
    const now = this.nowMs()
    if (Math.abs(now - this.savedAt) >= AMENDMENT_MS) this.saveAmendments()
    if (Math.abs(now - this.refreshedAt) < REFRESH_MS) return
    this.refreshedAt = now
    for (const event of [...this.byId.values()]) {
      if (event.endedAt === null) this.put(event)
      else if (endOf(event) < now - RETENTION_MS) this.byId.delete(event.id)
    }
  }

  saveAmendments(): void {
    this.savedAt = this.nowMs()
    for (const event of [...this.amended].flatMap(id => this.byId.get(id) ?? [])) this.put(event)
    this.amended.clear()
  }

  private remember(event: TimelineEvent): void {
    this.byId.delete(event.id)
    this.byId.set(event.id, event)
    if (this.byId.size <= EVENTS_MAX) return
    const [oldest = ''] = this.byId.keys()
    this.byId.delete(oldest)
  }
}

export function endOf({ at, endedAt }: TimelineEvent): number {
  return endedAt === null ? Number.POSITIVE_INFINITY : (endedAt ?? at)
}

export function concerns({ gids }: TimelineEvent, gid: number | null): boolean {
  return gid === null || gids.length === 0 || gids.includes(gid)
}
