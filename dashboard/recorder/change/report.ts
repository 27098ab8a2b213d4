// Turns the detector's changes into findings and timeline states. What changed together makes one
// note, with that minute's events. Only calls that arrive and fail make a warning: a client behind a
// new firewall looks like one that has ended.

import { momentText } from '../../../ops/cluster-state/client-text.ts'
import { namesText } from '../../../ops/monitoring/alerts/findings/explanations.ts'
import { type Finding, unknown } from '../../../ops/monitoring/alerts/findings/verdict.ts'
import { RECORDED } from '../../../ops/monitoring/health/recorded.ts'
import { groupsBy } from '../../../server/base/group-by.ts'
import { tenantUrl } from '../../model/tenant-reader.ts'
import { around, linkTo } from '../../model/time-range.ts'
import type { State } from '../episodes.ts'
import { isControllerNote, type TimelineEvent } from '../event-log.ts'
import type { Sample } from '../sample.ts'
import { type Change, Detector, PAST_MS_MIN, type Reading } from './detector.ts'
import { MEASURES, readingsOf, type Series } from './measures.ts'

type SeriesChange = Change<Series>
type EventsIn = (from: number, to: number) => readonly TimelineEvent[]
type Some<T> = readonly [T, ...T[]]

const TOGETHER_MS = 60_000
/** What the first screen has room for. */
const SHOWN = { notes: 3, warnings: 5, subjects: 4, clauses: 2, events: 2 } as const
/** The events that may be the cause of a change. The others are findings or changes themselves. */
const EFFECTS: readonly TimelineEvent['kind'][] = ['finding', 'client', 'recorder', 'backup']
const ORDER: readonly string[] = Object.keys(MEASURES)
/** A change of the key makes those of its values redundant. */
const IMPLIED: Partial<Record<Series['measure'], readonly Series['measure'][]>> = {
  requests: ['writes', 'traffic', 'calls'],
  size: ['traffic'],
  p50: ['p99'],
  noWrite: ['fewWrites', 'conflicts'],
  fewWrites: ['conflicts'],
}
const ACTIONS: Partial<Record<Series['measure'], string>> = {
  noWrite: 'Check the versions that it sends, and that no proxy changes ETag or If-Match.',
  fewWrites:
    'See with shardctl top whether its writers contend for a key; if so, use add, or take a lock first.',
  handshakes:
    "Give that client an https:// URL with a name in the certificate, and the cluster's ca.crt.",
}

export class ChangeReport {
  /** The latest cause of a client's failures, in words; '' if none is known. */
  causeOf: (client: string) => string = () => ''
  private readonly detector = new Detector<Series>()
  /** When each part was first in a sample. */
  private readonly recordedSince = new Map<string, number>()
  /** The addresses in the last sample that has the nodes' reports. */
  private failing: readonly Reading<Series>[] = []

  /** `past`: the stored samples, oldest first. */
  constructor(past: readonly Sample[] = []) {
    for (const sample of past) this.add(sample)
  }

  get seriesCount(): number {
    return this.detector.size
  }

  add(sample: Sample): void {
    const { recordedSince } = this
    for (const part of ['clients', 'methods'] as const)
      if (sample[part] !== undefined) recordedSince.getOrInsert(part, sample.at)
    const isWarm = (part: string): boolean =>
      sample.at - (recordedSince.get(part) ?? sample.at) >= PAST_MS_MIN
    const readings = readingsOf(sample, isWarm)
    // Nodes list only the addresses that fail.
    const listed = new Set(readings.map(({ key }) => key))
    const isRead = sample.clients !== undefined
    const ended = this.failing.filter(({ key }) => isRead && !listed.has(key))
    if (isRead) this.failing = readings.filter(({ series }) => series.kind === 'address')
    this.detector.update(sample, [...readings, ...ended.map(one => ({ ...one, value: 0 }))])
  }

  /** The timeline's states for the notes. It records the warnings as it does any finding. */
  states(now: number): readonly State[] {
    return this.notable().notes.map(change => {
      const { key, since: at, series } = change
      const kind = ['client', 'keyspace', 'address'].includes(series.kind) ? 'client' : 'finding'
      const text = this.sentenceOf([change], now)
      const gids = series.kind === 'group' ? [Number(series.subject)] : []
      return {
        key: `change/${key}/${at}`,
        at,
        kind,
        level: 'note',
        text,
        href: hrefOf(change),
        gids,
      }
    })
  }

  /** The warnings, and then the newest notes. `events` gives those that overlap a range. */
  findings(now: number, events: EventsIn): readonly Finding[] {
    const { faults, notes } = this.notable()
    const warnings = faults.slice(0, SHOWN.warnings).map(change => this.warningOf(change, now))
    const last = warnings.at(-1)
    const others = faults.slice(SHOWN.warnings).map(({ series }) => subjectOf(series))
    if (last !== undefined && others.length > 0) {
      const action = `${last.action} The Clients page has further warnings: ${namesText(others)}.`
      warnings.splice(-1, 1, { ...last, action })
    }
    const newest = together(notes).slice(0, SHOWN.notes)
    return [...warnings, ...newest.map(changes => this.noteOf(changes, now, events))]
  }

