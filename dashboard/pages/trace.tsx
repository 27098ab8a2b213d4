// One trace as a waterfall, with the Paxos instances and transactions that it links to.

import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import {
  type DurationFormat,
  durationFormat,
  lengthOf,
} from '../../ops/cluster-state/time-scale.ts'
import { mainRequest } from '../../ops/cluster-state/trace-text.ts'
import {
  type ArchivedSpan,
  LOOKUP_SPANS_MAX,
  type RequestAnswer,
} from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { changeRows } from '../model/change-trace.ts'
import { Missing, page } from '../page.ts'
import { analyze, type RequestRow } from '../requests/rows.ts'
import { clock, plural, time, whole } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { Notice, Panel, Table, Time } from '../views/layout.tsx'
import { Paged } from '../views/paged.tsx'
import { operationText } from '../views/request-causes.tsx'
import { labelOf, replayLink, SpanFigure } from '../views/span-figure.tsx'
import { timed } from '../views/times.tsx'

type TraceModel = {
  readonly traceId: string
  readonly spans: readonly ArchivedSpan[]
  readonly instances: readonly ArchivedSpan[]
  /** The explanation of the trace's longest request, if it has one. */
  readonly request: RequestRow | null
  readonly hadElection: boolean
  /** Why spans may be missing; null if the archive has returned all that it has. */
  readonly gap: string | null
}

export const tracePage = page<TraceModel>({
  path: '/traces/{id}',
  role: 'reader',
  section: 'traces',
  title: ({ traceId }) => `Trace ${traceId.slice(0, 12)}`,
  async load({ services, session, params, query }) {
    const given = params.id === 'find' ? (query.get('id') ?? '') : (params.id ?? '')
    const traceId = given.trim().toLowerCase()
    if (!/^[0-9a-f]{32}$/.test(traceId))
      return new Missing(400, 'A trace id must have 32 hexadecimal digits.')
    const { archive } = services.clients.of(session.token)
    const found = await queryArchive(archive, client => client.trace(traceId))
    if (found.value === null)
      return new Missing(
        found.problem === null ? 404 : 503,
        found.problem ??
          'The archive has no trace with this id. It may have expired, not have arrived yet, or be only in an archive that is down.',
      )
    const { spans } = found.value
    const hasLinks = spans.some(({ name }) => name === SPAN.request || name === SPAN.atomic)
    const linked = hasLinks ? await queryArchive(archive, client => client.request(traceId)) : null
    const { nodes, config } = await services.reader.current()
    const longest = mainRequest(spans)
    const events = longest === undefined ? [] : services.recorder.events(longest.startMicros / 1000)
    const analysis =
      longest &&
      archive &&
      (await analyze(longest, { archive, nodes, owners: config?.shards, events, spans }))
    // A request that was traced only for being slow names its slot, but may have no link to it.
    const deciding = analysis?.evidence.related.filter(({ name }) => name === SPAN.instance) ?? []
    const related = linked?.value?.instances ?? []
    const hasInstance = related.some(({ name }) => name === SPAN.instance)
    return {
      traceId,
      spans,
      instances: hasInstance
        ? related
        : [...related, ...deciding.filter(span => span.traceId === deciding[0]?.traceId)],
      request: analysis?.row ?? null,
      hadElection: analysis?.evidence.hadElection ?? false,
      gap: gapOf(spans, linked),
    }
  },
  view({ traceId, spans, instances, request, hadElection, gap }, { services: { reader }, query }) {
    const address = { path: `/traces/${traceId}`, query }
    const all = [...spans, ...instances]
    const duration = durationFormat(lengthOf(all))
    // In the trace of a change, each handoff's row links to its details.
    const isChange = changeRows(all) !== null
    const listed = isChange ? all.filter(({ name }) => name !== SPAN.handoff) : all
    const title = isChange ? 'Trace of a change' : 'Trace'
    return (
      <>
        <div class="heading-row">
          <h1>{request === null ? title : `Trace: ${operationText(request)}`}</h1>
          <span class="mono dim">{traceId}</span>
        </div>
        {request !== null && <RequestSummary {...request} />}
        {gap !== null && <Notice level="warn">{visible(gap)}</Notice>}
        <Panel title="Waterfall" note={`${plural(all.length, 'span')}; notches mark events`}>
          <SpanFigure
            spans={all}
            address={address}
            namesOf={replicaNames(reader.view, reader.names)}
            hadElection={hadElection}
          />
        </Panel>
        <Paged
          name="spans"
          rows={listed}
          size={SPANS_SHOWN}
          address={address}
          view={shown => shown.map(span => <SpanPanel span={span} duration={duration} />)}
        />
      </>
    )
  },
})

