// Paxos instances: searching them, and one of them replayed step by step.

import type {
  ArchivedSpan,
  InstancesAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { groupName, groupsOf } from '../model/groups.ts'
import { instanceFromNodes } from '../model/live-instances.ts'
import { type LiveSearch, searchLive } from '../model/live-search.ts'
import { wholeParam } from '../model/params.ts'
import { type Replay, replayOf } from '../model/replay.ts'
import { ignoredOf, pageLink, type SearchFields, searchOf } from '../model/search.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, clock, micros, time, whole } from '../views/format.ts'
import { type Html, visible } from '../views/html.ts'
import { InstanceTable } from '../views/instance-table.tsx'
import { lanes } from '../views/lanes.ts'
import { Empty, Panel, Table } from '../views/layout.tsx'
import { Ignored, MinDurationField, OrderAndSubmit } from '../views/search-fields.tsx'

type SearchModel = {
  readonly fields: SearchFields
  readonly said: ArchiveResult<InstancesAnswer>
  readonly gids: readonly number[]
  /** Of the nodes themselves, where the archive is away; null: it answered. */
  readonly live: LiveSearch | null
  readonly ignored: readonly string[]
}

const LIMIT = 50

export const instances = page<SearchModel>({
  path: '/instances',
  role: 'reader',
  section: 'instances',
  title: () => 'Instances',
  async load({ services, session, query }) {
    const view = await services.reader.current()
    const groups = groupsOf(view)
    const fields = searchOf(query)
    const { archive } = services.clients.of(session.token)
    const { gid, origin, minMicros, from, to, order, before } = fields
    const asked = { limit: LIMIT, gid, origin, minMicros, from, to, order, before }
    const found = await queryArchive(archive, client => client.instances(asked))
    const asker = { connections: services.connections, token: session.token }
    const place = { limit: LIMIT, nowMs: services.nowMs() }
    const live = found.value !== null ? null : await searchLive(asker, groups, fields, place)
    const gids = groups.map(group => group.gid)
    return { fields, said: found, gids, live, ignored: ignoredOf(query) }
  },
  view: ({ fields, said: found, gids, live, ignored }) => (
    <>
      <h1>Instances</h1>
      <SearchForm fields={fields} gids={gids} />
      <Ignored fields={ignored} />
      <ArchiveNote result={found} />
      {found.value === null ? (
        <Panel title="Reported by the leaders" note={orderText(fields)}>
          <p>{live?.reach}</p>
          {live === null || live.rows.length === 0 ? (
            <Empty>No matches.</Empty>
          ) : (
            <InstanceTable rows={live.rows} hasGroup />
          )}
        </Panel>
      ) : (
        <Panel title={orderText(fields)} note="* completed the quorum">
          {found.value.instances.length === 0 ? (
            <Empty>No matches.</Empty>
          ) : (
            <InstanceTable rows={found.value.instances} hasGroup />
          )}
          {found.value.next === null ? null : (
            <p>
              <a href={pageLink('/instances', fields, found.value.next)}>More</a>
            </p>
          )}
        </Panel>
      )}
    </>
  ),
})

function orderText({ order }: SearchFields): string {
  return order === 'slowest' ? 'Slowest first, by duration' : 'Newest first'
}

function SearchForm({
  fields,
  gids,
}: {
  readonly fields: SearchFields
  readonly gids: readonly number[]
}) {
  return (
    <form class="row" method="get" action="/instances">
      <label>
        Group
        <select name="gid">
          <option value="">any</option>
          {gids.map(gid => (
            <option value={gid} selected={gid === fields.gid}>
              {groupName(gid)}
            </option>
          ))}
        </select>
      </label>
      <label>
        Value
        <select name="origin">
          {['', 'own', 'inherited', 'noop'].map(origin => (
            <option value={origin} selected={origin === (fields.origin ?? '')}>
              {origin === '' ? 'any' : origin}
            </option>
          ))}
        </select>
      </label>
      <MinDurationField fields={fields} />
      <label>
        From (1h, or a time)
        <input name="from" size={12} value={fields.from ?? ''} />
      </label>
      <label>
        To
        <input name="to" size={12} value={fields.to ?? ''} />
      </label>
      <OrderAndSubmit fields={fields} />
    </form>
  )
}

type InstanceModel = {
  readonly gid: number
  readonly slot: number
  readonly step: number
  readonly span: ArchivedSpan
  readonly others: readonly ArchivedSpan[]
  readonly replay: Replay
  readonly said: ArchiveResult<unknown>
  readonly decided: number | null
}

export const instancePage = page<InstanceModel>({
  path: '/groups/{gid}/instances/{slot}',
  role: 'reader',
  section: 'instances',
  title: ({ gid, slot }) => `Slot ${slot} of ${groupName(gid)}`,
  load: instanceModel,
  json: ({ gid, slot, span, others, replay }) => ({ gid, slot, span, others, replay }),
  view: model => (
    <>
      <h1>{`Slot ${whole(model.slot)} of ${groupName(model.gid)}`}</h1>
      <Neighbours {...model} />
      <ArchiveNote result={model.said} />
      <Player {...model} />
      <div class="halves">
        <Steps {...model} />
        <Facts {...model} />
      </div>
    </>
  ),
})

async function instanceModel(context: PageContext): Promise<InstanceModel | Missing> {
  const { services, session, params, query } = context
  const gid = wholeParam(params.gid, 0, 2 ** 31)
  const slot = wholeParam(params.slot, 1, Number.MAX_SAFE_INTEGER)
  if (gid === null || slot === null)
    return new Missing(404, 'The slot number must be 1 or greater.')
  const view = await services.reader.current()
  const group = groupsOf(view).find(found => found.gid === gid)
  const { archive } = services.clients.of(session.token)
  const asker = { connections: services.connections, token: session.token }
  const found = await queryArchive(archive, client => client.instance(gid, slot))
  const kept = found.value?.spans ?? []
  const spans = kept.length > 0 ? kept : await instanceFromNodes(asker, group, slot)
  const leaders = spans.filter(({ name }) => name === SPAN.instance)
  const chosen = leaders.find(({ spanId }) => spanId === query.get('span')) ?? leaders.at(-1)
  if (chosen === undefined)
    return new Missing(404, absentText(found, gid, slot, group?.decided ?? null))
  const replay = replayOf(chosen)
  const step = wholeParam(query.get('step'), 0, 10_000) ?? replay.steps.length - 1
  return {
    ...{ gid, slot, span: chosen, replay, said: found },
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
      <a href={`/instances?gid=${gid}&order=slowest`}>slowest instances</a>
    </p>
  )
}

function Player(model: InstanceModel) {
  const { step, replay } = model
  const now = replay.steps[step]
  return (
    <Panel title="Replay" note={replay.isThin ? 'summary span: main timings only' : undefined}>
      <Buttons {...model} />
      <p class="now" role="status">
        {now === undefined
          ? 'No steps recorded.'
          : `${micros(now.at)}: ${now.text}${now.isEstimate ? ' (time estimated)' : ''}.`}
      </p>
      <section class="scroll" tabindex={0} aria-label="Instance timeline">
        {lanes(replay, step)}
      </section>
    </Panel>
  )
}

function Buttons({ gid, slot, step, replay, span, others }: InstanceModel) {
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
      <button type="submit">Go</button>
      {step > 0 ? (
        <a class="button" id="step-back" href={at(step - 1)}>
          ← Back
        </a>
      ) : null}
      {step < last ? (
        <a class="button" id="step-on" href={at(step + 1)}>
          On →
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
                {`${isEstimate ? '≈ ' : ''}${micros(at)}`}
              </a>
            </td>
            <td class="wrap">{visible(text)}</td>
          </tr>
        ))}
      </Table>
    </Panel>
  )
}

function Facts({ gid, slot, span, others }: InstanceModel) {
  const start = span.startMicros / 1000
  const facts: readonly (readonly [string, Html])[] = [
    ['Leader', visible(span.node)],
    ['Ballot', attributeOf(span, ATTR.ballot)],
    ['Started (UTC)', `${time(start).slice(0, 10)} ${clock(start)}`],
    ['Duration', micros(span.durationMicros)],
    ['Value', valueText(span)],
    ['Phases', span.attributes[ATTR.path] === 'full' ? 'prepare and accept' : ONE_PHASE],
    ['Quorum', `${attributeOf(span, ATTR.quorum)} of ${attributeOf(span, ATTR.members)}`],
    ['Outcome', attributeOf(span, ATTR.outcome)],
    ['Trace', <TraceLink traceId={span.traceId} />],
    ...(span.links.length === 0 ? [] : [['Requests', <Requests span={span} />] as const]),
    ...others.map(other => ['Related span', <Other gid={gid} slot={slot} span={other} />] as const),
  ]
  return (
    <Panel title="Details">
      <dl class="facts">
        {facts.map(([name, value]) => (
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
  const commands = `${attributeOf(span, ATTR.commands)} commands`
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

function Other(props: {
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
