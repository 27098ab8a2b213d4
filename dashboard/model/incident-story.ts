// Tells an incident: what failed and for whom, what came first, what was done, and how it ended.
// Each line rests on a list of events, which the incident's page can show in full.

import { namesText } from '../../ops/monitoring/alerts/findings/explanations.ts'
import {
  type EventKind,
  endOf,
  isControllerNote,
  type TimelineEvent,
} from '../recorder/event-log.ts'
import { time } from '../views/format.ts'
import { durationText, gidsOf, groupsText } from './downtime.ts'
import { type Incident, isFault, isOfClient, QUIET_MS } from './incidents.ts'

export const LINES = ['harm', 'clients', 'cause', 'changes', 'done', 'ending', 'logged'] as const
export type Line = (typeof LINES)[number]

/** The events behind each line, the most telling first. */
export type Evidence = Readonly<Record<Line, readonly TimelineEvent[]>>
export type Story = Readonly<Record<Line | 'time', string>>

/** A change this long before an incident may have led to it. */
const LEAD_MS = 600_000
/** Polls, probes and scrapes notice one moment up to this far apart. */
const SKEW_MS = 15_000
const FOUNDING_MS = 30_000
const TEXTS_PER_LINE = 2
/** The kinds of event that report an act of a person, an agent or the controller. */
const CHANGES: readonly EventKind[] = [
  'config',
  'membership',
  'move',
  'machine',
  'token',
  'restart',
]

/** `events` are all that are recorded, newest first. */
export function evidenceOf(incident: Incident, events: readonly TimelineEvent[]): Evidence {
  const { at, harms, troubles } = incident
  const end = incident.endedAt ?? Number.POSITIVE_INFINITY
  const related = relatedTo(incident, events)
  const meanwhile = related.filter(one => endOf(one) >= at - QUIET_MS && one.at <= end + SKEW_MS)
  const causes = causesIn(incident, meanwhile)
  const foundedAt = foundingEnd(events)
  const changes = related.filter(one => isChange(one) && one.at > foundedAt && !harms.includes(one))
  const logged = meanwhile
    .filter(one => one.kind === 'log' && !one.isResolved && !causes.includes(one))
    .filter(one => one.level === 'bad' || endOf(one) >= at - SKEW_MS)
    .filter(one => !skips(one, at - SKEW_MS, end + SKEW_MS))
  return {
    harm: harms.toSorted(firstBy(({ kind }) => kind === 'finding')),
    clients: clientsIn(incident, meanwhile),
    cause: causes,
    changes: changes
      .filter(one => one.at < at)
      .reverse()
      .sort(firstBy(({ kind }) => kind !== 'token')),
    done: changes.filter(one => one.at >= at && one.at <= end + SKEW_MS).sort(firstBy(isOrdered)),
    ending: [...new Set([...troubles, ...causes])]
      .filter(one => one.at <= end + SKEW_MS && endOf(one) > end + SKEW_MS)
      .sort(findingsFirst),
    logged: logged.sort(firstBy(one => one.level === 'bad')),
  }
}

/** What concerned its groups while it lasted, and what came first. Earlier changes would bury that. */
export function eventsOf(
  incident: Incident,
  { changes: _, ...evidence }: Evidence,
  events: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  const { at, endedAt, troubles } = incident
  const during = relatedTo(incident, events).filter(
    one => one.at >= at - SKEW_MS && (endedAt === null || one.at <= endedAt + SKEW_MS),
  )
  return [...new Set([...during, ...troubles, ...Object.values(evidence).flat()])]
}

export function storyOf(incident: Incident, evidence: Evidence, now: number): Story {
  return {
    harm: summaryOf(evidence.harm),
    time: timeText(incident, now),
    clients: clientsText(incident, evidence.clients),
    cause: summaryOf(evidence.cause) || 'No fault was recorded before it.',
    changes: summaryOf(evidence.changes) || 'No change was recorded in the 10 minutes before.',
    done: summaryOf(evidence.done) || 'No change was recorded while it lasted.',
    ending: endingText(incident, evidence),
    logged: summaryOf(evidence.logged) || 'No further warning or error was collected.',
  }
}

/** The first few distinct texts, and the number of the others; '' without events. */
export function summaryOf(events: readonly TimelineEvent[]): string {
  const texts = [...new Set(events.map(({ text }) => text))]
  const more = texts.length - TEXTS_PER_LINE
  return texts.slice(0, TEXTS_PER_LINE).join(' ') + (more > 0 ? ` And ${more} more.` : '')
}

/** Whether a repeated line was logged before and after a time, and too rarely to fall into it. */
function skips(line: TimelineEvent, from: number, to: number): boolean {
  const intervalMs = (endOf(line) - line.at) / Math.max(1, (line.count ?? 1) - 1)
  return line.at < from && endOf(line) > to && intervalMs > to - from
}

/** The events around the incident, without those that concern only other groups. Oldest first. */
function relatedTo(
  { at, endedAt, harms }: Incident,
  events: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  const own = gidsOf(harms)
  const isWhole = own.length === 0
  return events
    .filter(one => endOf(one) >= at - LEAD_MS && (endedAt === null || one.at <= endedAt + QUIET_MS))
    .filter(({ gids }) => isWhole || gids.length === 0 || gids.some(gid => own.includes(gid)))
    .reverse()
}

/**
 * The faults that were there when the harm began: logged causes, else findings, else silent nodes.
 * The findings that state an outage are no cause of it.
 */
