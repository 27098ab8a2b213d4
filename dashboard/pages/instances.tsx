// The step-by-step replay of one Paxos instance.

import { replicaNames } from '../../ops/views/replica-names.ts'
import { durationFormat } from '../../ops/views/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { groupName, groupsOf } from '../model/groups.ts'
import { instanceFromNodes, latestSlot } from '../model/live-instances.ts'
import { wholeParam } from '../model/params.ts'
import { type Replay, replayOf } from '../model/replay.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, clock, plural, time, whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { Lanes } from '../views/lanes.tsx'
import { Panel, Table, Time } from '../views/layout.tsx'
import { ClockNote } from '../views/time-axis.tsx'

type InstanceModel = {
  readonly gid: number
  readonly slot: number
  readonly step: number
  readonly span: ArchivedSpan
  readonly others: readonly ArchivedSpan[]
  readonly replay: Replay
  readonly archived: ArchiveResult<unknown>
  readonly decided: number | null
}

export const instancePage = page<InstanceModel>({
  path: '/groups/{gid}/instances/{slot}',
  role: 'reader',
  section: 'traces',
  title: ({ gid, slot }) => `Slot ${slot} of ${groupName(gid)}`,
  load: instanceModel,
  json: ({ gid, slot, span, others, replay }) => ({ gid, slot, span, others, replay }),
  view: model => (
    <>
      <div class="heading-row">
        <h1>{`Slot ${whole(model.slot)} of ${groupName(model.gid)}`}</h1>
        <Neighbours {...model} />
      </div>
      <Summary {...model} />
      <ArchiveNote result={model.archived} />
      <Player {...model} />
      <div class="halves">
        <Steps {...model} />
        <Details {...model} />
      </div>
    </>
  ),
})

async function instanceModel(context: PageContext): Promise<InstanceModel | Missing> {
  const { services, session, params, query } = context
  const gid = wholeParam(params.gid, 0, 2 ** 31)
  const view = await services.reader.current()
  const group = groupsOf(view).find(found => found.gid === gid)
  const { archive } = services.clients.of(session.token)
  const caller = { connections: services.connections, token: session.token }
  const isLatest = params.slot === 'latest'
  const slot = isLatest
    ? await latestSlot(caller, group)
    : wholeParam(params.slot, 1, Number.MAX_SAFE_INTEGER)
  if (gid === null || slot === null)
    return new Missing(
      404,
      isLatest ? 'That group reports no decided slot.' : 'The slot number must be 1 or greater.',
    )
  const found = await queryArchive(archive, client => client.instance(gid, slot))
  const stored = found.value?.spans ?? []
  const spans = stored.length > 0 ? stored : await instanceFromNodes(caller, group, slot)
  const leaders = spans.filter(({ name }) => name === SPAN.instance)
  const chosen = leaders.find(({ spanId }) => spanId === query.get('span')) ?? leaders.at(-1)
  if (chosen === undefined)
    return new Missing(404, absentText(found, gid, slot, group?.decided ?? null))
  const replay = replayOf(chosen, replicaNames(view, services.reader.names))
  const step = wholeParam(query.get('step'), 0, 10_000) ?? replay.steps.length - 1
  return {
    ...{ gid, slot, span: chosen, replay, archived: found },
    step: Math.min(step, Math.max(0, replay.steps.length - 1)),
    others: spans.filter(({ spanId }) => spanId !== chosen.spanId),
    decided: group?.decided ?? null,
  }
}

function absentText(
  found: ArchiveResult<unknown>,
  gid: number,
  slot: number,
  decided: number | null,
): string {
  if (decided !== null && slot > decided)
    return `${groupName(gid)} has decided up to slot ${decided}.`
  const why = found.problem ?? 'The archive has no trace of it.'
  return `${why} Nodes keep only their newest instances, and slot ${slot} is not among them.`
}

function Neighbours({ gid, slot, decided }: InstanceModel) {
  const of = (other: number) => `/groups/${gid}/instances/${other}`
  return (
    <p class="buttons" data-steps="1">
      {slot > 1 ? (
        <a id="slot-back" class="button" rel="prev" href={of(slot - 1)}>{`← slot ${slot - 1}`}</a>
      ) : null}
      {decided === null || slot < decided ? (
        <a id="slot-on" class="button" rel="next" href={of(slot + 1)}>{`slot ${slot + 1} →`}</a>
      ) : null}
      <a href={`/groups/${gid}`}>{groupName(gid)}</a>
      <a href={`/traces?name=paxos.instance&gid=${gid}&order=slowest`}>slowest instances</a>
    </p>
  )
}

function Summary({ span, replay: { steps, total, names } }: InstanceModel) {
  const decided = steps.find(({ kind }) => kind === 'decided')
  const voter = names[steps.find(({ kind }) => kind === 'quorum')?.acceptor ?? -1]
  const batch = plural(Number(span.attributes[ATTR.commands] ?? 0), 'command')
  const quorum = voter === undefined ? '' : `, and ${voter} completed the quorum`
  return (
    <p class="trace-summary">
      <b>
        {decided === undefined
          ? 'Not decided under this leader.'
          : `Decided in ${durationFormat(total)(decided.at)}.`}
      </b>
      {visible(` ${span.node} proposed ${batch}${quorum}.`)}
    </p>
  )
}

