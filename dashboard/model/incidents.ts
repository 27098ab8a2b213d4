// Folds the timeline's events into incidents. Nothing is stored for them, so every dashboard that
// has the events tells the same story.

import { endOf, type TimelineEvent } from '../recorder/event-log.ts'
import { seconds, time } from '../views/format.ts'

export type Incident = {
  /** In ms since 1970. */
  readonly at: number
  /** Null while it lasts. */
  readonly endedAt: number | null
  readonly level: 'warn' | 'bad'
  readonly cause: TimelineEvent
  readonly href: string
  /** The events that it consists of, oldest first. */
  readonly troubles: Troubles
}

/** An incident as lists show it. `text` is its cause. */
export type IncidentEntry = Omit<Incident, 'cause' | 'troubles'> & { readonly text: string }

/** An incident in five lines. */
export type Story = Readonly<Record<'cause' | 'time' | 'clients' | 'changes' | 'logged', string>>

type Troubles = [TimelineEvent, ...TimelineEvent[]]

/** Troubles at most this far apart are one incident. */
const QUIET_MS = 120_000
/** A lasting trouble, such as a certificate near its end, takes in others only for this long. */
const REACH_MS = 900_000
/** A node or a probe that fails for a shorter time has missed a poll or met an election. */
const BLIP_MS = 8_000
/** Warnings that are over sooner do not mark the start of the cause. */
const BRIEF_MS = 15_000
/** A change this long before an incident may have led to it. */
const LEAD_MS = 600_000
const TEXTS_PER_LINE = 2
/** The kinds of change, those that people make first. */
const CHANGES = 'token config machine restart membership move recorder election'.split(' ')

/** The incidents among `events`. Both are ordered newest first. */
export function incidentsOf(events: readonly TimelineEvent[], now: number): readonly Incident[] {
  const all: { troubles: Troubles; reach: number; end: number }[] = []
  let open: typeof all = []
  for (const event of events.filter(one => isTrouble(one, now)).reverse()) {
    const { at } = event
    open = open.filter(({ end }) => at <= end + QUIET_MS)
    // A finding whose diagnosis changes ends, and the next one begins.
    let fold = open.findLast(({ reach, end }) => at <= reach + QUIET_MS || at >= end - QUIET_MS)
    if (fold === undefined) {
      fold = { troubles: [event], reach: at, end: at }
      all.push(fold)
      open.push(fold)
    } else fold.troubles.push(event)
    fold.end = Math.max(fold.end, endOf(event))
    fold.reach = Math.max(fold.reach, Math.min(endOf(event), at + REACH_MS))
  }
  return all.reverse().map(({ troubles, end }) => ({
    at: troubles[0].at,
    endedAt: Number.isFinite(end) ? end : null,
    level: troubles.some(isCritical) ? 'bad' : 'warn',
    cause: causeOf(troubles, now),
    href: `/incidents/${Math.floor(troubles[0].at)}`,
    troubles,
  }))
}

export function entryOf({ cause, troubles: _, ...incident }: Incident): IncidentEntry {
  return { ...incident, text: cause.text }
}

/** The events from shortly before the incident to its end, oldest first. */
export function eventsAround(
  { at, endedAt }: Incident,
  events: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  const end = (endedAt ?? Number.POSITIVE_INFINITY) + QUIET_MS
  return events.filter(one => one.at <= end && endOf(one) >= at - LEAD_MS).reverse()
}