function causesIn(
  { at, harm, harms }: Incident,
  meanwhile: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  const faults = meanwhile.filter(
    one => isFault(one) && !(harm === 'outage' && harms.includes(one)),
  )
  const logged = faults.filter(one => one.kind === 'log' && one.at <= at + QUIET_MS)
  if (logged.length > 0) return logged
  const early = faults.filter(
    one => one.at <= at + SKEW_MS && (one.endedAt === undefined || endOf(one) >= at),
  )
  // A finding that follows an outage describes what is left of it.
  const findings = early.filter(one => one.kind === 'finding' && (harm !== 'outage' || one.at < at))
  const nodes = early.filter(({ kind }) => kind !== 'finding')
  // The finding on one silent machine says that all groups serve, and its nodes say the rest.
  const isOutdated = ({ condition }: TimelineEvent): boolean =>
    harm === 'outage' && nodes.length > 0 && condition === 'ShardglassMachineSilent'
  const causes = [...findings.filter(one => !isOutdated(one)), ...nodes]
  // After the first fault comes the last, which has often turned it into harm.
  return [...causes.slice(0, 1), ...causes.slice(1).sort((one, other) => other.at - one.at)]
}

/** The warnings about clients, and the changes in their traffic, that began with the harm. */
function clientsIn(
  { at, harms }: Incident,
  meanwhile: readonly TimelineEvent[],
): readonly TimelineEvent[] {
  return meanwhile
    .filter(one => isOfClient(one) && (one.at >= at - SKEW_MS || harms.includes(one)))
    .sort(firstBy(one => one.level !== 'note'))
}

function clientsText({ harm, harms, troubles }: Incident, named: readonly TimelineEvent[]): string {
  const names = [...new Set(troubles.flatMap(({ clients = [] }) => clients))]
  const hurt = names.length === 0 ? '' : `Findings name ${namesText(names)}.`
  const parts = [harm === 'outage' ? scopeText(gidsOf(harms)) : '', hurt, summaryOf(named)]
  const text = parts.filter(Boolean).join(' ')
  if (text !== '') return text
  return harm === 'fault' ? 'No effect on clients was recorded.' : 'No client was named.'
}

/** Who feels an outage of these groups. */
function scopeText(gids: readonly number[]): string {
  if (gids.length === 0) return 'Every client of the keys that were not served.'
  const groups = gids.filter(gid => gid !== 0)
  if (groups.length === 0) return 'Every client that needed the configuration.'
  return `Every client with keys in ${groupsText(groups)}.`
}

function timeText({ at, endedAt }: Incident, now: number): string {
  const duration = durationText((endedAt ?? now) - at)
  if (endedAt === null) return `Since ${time(at)} UTC, for ${duration} so far.`
  if (endedAt - at < 1_000) return `At ${time(at)} UTC.`
  return `From ${time(at)} to ${time(endedAt)} UTC, for ${duration}.`
}

function endingText({ endedAt, harms }: Incident, { cause, done, ending }: Evidence): string {
  if (endedAt === null) return 'It has not ended.'
  if (harms.some(one => one.isCutOff && one.endedAt === endedAt))
    return 'Recording stopped, so it may have lasted longer.'
  const [last] = done
    .filter(({ at }) => at >= endedAt - QUIET_MS && at <= endedAt)
    .sort((one, other) => firstBy(isOrdered)(one, other) || other.at - one.at)
  // A node's silence also ends when it restarts, or when its group gives it up.
  const isChanged = done.some(one => one.kind === 'membership' || one.at >= endedAt - SKEW_MS)
  const returned = isChanged ? [] : namesReturnedAt(endedAt, cause)
  const after =
    last === undefined ? 'It ended without a recorded change.' : `It ended after this: ${last.text}`
  const how = returned.length > 0 ? `It ended when ${namesText(returned)} responded again.` : after
  return ending.length === 0 ? how : `${how} This lasted longer: ${summaryOf(ending)}`
}

/** The text of a node's event begins with its name. */
function namesReturnedAt(at: number, events: readonly TimelineEvent[]): readonly string[] {
  return events
    .filter(one => one.kind === 'node' && !one.isCutOff && Math.abs(endOf(one) - at) <= SKEW_MS)
    .flatMap(({ text }) => text.split(' ', 1))
}

/** A state, such as shards in transit, only follows from a change. */
function isChange(event: TimelineEvent): boolean {
  return CHANGES.includes(event.kind) && event.endedAt === undefined && !isControllerNote(event)
}

/** Whether the change is a configuration or names its actor, unlike the steps that follow from it. */
function isOrdered({ id, kind, actor }: TimelineEvent): boolean {
  return kind === 'token' || id.startsWith('config/') || actor !== undefined
}

/** When a new cluster first served; 0 if that is not recorded. What came before founded it. */
function foundingEnd(events: readonly TimelineEvent[]): number {
  const first = events.find(({ id }) => id.startsWith('config/1@'))
  if (first === undefined) return 0
  // The first groups join moments after the first configuration.
  return (events.find(({ at, kind }) => kind === 'config' && at - first.at <= FOUNDING_MS) ?? first)
    .at
}

/** Orders the events for which `isFirst` holds before the others. */
function firstBy(
  isFirst: (event: TimelineEvent) => boolean,
): (one: TimelineEvent, other: TimelineEvent) => number {
  return (one, other) => Number(isFirst(other)) - Number(isFirst(one))
}

/** Findings before the nodes that they explain, and the latest diagnosis first. */
function findingsFirst(one: TimelineEvent, other: TimelineEvent): number {
  return firstBy(({ kind }) => kind === 'finding')(one, other) || other.at - one.at
}
