// Steps through the replay of an instance or an election: its diagram, its controls and its steps.

import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { wholeParam } from '../model/params.ts'
import type { Replay } from '../model/replay.ts'
import { visible } from './html.ts'
import { type Figure, Lanes } from './lanes.tsx'
import { Panel, Table } from './layout.tsx'
import { ClockNote } from './time-axis.tsx'

export type Playing = {
  readonly replay: Replay
  /** The index of the selected step; null for the whole replay. */
  readonly step: number | null
  /** The path of the page. */
  readonly path: string
  /** The id of the replayed span, if the page has several. */
  readonly spanId?: string | undefined
}

const lastOf = ({ steps }: Replay): number => Math.max(0, steps.length - 1)

export function stepOf(query: URLSearchParams, replay: Replay): number | null {
  const step = wholeParam(query.get('step'), 0, 10_000)
  return step === null ? null : Math.min(step, lastOf(replay))
}

function hrefOf({ path, spanId }: Playing, step: number): string {
  return `${path}?step=${step}${spanId === undefined ? '' : `&span=${spanId}`}`
}

export function Player(props: Playing & { readonly span: ArchivedSpan; readonly figure: Figure }) {
  const { replay, step, span, figure } = props
  const selected = step ?? lastOf(replay)
  const now = replay.steps[selected]
  return (
    <Panel
      title="Replay"
      class={step === null ? 'is-whole' : ''}
      note={replay.isThin ? 'summary span: main timings only' : undefined}
    >
      <Lanes replay={replay} selected={selected} figure={figure} />
      <ClockNote spans={[span]} />
      <p class="now" role="status">
        {now === undefined
          ? 'No steps recorded.'
          : `${durationFormat(replay.total)(now.at)}: ${visible(now.text)}${now.isEstimate ? ' (time estimated)' : ''}.`}
      </p>
      <StepControls {...props} />
    </Panel>
  )
}

function StepControls(playing: Playing) {
  const { replay, path, spanId } = playing
  const last = lastOf(replay)
  const step = playing.step ?? last
  return (
    <form class="row travel" method="get" action={path} data-steps="1">
      {spanId === undefined ? null : <input type="hidden" name="span" value={spanId} />}
      <label class="grow">
        {`Step ${step + 1} of ${last + 1}`}
        <input
          id="step-slider"
          type="range"
          name="step"
          min={0}
          max={last}
          value={step}
          data-submits="1"
        />
      </label>
      <noscript>
        <button type="submit">Go</button>
      </noscript>
      {step > 0 ? (
        <a class="button" id="step-back" href={hrefOf(playing, step - 1)}>
          ← Back
        </a>
      ) : null}
      {step < last ? (
        <a class="button" id="step-on" href={hrefOf(playing, step + 1)}>
          Next →
        </a>
      ) : null}
      {step > 0 ? (
        <a class="button" href={hrefOf(playing, 0)}>
          First step
        </a>
      ) : null}
    </form>
  )
}

export function StepTable(props: Playing & { readonly note: string }) {
  const { replay, note } = props
  const step = props.step ?? lastOf(replay)
  return (
    <Panel title="Steps" note={note}>
      <Table label="Steps" head={[['After', 'num'], 'What happened']}>
        {replay.steps.map(({ at, text, isEstimate }, index) => (
          <tr class={index === step ? 'now' : index > step ? 'later' : ''}>
            <td class="num">
              <a href={hrefOf(props, index)} aria-current={index === step ? 'step' : undefined}>
                {`${isEstimate ? '≈ ' : ''}${durationFormat(replay.total)(at)}`}
              </a>
            </td>
            <td class="wrap">{visible(text)}</td>
          </tr>
        ))}
      </Table>
    </Panel>
  )
}