/** `around` is the result of `eventsAround`. */
export function storyOf(incident: Incident, around: readonly TimelineEvent[], now: number): Story {
  const { at, cause, troubles } = incident
  const meanwhile = around.filter(one => endOf(one) >= at - QUIET_MS)
  const alike = troubles.filter(one => cause.kind === 'log' && one.action === cause.action)
  const causes = new Set([cause, ...alike.filter(({ kind }) => kind === 'log')])
  const later = troubles.find(one => one.kind === 'finding' && isCritical(one))
  const sequel = later === undefined || isCritical(cause) ? '' : ` Then: ${later.text}`
  const kinds = CHANGES.map(kind => around.filter(one => one.kind === kind && one !== cause))
  // One of each kind first, or a hundred new tokens would hide a restart.
  const changes = [...kinds.flatMap(all => all.slice(0, 1)), ...kinds.flat()]
  const lines = meanwhile.filter(one => one.kind === 'log' && !causes.has(one))
  return {
    cause: summaryOf([...causes]) + sequel,
    time: timeText(incident, now),
    clients: summaryOf(clientsIn(meanwhile, troubles)) || 'No effect on clients was recorded.',
    changes: summaryOf(changes) || 'No change was recorded.',
    logged: summaryOf(worstFirst(lines)) || 'No further warning or error was collected.',
  }
}

/** The first few distinct texts, and the number of the others; '' without events. */
export function summaryOf(events: readonly TimelineEvent[]): string {
  const texts = [...new Set(events.map(({ text }) => text))]
  const more = texts.length - TEXTS_PER_LINE
  return texts.slice(0, TEXTS_PER_LINE).join(' ') + (more > 0 ? ` And ${more} more.` : '')
}

function isTrouble(event: TimelineEvent, now: number): boolean {
  const { kind, level } = event
  if (level === 'note' || kind === 'recorder') return false
  if (kind === 'log') return level === 'bad'
  if (kind === 'node' || kind === 'outage')
    return level === 'bad' || durationOf(event, now) >= BLIP_MS
  return true
}

function isOfClient({ kind, href }: TimelineEvent): boolean {
  return kind !== 'token' && href !== null && href.startsWith('/clients')
}

function isCritical({ kind, level }: TimelineEvent): boolean {
  return level === 'bad' && kind !== 'log'
}

/**
 * Among the first troubles: a logged cause, else a finding about the cluster. Of several, the one
 * that lasted longest wins, since the first diagnosis is often replaced by a better one.
 */
function causeOf(troubles: Troubles, now: number): TimelineEvent {
  const rank = (event: TimelineEvent): number => {
    if (event.kind === 'log') return event.action === undefined ? 3 : 0
    if (event.kind !== 'finding') return 4
    return isOfClient(event) ? 2 : 1
  }
  const isWeighty = (one: TimelineEvent): boolean =>
    one.level === 'bad' || durationOf(one, now) >= BRIEF_MS
  const first = troubles.find(isWeighty) ?? troubles[0]
  const [cause = first] = troubles
    .filter(({ at }) => Math.abs(at - first.at) <= QUIET_MS)
    .sort((one, other) => rank(one) - rank(other) || durationOf(other, now) - durationOf(one, now))
  return cause
}

/** Named clients first, then failed probes, then the findings that clients feel. */
function clientsIn(meanwhile: readonly TimelineEvent[], troubles: Troubles): TimelineEvent[] {
  const named = meanwhile.filter(isOfClient)
  return [
    ...named.filter(({ level }) => level !== 'note'),
    ...meanwhile.filter(({ kind }) => kind === 'outage'),
    ...troubles.filter(({ impact }) => impact !== undefined),
    ...named,
  ]
}

function timeText({ at, endedAt, troubles }: Incident, now: number): string {
  const duration = seconds(Math.round(((endedAt ?? now) - at) / 1000))
  if (endedAt === null) return `Since ${time(at)} UTC, for ${duration} so far.`
  if (endedAt - at < 1_000) return `At ${time(at)} UTC.`
  const isCutOff = troubles.some(one => one.isCutOff && one.endedAt === endedAt)
  const doubt = isCutOff ? ' Recording stopped then, so it may have lasted longer.' : ''
  return `From ${time(at)} to ${time(endedAt)} UTC, for ${duration}.${doubt}`
}

function durationOf(event: TimelineEvent, now: number): number {
  return Math.min(now, endOf(event)) - event.at
}

function worstFirst(events: readonly TimelineEvent[]): readonly TimelineEvent[] {
  return events.toSorted(
    (one, other) => Number(other.level === 'bad') - Number(one.level === 'bad'),
  )
}