function Player(model: InstanceModel) {
  const { step, replay } = model
  const now = replay.steps[step]
  return (
    <Panel title="Replay" note={replay.isThin ? 'summary span: main timings only' : undefined}>
      <Lanes replay={replay} selected={step} />
      <ClockNote spans={[model.span]} />
      <p class="now" role="status">
        {now === undefined
          ? 'No steps recorded.'
          : `${durationFormat(replay.total)(now.at)}: ${visible(now.text)}${now.isEstimate ? ' (time estimated)' : ''}.`}
      </p>
      <StepControls {...model} />
    </Panel>
  )
}

function StepControls({ gid, slot, step, replay, span, others }: InstanceModel) {
  const last = replay.steps.length - 1
  const extra = others.length > 0 ? `&span=${span.spanId}` : ''
  const at = (wanted: number) => `/groups/${gid}/instances/${slot}?step=${wanted}${extra}`
  return (
    <form
      class="row travel"
      method="get"
      action={`/groups/${gid}/instances/${slot}`}
      data-steps="1"
    >
      {others.length > 0 ? <input type="hidden" name="span" value={span.spanId} /> : null}
      <label class="grow">
        {`Step ${step + 1} of ${last + 1}`}
        <input
          id="step-slider"
          type="range"
          name="step"
          min={0}
          max={Math.max(0, last)}
          value={step}
          data-submits="1"
        />
      </label>
      <noscript>
        <button type="submit">Go</button>
      </noscript>
      {step > 0 ? (
        <a class="button" id="step-back" href={at(step - 1)}>
          ← Back
        </a>
      ) : null}
      {step < last ? (
        <a class="button" id="step-on" href={at(step + 1)}>
          Next →
        </a>
      ) : null}
      {step > 0 ? (
        <a class="button" href={at(0)}>
          First step
        </a>
      ) : null}
    </form>
  )
}

function Steps({ gid, slot, step, replay, span, others }: InstanceModel) {
  const extra = others.length > 0 ? `&span=${span.spanId}` : ''
  return (
    <Panel title="Steps" note="≈ estimated from the acceptor's own times">
      <Table label="Steps" head={[['After', 'num'], 'What happened']}>
        {replay.steps.map(({ at, text, isEstimate }, index) => (
          <tr class={index === step ? 'now' : index > step ? 'later' : ''}>
            <td class="num">
              <a
                href={`/groups/${gid}/instances/${slot}?step=${index}${extra}`}
                aria-current={index === step ? 'step' : undefined}
              >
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

function Details({ gid, slot, span, others, replay }: InstanceModel) {
  const start = span.startMicros / 1000
  const details: readonly (readonly [string, Html])[] = [
    ['Leader', visible(span.node)],
    ['Ballot', attributeOf(span, ATTR.ballot)],
    ['Started', <Time ms={start} text={`${time(start).slice(0, 10)} ${clock(start)}`} />],
    ['Duration', durationFormat(replay.total)(span.durationMicros)],
    ['Value', valueText(span)],
    ['Phases', span.attributes[ATTR.path] === 'full' ? 'prepare and accept' : ONE_PHASE],
    ['Quorum', `${attributeOf(span, ATTR.quorum)} of ${attributeOf(span, ATTR.members)}`],
    ['Outcome', attributeOf(span, ATTR.outcome)],
    ['Trace', <TraceLink traceId={span.traceId} />],
    ...(span.links.length === 0 ? [] : [['Requests', <Requests span={span} />] as const]),
    ...others.map(
      other => ['Related span', <RelatedSpan gid={gid} slot={slot} span={other} />] as const,
    ),
  ]
  return (
    <Panel title="Details">
      <dl class="facts">
        {details.map(([name, value]) => (
          <>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </>
        ))}
      </dl>
    </Panel>
  )
}

const ONE_PHASE = 'accept only: an earlier prepare covers this slot'
const REQUESTS_SHOWN = 20

function attributeOf(span: ArchivedSpan, name: string): string {
  const value = span.attributes[name]
  return value === undefined ? '–' : visible(String(value))
}

function valueText(span: ArchivedSpan): string {
  const size = span.attributes[ATTR.bytes]
  const commands = plural(Number(span.attributes[ATTR.commands] ?? 0), 'command')
  return [
    attributeOf(span, ATTR.origin),
    commands,
    typeof size === 'number' ? bytes(size) : '–',
  ].join(', ')
}

function TraceLink({ traceId }: { readonly traceId: string }) {
  return (
    <a class="mono" href={`/traces/${encodeURIComponent(traceId)}`}>
      {visible(traceId)}
    </a>
  )
}

function Requests({ span }: { readonly span: ArchivedSpan }) {
  const { links } = span
  return (
    <>
      {links.slice(0, REQUESTS_SHOWN).map(({ traceId }) => (
        <>
          <a class="mono" href={`/traces/${encodeURIComponent(traceId)}`}>
            {visible(traceId.slice(0, 12))}
          </a>{' '}
        </>
      ))}
      {links.length > REQUESTS_SHOWN ? `and ${links.length - REQUESTS_SHOWN} more` : ''}
    </>
  )
}

function RelatedSpan(props: {
  readonly gid: number
  readonly slot: number
  readonly span: ArchivedSpan
}) {
  const { gid, slot, span } = props
  const text = visible(`${span.name} by ${span.node}, ballot ${attributeOf(span, ATTR.ballot)}`)
  if (span.name !== SPAN.instance)
    return <a href={`/traces/${encodeURIComponent(span.traceId)}`}>{text}</a>
  return (
    <a href={`/groups/${gid}/instances/${slot}?span=${encodeURIComponent(span.spanId)}`}>{text}</a>
  )
}