function gapOf(
  spans: readonly ArchivedSpan[],
  linked: ArchiveResult<RequestAnswer> | null,
): string | null {
  if (spans.length >= LOOKUP_SPANS_MAX)
    return `The archive returns ${whole(LOOKUP_SPANS_MAX)} spans of a trace, so this one may have more. The page of a configuration lists all its handoffs.`
  if (linked?.problem) return `The linked Paxos instances are missing. ${linked.problem}`
  return linked?.value?.isPartial ? 'The search for linked Paxos instances ran out of time.' : null
}

function RequestSummary({ sentence, isFailed, token, node, at }: RequestRow) {
  const client = token === null ? '' : ` by ${token}`
  return (
    <p class="trace-summary">
      {isFailed && <b class="bad">Failed. </b>}
      <b>{`${visible(cut(sentence, TEXT_SHOWN))}.`}</b>
      {timed(` Sent${client} to ${node} at ${time(at)} UTC.`)}
    </p>
  )
}

type SpanProps = { readonly span: ArchivedSpan; readonly duration: DurationFormat }

const SPANS_SHOWN = 60
const TEXT_SHOWN = 300

function SpanPanel({ span, duration }: SpanProps) {
  const { attributes, events, links, status, statusMessage } = span
  const replay = replayLink(span)
  return (
    <details class="panel">
      <summary>
        <b>{visible(cut(labelOf(span), 80))}</b> {duration(span.durationMicros)}{' '}
        <span class="dim">
          {visible(cut(span.node, 64))},{' '}
          <Time ms={span.startMicros / 1000} text={clock(span.startMicros / 1000)} />
        </span>
        {status === 'error' ? (
          <span class="bad">{` error: ${visible(cut(statusMessage ?? '', TEXT_SHOWN))}`}</span>
        ) : null}
      </summary>
      {replay !== null ? (
        <p>
          <a href={replay}>Replay it step by step</a>
        </p>
      ) : null}
      <dl class="facts">
        {Object.entries(attributes).map(([name, value]) => (
          <>
            <dt class="mono">{visible(cut(name, 80))}</dt>
            <dd>{visible(cut(String(value), TEXT_SHOWN))}</dd>
          </>
        ))}
      </dl>
      {events.length === 0 ? null : <Events span={span} duration={duration} />}
      {links.length === 0 ? null : (
        <p>
          {`Linked: `}
          {links.map(link => (
            <>
              <a class="mono" href={`/traces/${encodeURIComponent(link.traceId)}`}>
                {visible(link.traceId.slice(0, 12))}
              </a>{' '}
            </>
          ))}
        </p>
      )}
    </details>
  )
}

function Events({ span, duration }: SpanProps) {
  const { events } = span
  return (
    <Table label="Events" head={[['After', 'num'], 'Event', 'Attributes']}>
      {events.map(event => (
        <tr>
          <td class="num">{duration(event.atMicros - span.startMicros)}</td>
          <td>{visible(cut(event.name, 60))}</td>
          <td class="wrap">
            {visible(
              cut(
                Object.entries(event.attributes)
                  .map(([name, value]) => `${name.replace('shardglass.', '')} ${String(value)}`)
                  .join(', '),
                TEXT_SHOWN,
              ),
            )}
          </td>
        </tr>
      ))}
    </Table>
  )
}
