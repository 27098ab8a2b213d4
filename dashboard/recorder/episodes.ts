// Turns the states that hold at each poll, such as "node X is down", into timeline events with a
// start and an end.

import type { EventLog, TimelineEvent } from './event-log.ts'

/** A condition that holds now. `at` is its start time, if known. */
export type State = Omit<TimelineEvent, 'id' | 'at' | 'endedAt' | 'key'> & {
  readonly key: string
  readonly at?: number
}

/** A state that recurs within this time continues its event, so that flapping yields one event. */
export const FLAP_MS = 12_000
/** Replaces FLAP_MS after a dashboard restart, since findings take a while to reappear. */
const RESTART_MS = 60_000
const SYMPTOMS_MAX = 12
const CLIENTS_MAX = 50

export class Episodes {
  private readonly log: EventLog
  /** State key → its event, while the event is ongoing or may be continued. */
  private readonly latest = new Map<string, TimelineEvent>()

  /** Loads the events left ongoing, and ends them at `stoppedAt`, when recording last ran. */
  constructor(log: EventLog, stoppedAt: number) {
    this.log = log
    for (const event of log.between(0)) {
      if (event.endedAt !== null) continue
      // Two dashboards may each have left an event for one state.
      const key = event.key ?? event.id
      this.latest.set(this.latest.has(key) ? event.id : key, event)
    }
    this.cutOff(stoppedAt)
  }

  /** Ends all ongoing events at `at`, the time when recording stopped. */
  cutOff(at: number): void {
    for (const [key, event] of this.latest) {
      if (event.endedAt !== null) continue
      this.save(key, { ...event, endedAt: Math.max(at, event.at), isCutOff: true })
    }
  }

  /** Corrects an event from another dashboard: only the recorder knows what still holds. */
  onCopied(copy: TimelineEvent): void {
    const { id, key = id, at, changedAt = at, endedAt } = copy
    const own = this.latest.get(key)
    if (own?.id === id) this.log.put(own)
    else if (endedAt === null) this.log.put({ ...copy, endedAt: changedAt, isCutOff: true })
  }

  update(states: readonly State[], now: number): void {
    const current = new Set(states.map(({ key }) => key))
    for (const [key, event] of this.latest) {
      if (typeof event.endedAt === 'number') {
        if (now - event.endedAt > (event.isCutOff ? RESTART_MS : FLAP_MS)) this.latest.delete(key)
      } else if (!current.has(key)) this.save(key, { ...event, endedAt: now })
    }
    for (const state of states) this.hold(state, now)
  }

  /** Starts or continues the event of a state that holds now. */
  private hold(state: State, now: number): void {
    const { key, at = now } = state
    const known = this.latest.get(key)
    const symptoms = distinct([...(known?.symptoms ?? []), ...(state.symptoms ?? [])])
    const isWorse = state.level === 'bad' && known?.level !== 'bad'
    const impact = known?.impact ?? state.impact
    const clients = distinctClients(known, state)
    const { action } = state
    const gids = [...new Set([...(known?.gids ?? []), ...state.gids])]
    const isUnchanged =
      !isWorse &&
      impact === known?.impact &&
      symptoms.length === (known?.symptoms?.length ?? 0) &&
      gids.length === known?.gids.length &&
      clients?.length === known?.clients?.length &&
      withoutNumbers(action ?? '') === withoutNumbers(known?.action ?? '')
    if (known?.endedAt === null && isUnchanged) return
    const event = known ?? { ...state, id: `${key}@${now}`, at }
    const { level, text } = isWorse ? state : event
    const latest = { level, text, action, symptoms, impact, clients, gids }
    this.save(key, { ...event, ...latest, endedAt: null, isCutOff: undefined })
  }

  private save(key: string, event: TimelineEvent): void {
    this.latest.set(key, event)
    this.log.put(event)
  }
}

function distinctClients(known: TimelineEvent | undefined, state: State): string[] | undefined {
  const names = new Set([...(known?.clients ?? []), ...(state.clients ?? [])])
  return names.size === 0 ? undefined : [...names].slice(0, CLIENTS_MAX)
}

function distinct(texts: readonly string[]): string[] {
  return [...new Map(texts.map(text => [withoutNumbers(text), text])).values()].slice(
    0,
    SYMPTOMS_MAX,
  )
}

/** Masks the numbers in a sentence, so that it compares equal when only measurements change. */
export function withoutNumbers(text: string): string {
  return text.replace(
    /(?:(?<![\w:.-]|[Gg]roup |[Mm]achine )\d[\d.,]* ?(?:(?:[µm]?s|min|[mhdk]|[KMGT]i?B|B)\b ?)?)+/g,
    '#',
  )
}
