// Draws an instance or an election as a sequence diagram: one lane for the proposer and one per
// acceptor, time to the right, and messages as arrows. Steps after the selected one are dimmed.

import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { Phase } from '../model/phases.ts'
import type { Replay, Step, StepKind } from '../model/replay.ts'
import { plural } from './format.ts'
import { visible } from './html.ts'
import { Axis, anchorAt, Grid, Legend, percent } from './time-axis.tsx'

/** The height of a lane in pixels, as in traces.css. */
const LANE = 68
const BAR = 20
const RESPONSES: Partial<Record<StepKind, string>> = {
  accepted: 'message',
  promise: 'message',
  quorum: 'decision',
  refused: 'error',
}

/** What the proposer's lane shows and is called, and the legend's tones with their meanings. */
export type Figure = {
  readonly phases: readonly Phase[]
  readonly role: string
  readonly legend: Parameters<typeof Legend>[0]['entries']
}

type Props = { readonly replay: Replay; readonly selected: number; readonly figure: Figure }

export function Lanes({ replay, selected, figure }: Props) {
  const { role, legend } = figure
  const { acceptors, steps, total, names, leader, leaderName } = replay
  const label = `Sequence diagram of ${plural(steps.length, 'step')}, which are listed below`
  const hasError = steps.some(({ kind }) => kind === 'refused' || kind === 'abandoned')
  return (
    <>
      <div class="lanes">
        <Axis total={total} />
        <ul>
          <li>
            <b>{visible(leaderName)}</b> <small>{role}</small>
          </li>
          {lanesOf(replay).map(id => (
            <li>
              <b>{visible(names[id] ?? '')}</b>{' '}
              <small>{id === leader ? 'own acceptor' : 'acceptor'}</small>
            </li>
          ))}
        </ul>
        <svg height={(acceptors.length + 1) * LANE} role="img" aria-label={label}>
          <Background replay={replay} selected={selected} figure={figure} />
          {steps.map((step, index) => (
            <g class={index > selected ? 'later' : undefined}>
              <title>{visible(step.text)}</title>
              <Shape replay={replay} step={step} />
            </g>
          ))}
        </svg>
      </div>
      <Legend entries={hasError ? [...legend, ['error', 'rejected or abandoned']] : legend} />
    </>
  )
}

function Background({ replay, selected, figure }: Props) {
  const { acceptors, steps, total } = replay
  const now = steps[selected]?.at ?? 0
  const wasAsked =
    replay.isThin || steps.some(({ kind }) => kind === 'prepare' || kind === 'proposed')
  const silent = acceptors.filter(id => steps.every(({ acceptor }) => acceptor !== id))
  return (
    <>
      {['message', 'decision', 'error'].map(tone => (
        <marker
          id={`arrow-${tone}`}
          class={`tone-${tone}`}
          markerWidth="6"
          markerHeight="6"
          refX="6"
          refY="3"
          orient="auto"
        >
          <path d="M0 0.5L6 3L0 5.5z" />
        </marker>
      ))}
      <Grid total={total} />
      {[null, ...acceptors].map(id => (
        <line class="rail" x1="0" x2="100%" y1={yOf(replay, id)} y2={yOf(replay, id)} />
      ))}
      {silent.map(id => (
        <text class="remark" x="6" y={yOf(replay, id) - 7}>
          {wasAsked ? 'no response within this span' : 'not asked within this span'}
        </text>
      ))}
      {figure.phases.map(phase => (
        <g class={phase.from > now ? 'later' : undefined}>
          <Bar phase={phase} y={yOf(replay, null)} total={total} />
        </g>
      ))}
      {selected < steps.length - 1 && (
        <line class="cursor" x1={percent(now, total)} x2={percent(now, total)} y1="0" y2="100%" />
      )}
    </>
  )
}

/** The acceptors from top to bottom. The leader's own is next to the leader. */
function lanesOf({ acceptors, leader }: Replay): readonly number[] {
  return acceptors.toSorted((one, other) => Number(other === leader) - Number(one === leader))
}

function yOf(replay: Replay, acceptor: number | null): number {
  return LANE * (acceptor === null ? 0.5 : lanesOf(replay).indexOf(acceptor) + 1.5)
}

function Shape({ replay, step }: { readonly replay: Replay; readonly step: Step }) {
  const { kind, at, since = at, acceptor } = step
  const { total } = replay
  const [x1, x2, y] = [percent(since, total), percent(at, total), yOf(replay, acceptor)]
  const [leaderEdge, acceptorEdge] = [yOf(replay, null) + BAR / 2, y - BAR / 2]
  const arrow = (tone: string, y1: number, y2: number) => (
    <line class={`arrow tone-${tone}`} {...{ x1, x2, y1, y2 }} marker-end={`url(#arrow-${tone})`} />
  )
  const response = RESPONSES[kind]
  if (response !== undefined) return arrow(response, acceptorEdge, leaderEdge)
  if (kind === 'received' || kind === 'resent') return arrow('message', leaderEdge, acceptorEdge)
  if (kind === 'durable')
    return <Bar phase={{ label: 'disk', tone: 'disk', from: since, to: at }} y={y} total={total} />
  if (kind !== 'decided' && kind !== 'elected' && kind !== 'abandoned') return null
  return (
    <g class={`milestone tone-${kind === 'abandoned' ? 'error' : 'decision'}`}>
      <line x1={x2} x2={x2} y1="19" y2="100%" />
      <text x={x2} y="14" text-anchor={anchorAt(at, total)}>
        {kind}
      </text>
    </g>
  )
}

function Bar({
  phase,
  y,
  total,
}: {
  readonly phase: Phase
  readonly y: number
  readonly total: number
}) {
  const { label, tone, from, to } = phase
  const text = `${label} ${durationFormat(total)(to - from)}`
  // About 120 characters fit across a desktop's figure, and 36 across a phone's.
  const charactersNeeded = (text.length * total) / Math.max(1, to - from)
  return (
    <>
      <rect
        class={`tone-${tone}`}
        x={percent(from, total)}
        width={percent(to - from, total)}
        y={y - BAR / 2}
        height={BAR}
        rx="3"
      >
        <title>{text}</title>
      </rect>
      {charactersNeeded <= 120 && (
        <text
          class={charactersNeeded > 36 ? 'on-bar if-wide' : 'on-bar'}
          x={percent((from + to) / 2, total)}
          y={y + 4}
        >
          {text}
        </text>
      )}
    </>
  )
}
