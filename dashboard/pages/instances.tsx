// The step-by-step replay of one Paxos instance.

import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import { durationFormat } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { type GroupView, groupName, groupsOf } from '../model/groups.ts'
import { instanceFromNodes, latestSlot } from '../model/live-instances.ts'
import { wholeParam } from '../model/params.ts'
import { instancePhases } from '../model/phases.ts'
import { proposalText, type Replay, replayOf } from '../model/replay.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, clock, time, whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { Panel, Time } from '../views/layout.tsx'
import { Player, type Playing, StepTable, stepOf } from '../views/replay-player.tsx'

type InstanceModel = {
  readonly gid: number
  readonly slot: number
  readonly step: number | null
  readonly span: ArchivedSpan
  readonly others: readonly ArchivedSpan[]
  readonly replay: Replay
  readonly archived: ArchiveResult<unknown>
  readonly decided: number | null
}

const LEGEND = [
  ['wait', 'queued'],
  ['work', 'waiting for a quorum'],
  ['disk', 'syncing to disk'],
  ['done', 'applying'],
  ['message', 'message'],
  ['decision', 'response that completed the quorum'],
] as const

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
      <Player
        {...playingOf(model)}
        span={model.span}
        figure={{ phases: instancePhases(model.replay), legend: LEGEND, role: 'leader' }}
      />
      <div class="halves">
        <StepTable {...playingOf(model)} note="≈ estimated from the acceptor's own times" />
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
    ? await latestSlot(caller, group, archive)
    : wholeParam(params.slot, 1, Number.MAX_SAFE_INTEGER)
  if (isLatest && slot === null && group?.decided === null)
    return new Missing(503, `No replica of ${group.name} responds, so its latest slot is unknown.`)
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
  if (chosen === undefined) return absence(found, slot, group)
  const replay = replayOf(chosen, replicaNames(view, services.reader.names))
  return {
    ...{ gid, slot, span: chosen, replay, archived: found },
    step: stepOf(query, replay),
    others: spans.filter(({ spanId }) => spanId !== chosen.spanId),
    decided: group?.decided ?? null,
  }
}

/** Without the archive, only a slot that is not decided yet is known not to exist. */
function absence(
  found: ArchiveResult<unknown>,
  slot: number,
  group: GroupView | undefined,
): Missing {
  if (group !== undefined && group.decided !== null && slot > group.decided)
    return new Missing(404, `${group.name} has decided up to slot ${group.decided}.`)
  const why = found.problem ?? 'The archive has no trace of it.'
  const nodes =
    group === undefined
      ? 'No group with that number is in the configuration or known to run.'
      : `Nodes keep only their newest instances, and none has reported slot ${slot}.`
  return new Missing(found.problem === null ? 404 : 503, `${why} ${nodes}`)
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
  const why = span.attributes[ATTR.origin] === 'noop' ? NO_OP : ''
  const quorum = voter === undefined ? '' : `, and ${voter} completed the quorum`
  return (
    <p class="trace-summary">
      <b>
        {decided === undefined
          ? 'Not decided under this leader.'
          : `Decided in ${durationFormat(total)(decided.at)}.`}
      </b>
      {visible(` ${span.node} proposed ${proposalText(span)}${quorum}.${why}`)}
    </p>
  )
}

function playingOf({ gid, slot, step, replay, span, others }: InstanceModel): Playing {
  const spanId = others.length > 0 ? span.spanId : undefined
  return { replay, step, path: `/groups/${gid}/instances/${slot}`, spanId }
}

function Details({ gid, slot, span, others, replay }: InstanceModel) {
  const start = span.startMicros / 1000
  const details: readonly (readonly [string, Html])[] = [
    ['Leader', visible(span.node)],
    ['Ballot', attributeOf(span, ATTR.ballot)],
    ['Started', <Time ms={start} text={`${time(start).slice(0, 10)} ${clock(start)}`} />],
    ['Duration', durationFormat(replay.total)(span.durationMicros)],
    ['Proposed', valueText(span)],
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
const NO_OP = ' A no-op changes no key: a leader decides one to begin its term, or to fill a gap.'

function attributeOf(span: ArchivedSpan, name: string): string {
  const value = span.attributes[name]
  return value === undefined ? '–' : visible(String(value))
}

function valueText(span: ArchivedSpan): string {
  const size = span.attributes[ATTR.bytes]
  return proposalText(span) + (typeof size === 'number' && size > 0 ? `, ${bytes(size)}` : '')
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
      {links.map(({ traceId }) => (
        <>
          <a class="mono" href={`/traces/${encodeURIComponent(traceId)}`}>
            {visible(traceId.slice(0, 12))}
          </a>{' '}
        </>
      ))}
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
