// The lists with which the Traces page opens. Each line says what happened, and opens its trace.

import { reasonText } from '../../ops/archive/timeline-text.ts'
import type { HandoffLine, SpanLine } from '../../server/telemetry/otlp/archive-responses.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import type { ArchiveResult } from '../model/archive-result.ts'
import { electionLink } from '../model/election.ts'
import type { Alike, Listed, NotableTraces } from '../model/notable-traces.ts'
import { linkTo, type TimeRange } from '../model/time-range.ts'
import { theGroup } from '../recorder/states.ts'
import { bytes, micros, plural, time } from './format.ts'
import { cut, visible } from './html.ts'
import { Empty, Panel, Time } from './layout.tsx'
import { operationText } from './request-causes.tsx'
import { NoneFound } from './search-fields.tsx'

type Line = {
  /** In ms since 1970. */
  readonly at: number
  readonly href: string
  readonly text: string
  readonly detail: string
  readonly isFailed?: boolean
}

const TEXT_SHOWN = 200

export function NotableLists(props: NotableTraces & { readonly range: TimeRange }) {
  const { elections, handoffs, requests, range } = props
  const { fields } = range
  return (
    <>
      <div class="halves">
        <List
          title="Elections"
          all={linkTo('/traces', { name: SPAN.election, ...fields })}
          found={elections}
          lineOf={electionLine}
          range={range}
          none="No election was traced"
        />
        <List
          title="Handoffs"
          all={linkTo('/configs', { show: 'handoffs', ...fields })}
          found={handoffs}
          lineOf={handoffLine}
          range={range}
          none="No handoff was traced"
        />
      </div>
      <List
        title="Slow and failed requests"
        all={linkTo('/requests', fields)}
        found={requests}
        lineOf={alike => requestLine(alike, requests.value?.next === null)}
        range={range}
        none="None was traced"
      />
    </>
  )
}

function List<Row>(props: {
  readonly title: string
  /** The page with the whole list. */
  readonly all: string
  readonly found: ArchiveResult<Listed<Row>>
  readonly range: TimeRange
  readonly lineOf: (row: Row) => Line
  readonly none: string
}) {
  const { title, all, found, range, lineOf, none } = props
  if (found.value === null) {
    return (
      <Panel title={title}>
        <Empty>{visible(found.problem ?? 'The archive has no such search.')}</Empty>
      </Panel>
    )
  }
  return (
    <Panel
      title={title}
      note={
        <a href={all} aria-label={`all ${title.toLowerCase()}`}>
          all
        </a>
      }
    >
      {found.value.rows.length === 0 && (
        <NoneFound text={none} range={range} answer={found.value} />
      )}
      <ul class="events notable">
        {found.value.rows
          .map(lineOf)
          .sort((one, other) => other.at - one.at)
          .map(({ at, href, text, detail, isFailed }) => (
            <li>
              <Time ms={at} text={time(at).slice(5)} />{' '}
              <a href={href} class={isFailed ? 'bad' : undefined}>
                {visible(cut(text, TEXT_SHOWN))}
              </a>{' '}
              <span class="dim">{detail}</span>
            </li>
          ))}
      </ul>
    </Panel>
  )
}

function electionLine(span: SpanLine): Line {
  const { node, gid, outcome } = span
  const group = theGroup(gid ?? 0)
  return {
    // All attempts of a candidate start when it lost contact with the leader.
    at: (span.startMicros + span.durationMicros) / 1000,
    href: electionLink(span),
    text:
      outcome === 'won'
        ? `${node} became leader of ${group}`
        : `${node} lost an election in ${group}: ${reasonText(outcome ?? 'no reason was recorded')}`,
    detail: micros(span.durationMicros),
  }
}

function handoffLine(line: HandoffLine): Line {
  const { shard, from, to, keys, outcome } = line
  const route = from === null || to === null ? '' : ` from group ${from} to ${to}`
  const size = keys === null ? '' : `: ${plural(keys, 'key')}, ${bytes(line.bytes)}`
  return {
    at: line.startMicros / 1000,
    href: `/handoffs/${line.config}/${shard}`,
    text: `Shard ${shard}${route}${outcome === null || outcome === 'ok' ? size : `: ${outcome}`}`,
    detail: micros(line.durationMicros),
  }
}

/** The newest of the requests that share a cause stands for them. */
function requestLine([row, ...others]: Alike, areAllRead: boolean): Line {
  const count = `${areAllRead ? '' : 'at least '}${others.length}`
  const more = others.length === 0 ? '' : ` (and ${count} more like it)`
  const client = row.token === null ? '' : ` by ${row.token}`
  return {
    at: row.at,
    href: `/traces/${encodeURIComponent(row.traceId)}`,
    text: `${operationText(row)}${client}${row.isFailed ? ' failed' : ''}: ${row.cause}${more}`,
    detail: micros(row.micros),
    isFailed: row.isFailed,
  }
}
