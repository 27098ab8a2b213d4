// Divides a span into named phases, each between two of its events.

import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT } from '../../server/telemetry/otlp/span-model.ts'
import type { Replay, StepKind } from './replay.ts'

export type Tone = 'span' | 'wait' | 'work' | 'disk' | 'done' | 'blocked' | 'error'

export type Phase = {
  readonly label: string
  readonly tone: Tone
  /** µs since the start of the span. */
  readonly from: number
  readonly to: number
  readonly node?: string
  readonly children?: readonly Phase[]
}

/** The leader's phases. The wait for a quorum contains the work of each acceptor. */
export function instancePhases({ steps, total, names }: Replay): readonly Phase[] {
  const at = (wanted: StepKind) => steps.find(({ kind }) => kind === wanted)?.at
  const proposed = at('proposed') ?? 0
  const decided = at('decided') ?? at('abandoned') ?? total
  const children = steps.flatMap(({ kind, since = 0, at: to, acceptor }): Phase[] => {
    const node = names[acceptor ?? -1] ?? ''
    return kind === 'durable'
      ? [{ label: 'syncing to disk', tone: 'disk', from: since, to, node }]
      : []
  })
  const phases: Phase[] = [
    {
      label: at('prepare') === undefined ? 'queued' : 'phase 1',
      tone: 'wait',
      from: 0,
      to: proposed,
    },
    { label: 'waiting for a quorum', tone: 'work', from: proposed, to: decided, children },
    { label: 'applying', tone: 'done', from: decided, to: at('applied') ?? decided },
  ]
  return phases.filter(({ from, to }) => to > from)
}

/** The event that begins a phase, and the phase. A phase lasts until the next one begins. */
type Boundary = readonly [event: string, label: string, tone: Tone]

const SOURCE: readonly Boundary[] = [
  [EVENT.planned, 'serving, waiting to copy', 'wait'],
  [EVENT.chunk, 'serving and copying', 'work'],
  [EVENT.frozen, 'frozen, sending the rest', 'blocked'],
  [EVENT.acknowledged, 'releasing the shard', 'done'],
  [EVENT.released, 'deleting its copy', 'disk'],
]
const DESTINATION: readonly Boundary[] = [
  [EVENT.awaited, 'waiting for data', 'wait'],
  [EVENT.chunk, 'receiving', 'work'],
  [EVENT.installed, 'serving', 'done'],
]

/** The phases of one side of a handoff. A small shard is frozen at once, and skips the copy. */
export function handoffPhases(span: ArchivedSpan): readonly Phase[] {
  const boundaries = span.attributes[ATTR.side] === 'giver' ? SOURCE : DESTINATION
  const phases: Phase[] = []
  for (const [event, label, tone] of boundaries.toReversed()) {
    const to = phases[0]?.from ?? span.durationMicros
    const atMicros = span.events.find(({ name }) => name === event)?.atMicros
    const from = atMicros === undefined ? to : atMicros - span.startMicros
    if (from < to) phases.unshift({ label, tone, from, to })
  }
  return phases
}

/** For any other span: the time until each of its first events. */
export function eventPhases({ events, startMicros }: ArchivedSpan): readonly Phase[] {
  return events.slice(0, EVENT_PHASES_MAX).flatMap(({ name, atMicros }, index): Phase[] => {
    const from = (events[index - 1]?.atMicros ?? startMicros) - startMicros
    const to = atMicros - startMicros
    const label = `until ${name === EVENT.held ? 'locked' : name}`
    return to > from ? [{ label, tone: 'work', from, to }] : []
  })
}

const EVENT_PHASES_MAX = 8
