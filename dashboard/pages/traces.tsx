// Traces: searching the archive for spans, and one trace with everything that is linked to it.

import { retentionRows, usageText } from '../../ops/views/retention.ts'
import type { ArchivedSpan, SpansAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import { ignoredOf, pageLink, type SearchFields, searchOf } from '../model/search.ts'
import { Missing, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, clock, micros, plural, time, whole } from '../views/format.ts'
import { cut, visible } from '../views/html.ts'
import { Empty, Panel, Table, Time } from '../views/layout.tsx'
import { Retention, type RetentionModel } from '../views/retention.tsx'
import { Ignored, MinDurationField, OrderAndSubmit } from '../views/search-fields.tsx'
import { labelOf, SpanFigure } from '../views/span-figure.tsx'

type TracesModel = {
  readonly fields: SearchFields
  readonly said: ArchiveResult<SpansAnswer>
  readonly id: string | null
  readonly ignored: readonly string[]
  readonly retention: RetentionModel | null
}

const LIMIT = 50

export const traces = page<TracesModel>({
  path: '/traces',
  role: 'reader',
  section: 'traces',
  title: () => 'Traces',
  async load({ services, session, query }) {
    const id = query.get('id')?.trim().toLowerCase() ?? ''
    const fields = searchOf(query)
    const { archive } = services.clients.of(session.token)
    const { name, gid, shard, config, outcome, minMicros, from, to, order, before } = fields
    const wanted = {
      name,
      gid,
      shard,
      config,
      outcome,
      minMicros,
      from,
      to,
      order,
      before,
    }
    const found = await queryArchive(archive, client => client.spans({ limit: LIMIT, ...wanted }))
    const status = found.value && (await queryArchive(archive, client => client.status())).value
    const retention = status && {
      usage: usageText(status, bytes),
      rows: retentionRows(status, Date.now()),
    }
    return { fields, said: found, id: id === '' ? null : id, ignored: ignoredOf(query), retention }
  },
  view: ({ fields, said: found, id, ignored, retention }) => (
    <>
      <h1>Traces</h1>
      <form class="row" method="get" action="/traces/find">
        <label class="grow">
          Trace id, 32 hexadecimal digits
          <input
            name="id"
            required
            pattern="\s*[0-9a-fA-F]{32}\s*"
            value={id ?? ''}
            spellcheck={false}
            autocomplete="off"
          />
        </label>
        <button type="submit">Open</button>
      </form>
      <SearchForm fields={fields} />
      <Ignored fields={ignored} />
      <ArchiveNote result={found} />
      {retention === null ? null : <Retention {...retention} />}
      {found.value === null ? null : <Found answer={found.value} fields={fields} />}
    </>
  ),
})

const SEARCH = [
  ['gid', 'Group', 5],
  ['shard', 'Shard', 5],
  ['config', 'Configuration', 8],
  ['outcome', 'Outcome', 10],
  ['from', 'From (1h, or a time)', 12],
  ['to', 'To', 12],
] as const

function SearchForm({ fields }: { readonly fields: SearchFields }) {
  return (
    <form class="row" method="get" action="/traces">
      <label>
        Kind
        <select name="name">
          <option value="">any</option>
          {Object.values(SPAN).map(name => (
            <option value={name} selected={name === fields.name}>
              {name}
            </option>
          ))}
        </select>
      </label>
      {SEARCH.map(([name, text, size]) => (
        <label>
          {text}
          <input name={name} size={size} value={fields[name] ?? ''} />
        </label>
      ))}
      <MinDurationField fields={fields} />
      <OrderAndSubmit fields={fields} />
    </form>
  )
}

function Found({
  answer,
  fields,
}: {
  readonly answer: SpansAnswer
  readonly fields: SearchFields
}) {
  return (
    <Panel title={fields.order === 'slowest' ? 'Slowest first' : 'Newest first'}>
      {answer.spans.length === 0 ? <Empty>No matches.</Empty> : null}
      {answer.spans.length === 0 ? null : (
        <Table
          label="Spans"
          head={[
            'Kind',
            'Started (UTC)',
            ['Duration', 'num'],
            'Node',
            ['Group', 'num'],
            ['Slot', 'num'],
            ['Shard', 'num'],
            ['Config', 'num'],
            'Outcome',
          ]}
        >
          {answer.spans.map(span => (
            <tr>
              <th scope="row">
                <a href={`/traces/${encodeURIComponent(span.traceId)}`}>
                  {visible(cut(span.name, 60))}
                </a>
              </th>
              <td>
                <Time
                  ms={span.startMicros / 1000}
                  text={`${time(span.startMicros / 1000).slice(5, 10)} ${clock(span.startMicros / 1000)}`}
                />
              </td>
              <td class="num">{micros(span.durationMicros)}</td>
              <td>{visible(cut(span.node, 40))}</td>
              <td class="num">{whole(span.gid)}</td>
              <td class="num">{whole(span.slot)}</td>
              <td class="num">{whole(span.shard)}</td>
              <td class="num">{whole(span.config)}</td>
              <td class={span.status === 'error' ? 'bad' : ''}>
                {visible(cut(span.outcome ?? '–', 60))}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {answer.next === null ? null : (
        <p>
          <a href={pageLink('/traces', fields, answer.next)}>More</a>
        </p>
      )}
    </Panel>
  )
}

type TraceModel = {
  readonly traceId: string
  readonly spans: readonly ArchivedSpan[]
  readonly instances: readonly ArchivedSpan[]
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
        found.problem ?? 'The archive has no trace with this id. It may have expired.',
      )
    const { spans } = found.value
    const hasLinks = spans.some(({ name }) => name === SPAN.request || name === SPAN.atomic)
    const whole_ = hasLinks ? await queryArchive(archive, client => client.request(traceId)) : null
    return { traceId, spans, instances: whole_?.value?.instances ?? [] }
  },
  view: ({ traceId, spans, instances }) => (
    <>
      <h1>
        Trace <span class="mono">{traceId}</span>
      </h1>
      <Panel title="Timeline" note={plural(spans.length + instances.length, 'span')}>
        <SpanFigure spans={[...spans, ...instances]} />
      </Panel>
      {[...spans, ...instances].slice(0, SPANS_SHOWN).map(span => (
        <SpanPanel span={span} />
      ))}
    </>
  ),
})

const SPANS_SHOWN = 60
const TEXT_SHOWN = 300

function SpanPanel({ span }: { readonly span: ArchivedSpan }) {
  const { gid, attributes, events, links, status, statusMessage } = span
  const slot = attributes[ATTR.slot]
  return (
    <details class="panel">
      <summary>
        <b>{visible(cut(labelOf(span), 80))}</b> {micros(span.durationMicros)}{' '}
        <span class="dim">{`${clock(span.startMicros / 1000)} UTC`}</span>
        {status === 'error' ? (
          <span class="bad">{` error: ${visible(cut(statusMessage ?? '', TEXT_SHOWN))}`}</span>
        ) : null}
      </summary>
      {typeof slot === 'number' && gid !== null && span.name === SPAN.instance ? (
        <p>
          <a href={`/groups/${gid}/instances/${slot}`}>Replay this instance</a>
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
      {events.length === 0 ? null : <Events span={span} />}
      {links.length === 0 ? null : (
        <p>
          {`Linked: `}
          {links.slice(0, 30).map(link => (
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

function Events({ span }: { readonly span: ArchivedSpan }) {
  const { events } = span
  return (
    <Table label="Events" head={[['After', 'num'], 'Event', 'More']}>
      {events.slice(0, 200).map(event => (
        <tr>
          <td class="num">{micros(event.atMicros - span.startMicros)}</td>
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
