// Tracks which alert rules match, and for how long. A condition is one rule matching one series.
//
// A condition becomes a finding once it has held for its alert's `findingSeconds`. A condition that
// already holds when observation starts may have held for hours, so it only needs to pass a short
// probation. During probation it must hold between every two scrapes, so that one slow request in
// the first second does not count for minutes.

import type { Alert } from '../alerts/alert.ts'
import { ALERTS } from '../alerts/alert-rules.ts'
import { ERRORS } from '../alerts/inhibitions.ts'
import { RECORDINGS } from '../alerts/recording-rules.ts'
import { EXCESS_ERRORS } from '../alerts/rules/service.ts'
import { Engine, type Query, type Snapshot } from '../promql/engine.ts'
import { type Series, signatureOf } from '../promql/series.ts'

const PROBATION_MS = 10_000
const RECENT_MS = 60_000
const FINDINGS = ALERTS.filter(({ isAlertOnly }) => !isAlertOnly)
/** Alerts whose range window keeps them matching for a while after the problem has ended. */
const LINGERING = FINDINGS.filter(({ lingers }) => lingers)

type Match = { readonly key: string; readonly alert: Alert; readonly series: Series }

export type Condition = Match & {
  readonly since: number
  /**
   * A `pending` condition began too recently to report, one on `probation` began at an unknown
   * time, and a `confirmed` one is reported.
   */
  readonly state: 'pending' | 'probation' | 'confirmed'
  /** The rule still matches, but only because of samples more than a minute old. */
  readonly hasEnded?: boolean
}

type Rules = readonly (readonly [Alert, Query])[]

type Recent = { readonly rules: Rules; readonly errors: Query; readonly since: number }

const RECORDED = new Map(RECORDINGS.map(({ record, expr }) => [record, expr]))

export class Conditions {
  readonly engine = new Engine(RECORDED)
  private readonly rules = rulesOf(this.engine)
  /** The same rules over the last two scrapes only; null once every probation is over. */
  private momentary: Rules | null = rulesOf(new Engine(RECORDED, 0))
  /** The LINGERING rules evaluated over the last minute only; null while none of them matches. */
  private recent: Recent | null = null
  private holding = new Map<string, Condition>()
  private scrapes = 0

  /** Whether there have been enough scrapes to evaluate every rule. Rates need two. */
  get isComplete(): boolean {
    return this.scrapes > (this.engine.needsHistory ? 1 : 0)
  }

  /** Whether a condition is about to become a finding. */
  get hasPending(): boolean {
    return [...this.holding.values()].some(
      ({ state, alert }) => state !== 'confirmed' && alert.findingSeconds !== undefined,
    )
  }

  update(snapshot: Snapshot): readonly Condition[] {
    const { at } = snapshot
    const initial = this.isComplete ? 'pending' : 'probation'
    const ongoing = new Set(matchesOf(this.momentary ?? [], snapshot).map(({ key }) => key))
    const conditions = matchesOf(this.rules, snapshot).map((match): Condition => {
      const { since = at, state: before = initial } = this.holding.get(match.key) ?? {}
      const state = before === 'probation' && !ongoing.has(match.key) ? 'pending' : before
      const { forSeconds, findingSeconds = forSeconds } = match.alert
      const hasPassed = state === 'probation' && at - since >= PROBATION_MS
      const isConfirmed = hasPassed || at - since >= findingSeconds * 1000
      return { ...match, since, state: isConfirmed ? 'confirmed' : state }
    })
    this.holding = new Map(conditions.map(one => [one.key, one]))
    this.scrapes += 1
    if (this.isComplete && conditions.every(one => one.state !== 'probation')) this.momentary = null
    return this.markEnded(conditions, snapshot)
  }

  private markEnded(conditions: readonly Condition[], snapshot: Snapshot): readonly Condition[] {
    if (!conditions.some(({ alert }) => alert.lingers)) {
      this.recent = null
      return conditions
    }
    const { at } = snapshot
    this.recent ??= recentSince(at)
    const ongoing = new Set(matchesOf(this.recent.rules, snapshot).map(({ key }) => key))
    const [errors] = this.recent.errors(snapshot)
    if (at - this.recent.since < RECENT_MS) return conditions
    const isOfErrors = ({ alert }: Match): boolean => !!alert.lingers && ERRORS.includes(alert.name)
    const hasErrors = errors && conditions.some(one => isOfErrors(one) && ongoing.has(one.key))
    return conditions.flatMap(one => {
      const hasEnded = !!one.alert.lingers && !ongoing.has(one.key)
      if (!isOfErrors(one)) return { ...one, hasEnded }
      // These rules measure one thing, so they end together, and have the last minute's share.
      if (!hasErrors) return { ...one, hasEnded: true }
      return hasEnded ? [] : { ...one, series: { ...one.series, value: errors.value } }
    })
  }
}

function recentSince(since: number): Recent {
  const engine = new Engine(RECORDED, RECENT_MS)
  return { rules: rulesOf(engine, LINGERING), errors: engine.compile(EXCESS_ERRORS), since }
}

function rulesOf(engine: Engine, alerts = FINDINGS): Rules {
  return alerts.map(alert => [alert, engine.compile(alert.expr)])
}

function matchesOf(rules: Rules, snapshot: Snapshot): readonly Match[] {
  return rules.flatMap(([alert, query]) =>
    query(snapshot).map(series => {
      return { key: `${alert.name}{${signatureOf(series.labels)}}`, alert, series }
    }),
  )
}
