// Folds the timeline's events into incidents. An incident is built around its gravest harm, which
// gives it its title and its time. Nothing is stored for them, so every dashboard that has the
// events tells the same story.

import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { statesOutage } from '../../ops/monitoring/health/ranking.ts'
import { endOf, type TimelineEvent } from '../recorder/event-log.ts'
import { outageTitle } from './downtime.ts'

/** The gravest first: a group did not serve, clients felt something, or something was down. */
const HARMS = ['outage', 'clients', 'fault'] as const
export type Harm = (typeof HARMS)[number]

/** An incident as lists show it. */
export type IncidentEntry = {
  /** When the harm began, in ms since 1970. */
  readonly at: number
  /** Null while the harm lasts. */
  readonly endedAt: number | null
  readonly level: 'warn' | 'bad'
  readonly harm: Harm
  /** The title. */
  readonly text: string
  readonly href: string
}

export type Incident = IncidentEntry & {
  /** The events of its gravest harm, oldest first. */
  readonly harms: Events
  /** These, and the lesser harms that came with them. */
  readonly troubles: readonly TimelineEvent[]
}

type Events = [TimelineEvent, ...TimelineEvent[]]
type Fold = {
  readonly harm: Harm
  readonly harms: Events
  readonly troubles: Events
  /** The end of its last harm. */
  end: number
  /** The start of its first trouble, and the end of its last. */
  from: number
  to: number
}

/** Events at most this far apart belong together. */
export const QUIET_MS = 120_000
/** What no client has felt, and is over sooner, is a restart or has healed itself. */
const LASTING_MS = 120_000
/** For this long, no lesser incident displaces an outage from a short list. */
const RECENT_MS = 86_400_000
/** The findings that warn of what may come, or measure load. Nothing has failed. */
const FOREWARNINGS: ReadonlySet<string | undefined> = new Set(
  ALERTS.filter(({ kind }) => ['maintenance', 'capacity', 'symptom'].includes(kind)).map(
    ({ name }) => name,
  ),
)

/** The incidents among `events`. Both are ordered newest first. */
export function incidentsOf(events: readonly TimelineEvent[], now: number): readonly Incident[] {
  const byHarm = Map.groupBy(events.toReversed(), event => harmOf(event, now))
  const folds: Fold[] = []
  for (const harm of HARMS) {
    for (const event of byHarm.get(harm) ?? []) {
      const fold = folds.find(one => belongsTo(event, harm, one))
      if (fold === undefined) {
        const end = endOf(event)
        folds.push({ harm, harms: [event], troubles: [event], end, from: event.at, to: end })
      } else add(event, harm, fold)
    }
  }
  return folds.map(fold => incidentOf(fold, now)).sort((one, other) => other.at - one.at)
}

export function entryOf({ at, endedAt, level, harm, text, href }: Incident): IncidentEntry {
  return { at, endedAt, level, harm, text, href }
}

/** The first `count` incidents for a short list: the outages of the last day, then the newest. */
export function foremost(
  incidents: readonly Incident[],
  count: number,
  now: number,
): readonly IncidentEntry[] {
  const rank = ({ harm, endedAt }: Incident): number => {
    if (harm !== 'outage' || now - (endedAt ?? now) > RECENT_MS) return 2
    return endedAt === null ? 0 : 1
  }
  return incidents
    .toSorted((one, other) => rank(one) - rank(other))
    .slice(0, count)
    .map(entryOf)
}

/** Whether the event is a finding or a note about a client, and not about the cluster. */
export function isOfClient({ kind, href }: TimelineEvent): boolean {
  return kind !== 'token' && href !== null && href.startsWith('/clients')
}

/** Whether a warning says that a part of the cluster has failed. */
export function isFault(event: TimelineEvent): boolean {
  const { kind, level, condition, action } = event
  if (level === 'note' || isOfClient(event)) return false
  // Only a logged cause, such as a deleted directory, has an action.
  if (kind === 'log') return action !== undefined
  if (kind === 'finding') return level === 'bad' || !FOREWARNINGS.has(condition)
  return kind === 'node' || kind === 'restart'
}

function harmOf(event: TimelineEvent, now: number): Harm | null {
  const { kind, level, impact } = event
  // One failed probe is a warning, since it may have met an election.
  if (kind === 'outage' ? level === 'bad' : statesOutage(event)) return 'outage'
  if (level !== 'note' && impact !== undefined) return 'clients'
  if (!isFault(event)) return null
  // A restart is a warning only if it has lost the replica's data.
  const isGrave = level === 'bad' || kind === 'restart'
  return isGrave || durationOf(event, now) >= LASTING_MS ? 'fault' : null
}

/** `fold` is as grave as the event, or graver. */
function belongsTo(event: TimelineEvent, harm: Harm, fold: Fold): boolean {
  const { at } = event
  if (at < fold.from - QUIET_MS || at > fold.to + QUIET_MS) return false
  if (fold.harm !== harm) {
    // An incident that has ended must not hide what goes on, except the repair after an outage.
    const isRepair = fold.harm === 'outage' && !isOfClient(event) && event.impact !== 'data'
    if (!isRepair && endOf(event) > fold.end + QUIET_MS) return false
    if (fold.harm === 'outage' && at >= fold.harms[0].at && at <= fold.end) return true
  }
  // A finding whose diagnosis changes ends, and the next one begins.
  const isNear = (one: TimelineEvent): boolean =>
    Math.abs(at - one.at) <= QUIET_MS || Math.abs(at - endOf(one)) <= QUIET_MS
  return fold.troubles.findLast(isNear) !== undefined
}

function add(event: TimelineEvent, harm: Harm, fold: Fold): void {
  fold.troubles.push(event)
  fold.from = Math.min(fold.from, event.at)
  fold.to = Math.max(fold.to, endOf(event))
  if (fold.harm !== harm) return
  fold.harms.push(event)
  fold.end = Math.max(fold.end, endOf(event))
}

function incidentOf({ harm, harms, troubles, end }: Fold, now: number): Incident {
  const [{ at }] = harms
  return {
    at,
    endedAt: Number.isFinite(end) ? end : null,
    level: harms.some(({ kind, level }) => kind !== 'log' && level === 'bad') ? 'bad' : 'warn',
    harm,
    text: (harm === 'outage' ? outageTitle(harms, now) : null) ?? gravestOf(harms, now).text,
    href: `/incidents/${Math.floor(at)}`,
    harms,
    troubles,
  }
}

/** The first diagnosis is often replaced by a better one, so of two alike the longer one wins. */
function gravestOf(harms: Events, now: number): TimelineEvent {
  const rank = ({ kind, level, impact }: TimelineEvent): number =>
    [impact === 'data', level === 'bad', kind === 'finding', true].indexOf(true)
  const [gravest = harms[0]] = harms.toSorted(
    (one, other) => rank(one) - rank(other) || durationOf(other, now) - durationOf(one, now),
  )
  return gravest
}

function durationOf(event: TimelineEvent, now: number): number {
  return Math.min(now, endOf(event)) - event.at
}