  /** Each change as a finding of its own, for the page of its subject. */
  singleFindings(now: number, events: EventsIn): readonly Finding[] {
    const { faults, notes } = this.notable()
    return [
      ...faults.map(change => this.warningOf(change, now)),
      ...notes.toSorted(byImportance).map(change => this.noteOf([change], now, events)),
    ]
  }

  private noteOf(changes: readonly SeriesChange[], now: number, events: EventsIn): Finding {
    const subjects = groupsBy(changes.toSorted(byImportance), ({ series }) => subjectOf(series))
    const since = Math.min(...changes.map(change => change.since))
    const causes = events(since - TOGETHER_MS, since + TOGETHER_MS)
      .filter(({ at, kind }) => Math.abs(at - since) <= TOGETHER_MS && !EFFECTS.includes(kind))
      .filter(({ kind, level, isResolved }) => kind !== 'log' || (level === 'bad' && !isResolved))
      .filter(one => !isControllerNote(one))
      .sort((one, other) => Math.abs(one.at - since) - Math.abs(other.at - since))
      .map(({ text }) => text)
    const shown = [...new Set(causes)].slice(0, SHOWN.events)
    const texts = this.textsOf(subjects, now)
    const [first] = subjects
    return unknown({
      condition: RECORDED.change,
      key: `change/${since}`,
      level: 'note',
      text: texts.join(' '),
      action: shown.length === 0 ? '' : `In that minute: ${shown.join(' ')}`,
      href:
        subjects.length === 1 && first ? hrefOf(first[0]) : linkTo('/timeline', around(since, now)),
      subjects: changes.flatMap(({ series }) => (series.kind === 'client' ? series.subject : [])),
      since,
    })
  }

  /** Each subject has a sentence of its own, since no two share their figures and causes. */
  private textsOf(subjects: readonly Some<SeriesChange>[], now: number): readonly string[] {
    const texts = subjects.slice(0, SHOWN.subjects).map(own => this.sentenceOf(own, now))
    const others = subjects.slice(SHOWN.subjects).map(([{ series }]) => subjectOf(series))
    return others.length === 0 ? texts : [...texts, `Other changes: ${namesText(others)}.`]
  }

  private warningOf(change: SeriesChange, now: number): Finding {
    const { key, since, series } = change
    return unknown({
      condition: series.kind === 'client' ? RECORDED.writes : RECORDED.handshakes,
      key,
      level: 'warn',
      impact: 'failing',
      text: this.sentenceOf([change], now),
      action: ACTIONS[series.measure] ?? '',
      since,
      href: hrefOf(change),
    })
  }

  private sentenceOf(own: Some<SeriesChange>, now: number): string {
    const clauses = own.slice(0, SHOWN.clauses).map(({ series, since, before, value }) => {
      const detail = series.measure === 'failed' ? this.causeOf(series.subject) : series.detail
      return MEASURES[series.measure].clause({
        before,
        value,
        detail,
        since: momentText(since, now),
      })
    })
    return `${subjectOf(own[0].series)}: ${clauses.join('; ')}.`
  }

  /** The changes that no other change of their subject implies. */
  private notable(): Readonly<Record<'faults' | 'notes', readonly SeriesChange[]>> {
    const { changes } = this.detector
    const implied = new Set(
      changes.flatMap(({ series: { subject, measure } }) =>
        (IMPLIED[measure] ?? []).map(other => `${subject} ${other}`),
      ),
    )
    const own = changes.filter(({ series }) => !implied.has(`${series.subject} ${series.measure}`))
    return {
      faults: own.filter(isFault).sort(byImportance),
      notes: own.filter(one => !isFault(one)),
    }
  }
}

function isFault({ series }: SeriesChange): boolean {
  return 'isFault' in MEASURES[series.measure]
}

/** Groups the changes that began within a minute of each other, the newest first. */
function together(changes: readonly SeriesChange[]): readonly (readonly SeriesChange[])[] {
  const groups: SeriesChange[][] = []
  for (const change of changes.toSorted((one, other) => other.since - one.since)) {
    const last = groups.at(-1)
    if (last?.[0] !== undefined && last[0].since - change.since < TOGETHER_MS) last.push(change)
    else groups.push([change])
  }
  return groups
}

/** By measure, and then the larger change first. */
function byImportance(one: SeriesChange, other: SeriesChange): number {
  const rank = ({ series }: SeriesChange): number => ORDER.indexOf(series.measure)
  const size = ({ before, value }: SeriesChange): number => Math.abs(value - before)
  return rank(one) - rank(other) || size(other) - size(one)
}

function subjectOf({ kind, subject }: Series): string {
  if (kind === 'group') return subject === '0' ? 'The shardmasters' : `Group ${subject}`
  if (kind === 'keyspace') return `Keyspace ${subject}`
  if (kind === 'address') return `From ${subject}`
  return kind === 'machine' ? `Machine ${subject}` : subject
}

function hrefOf({ series: { kind, subject } }: SeriesChange): string {
  if (kind === 'client') return `/clients?token=${encodeURIComponent(subject)}`
  if (kind === 'keyspace') return tenantUrl(subject)
  if (kind === 'machine') return `/machines/${encodeURIComponent(subject)}`
  return { address: '/clients', group: `/groups/${subject}`, store: '/timeline?view=groups' }[kind]
}
