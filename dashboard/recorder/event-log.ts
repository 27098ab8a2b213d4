// Keeps the timeline's events of the last week, in memory and in an append-only file (journal.ts).
// An event that changes is written again under its id, and the last line wins. Between two
// dashboards, the later change wins.

import * as z from 'zod'
import { Feed } from '../standby/feed.ts'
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
  'token',
  'log',
] as const

/** An event as it is stored and copied. */
export const EVENT = z.object({
  id: z.string(),
  at: z.number(),
  /** When the event ended. Absent if the event has no duration; null while it is ongoing. */
  endedAt: z.number().nullable().optional(),
  /** Recording stopped at `endedAt`; the event may have lasted longer. */
  isCutOff: z.boolean().optional(),
  kind: z.enum(EVENT_KINDS),
  level: z.enum(['note', 'warn', 'bad']),
  text: z.string(),
  /** Events up to release 0.6.0 link to a page that is now part of /configs. */
  href: z
    .string()
    .overwrite(href => href.replace(/^\/handoffs\?/, '/configs?show=handoffs&'))
    .nullable(),
  /** The groups involved; empty for the whole cluster. */
  gids: z.array(z.number()),
  /** The base URL of the node involved. */
  node: z.string().optional(),
  /**
   * Identifies an ongoing state, such as an outage, so that the recorder's next poll updates this
   * event instead of adding one.
   */
  key: z.string().optional(),
  /** The name of the alert, if the event is a finding; the `event` of a log line. */
  condition: z.string().optional(),
  /** What the operator should do about the finding. */
  action: z.string().optional(),
  symptoms: z.array(z.string()).optional(),
  /** What clients first felt of the finding; absent if nothing. */
  impact: z.string().optional(),
  /** The token that ordered a change of the machines. Absent up to release 0.6.0. */
  actor: z.string().optional(),
  /** The clients that the finding's symptoms name. */
  clients: z.array(z.string()).optional(),
  /** What a logged line reports has ended, and its advice no longer holds. */
  isResolved: z.boolean().optional(),
  /** A line was logged at least this often. Absent if once. */
  count: z.number().optional(),
  /** The dashboard that changed the event last, and when. Absent without --peer-url. */
  by: z.string().optional(),
  changedAt: z.number().optional(),
  /** The event is hidden, because another dashboard has recorded the same time. */
  isWithdrawn: z.boolean().optional(),
})

export type TimelineEvent = Readonly<z.infer<typeof EVENT>>
export type EventKind = TimelineEvent['kind']

/** Whether it is the controller's reason for doing nothing, which is advice and no change. */
export function isControllerNote({ kind, level }: TimelineEvent): boolean {
  return kind === 'machine' && level === 'warn'
}

const EVENTS_MAX = 50_000
/** The longest time for which `amend` defers a write. */
const AMENDMENT_MS = 300_000
/** Ongoing events are rewritten this often, so that they survive the deletion of old files. */
const REFRESH_MS = 6 * 3_600_000
/** The ids of events from the shardmasters' history and the agents' logs, which are equal at all dashboards. */
const SHARED_IDS = /^(?:config|machine|token|log)\//

export class EventLog {
  readonly journal: Journal<TimelineEvent>
  readonly feed = new Feed<TimelineEvent>(EVENTS_MAX, endOf)
  private readonly ownUrl: string | null
  private readonly amended = new Set<TimelineEvent['id']>()
  private readonly nowMs: () => number
  private savedAt: number
  private refreshedAt: number

  constructor(folder: string, nowMs: () => number, ownUrl: string | null = null) {
    this.ownUrl = ownUrl
    const bytesMax = 16 * 2 ** 20
    this.journal = new Journal({
      folder,
      name: 'events-v1',
      schema: EVENT.loose(),
      bytesMax,
      isSynced: true,
    })
    this.nowMs = nowMs
    this.savedAt = nowMs()
    this.refreshedAt = nowMs()
    for (const event of this.journal.load(nowMs() - RETENTION_MS)) this.feed.set(event.id, event)
  }

  has(id: string): boolean {
    return this.feed.get(id) !== undefined
  }

  get(id: string): TimelineEvent | undefined {
    return this.feed.get(id)
  }

  put(event: TimelineEvent): void {
    this.store(this.stamped(event))
  }

  /** Like `put`, for an event that changes often: the write is deferred by up to five minutes. */
  amend(event: TimelineEvent): void {
    this.feed.set(event.id, this.stamped(event))
    this.amended.add(event.id)
  }

  /** The events that overlap the range, newest first. */
  between(from: number, to = Number.POSITIVE_INFINITY): readonly TimelineEvent[] {
    const start = Math.max(from, this.nowMs() - RETENTION_MS)
    return this.feed
      .values()
      .filter(event => !event.isWithdrawn && event.at <= to && endOf(event) >= start)
      .sort((one, other) => one.at - other.at)
      .reverse()
  }

  tick(): void {
    const now = this.nowMs()
    if (Math.abs(now - this.savedAt) >= AMENDMENT_MS) this.saveAmendments()
    if (Math.abs(now - this.refreshedAt) < REFRESH_MS) return
    this.refreshedAt = now
    for (const event of this.feed.values()) {
      if (event.endedAt === null) this.put(event)
      else if (endOf(event) < now - RETENTION_MS) this.feed.delete(event.id)
    }
  }

  saveAmendments(): void {
    this.savedAt = this.nowMs()
    for (const event of [...this.amended].flatMap(id => this.feed.get(id) ?? [])) this.store(event)
    this.amended.clear()
  }

  /** Takes those of another dashboard's events that are newer, and returns them. */
  merge(copies: readonly TimelineEvent[]): readonly TimelineEvent[] {
    const taken: TimelineEvent[] = []
    for (const copy of copies) {
      const known = this.feed.get(copy.id)
      const isNews =
        known === undefined
          ? !this.feed.isTooOld(copy) && endOf(copy) >= this.nowMs() - RETENTION_MS
          : (copy.changedAt ?? 0) > (known.changedAt ?? 0)
      if (!isNews) continue
      this.store(copy)
      // Both dashboards may have given one id to what they saw, and each withdraws only its own.
      if (copy.isWithdrawn && known?.by === this.ownUrl && !known.isWithdrawn) this.put(known)
      else taken.push(copy)
    }
    return taken
  }

  /** Hides what this dashboard has observed from `since` on. */
  withdraw(since: number): void {
    for (const event of this.between(since)) {
      const { id, at, by } = event
      if (by === this.ownUrl && at >= since && !SHARED_IDS.test(id))
        this.put({ ...event, endedAt: at, isWithdrawn: true })
    }
  }

  private store(event: TimelineEvent): void {
    this.feed.set(event.id, event)
    this.journal.append(this.nowMs(), event)
  }

  /** A change is dated after the one that it replaces, whatever the two clocks say. */
  private stamped(event: TimelineEvent): TimelineEvent {
    if (this.ownUrl === null) return event
    const changedAt = Math.max(this.nowMs(), (this.feed.get(event.id)?.changedAt ?? 0) + 1)
    return { ...event, by: this.ownUrl, changedAt }
  }
}

export function endOf({ at, endedAt }: TimelineEvent): number {
  return endedAt === null ? Number.POSITIVE_INFINITY : (endedAt ?? at)
}

export function concerns({ gids }: TimelineEvent, gid: number | null): boolean {
  return gid === null || gids.length === 0 || gids.includes(gid)
}
