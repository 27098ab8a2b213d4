// One shard's handoff, with its phases at the source and at the destination.

import { pauseOf } from '../../ops/archive/pause.ts'
import { durationFormat, lengthOf } from '../../ops/cluster-state/time-scale.ts'
import type { ArchivedSpan, HandoffsAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR } from '../../server/telemetry/otlp/span-model.ts'
import { hasRole } from '../auth/gate.ts'
import { type ArchiveResult, queryArchive } from '../model/archive-result.ts'
import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import { type Move, movesOf } from '../model/moves.ts'
import { wholeParam } from '../model/params.ts'
import type { SearchFields } from '../model/search.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { bytes, plural, time } from '../views/format.ts'
import { HandoffList } from '../views/handoff-list.tsx'
import { visible } from '../views/html.ts'
import { Notice, Panel, Table } from '../views/layout.tsx'
import { MoveShard } from '../views/move-shard.tsx'
import { Moves } from '../views/moves.tsx'
import type { Address } from '../views/paged.tsx'
import { SpanFigure, sideText } from '../views/span-figure.tsx'
import { timed } from '../views/times.tsx'

const LIMIT = 50

/** Searches the archive for finished handoffs; null if the session's role may not read traces. */
export async function searchHandoffs(
  { services, session }: PageContext,
  { gid, shard, config, from, to, before }: SearchFields,
  limit = LIMIT,
): Promise<ArchiveResult<HandoffsAnswer> | null> {
  if (!hasRole(session, 'reader')) return null
  const { archive } = services.clients.of(session.token)
  return queryArchive(archive, client =>
    client.handoffs({ limit, gid, shard, config, from, to, before }),
  )
}

type HandoffModel = {
  /** Null if the latest handoff was asked for, and none is known. */
  readonly config: number | null
  readonly shard: number
  readonly moving: TrackedHandoff | null
  readonly spans: readonly ArchivedSpan[]
  /** The move that this handoff belongs to, while it is in progress. */
  readonly moves: readonly Move[]
  /** The archive's response. The name is part of the released JSON form. */
  readonly said: ArchiveResult<unknown> | null
}

export const handoffPage = page<HandoffModel>({
  path: '/handoffs/{config}/{shard}',
  role: 'reader',
  section: 'configs',
  title: titleOf,
  async load(context) {
    const { services, session, params } = context
    const isLatest = params.config === 'latest'
    const given = wholeParam(params.config, 0, Number.MAX_SAFE_INTEGER)
    const shard = wholeParam(params.shard, 0, 10_000_000)
    if ((given === null && !isLatest) || shard === null)
      return new Missing(
        404,
        'A handoff is identified by a configuration number and a shard number.',
      )
    const count = (await services.reader.current()).config?.shards.length
    if (isLatest && count !== undefined && shard >= count)
      return new Missing(404, `Shards are numbered 0 to ${count - 1}.`)
    const { config, said } =
      given === null ? await latestOf(context, shard) : { config: given, said: null }
    if (config === null) return { config, shard, moving: null, moves: [], spans: [], said }
    const { archive } = services.clients.of(session.token)
    const found = await queryArchive(archive, client => client.handoff(config, shard))
    const moving =
      services.reader.handoffs.list(config).find(entry => entry.shard === shard) ?? null
    const moves = movesOf(services.reader.handoffs.list(), services.reader.view).filter(
      ({ open }) => moving !== null && open.includes(moving),
    )
    const spans = found.value?.spans ?? []
    const absence =
      spans.length > 0 || moving !== null ? null : await absenceOf(context, config, shard)
    return absence ?? { config, shard, moving, moves, spans, said: found }
  },
  view: ({ shard }, { services }, part) => (
    <>
      {part('handoff')}
      <MoveShard shard={shard} config={services.reader.view.config} />
    </>
  ),
  // The heading is live too, since a later handoff may become the latest.
  parts: {
    handoff: (model, { query }) => (
      <>
        <Heading {...model} />
        <Handoff {...model} address={{ path: `/handoffs/${model.config}/${model.shard}`, query }} />
      </>
    ),
  },
})

/** Null if the configuration has moved the shard, whether or not its handoff was traced. */
async function absenceOf(
  { services, session }: PageContext,
  num: number,
  shard: number,
): Promise<Missing | null> {
  const { configs } = services.clients.of(session.token)
  for (const known of services.reader.view.recent) configs.put(known)
  const [config, before] = await Promise.all([
    configs.get(num),
    num > 0 ? configs.get(num - 1) : null,
  ])
  if (config === null) return new Missing(404, `There is no configuration ${num}.`)
  const owner = config.shards[shard]
  if (owner === undefined)
    return new Missing(404, `Shards are numbered 0 to ${config.shards.length - 1}.`)
  // Configuration 1 assigns the shards for the first time, and a cancellation moves nothing.
  const isMoved = num > 1 && config.cause.op !== 'cancelled' && before?.shards[shard] !== owner
  return isMoved ? null : new Missing(404, `Configuration ${num} did not hand off shard ${shard}.`)
}

function titleOf({ config, shard }: HandoffModel): string {
  return config === null
    ? `Handoffs of shard ${shard}`
    : `Shard ${shard} at configuration ${config}`
}

/** The configuration of a shard's latest handoff, whether it is in progress or archived. */
async function latestOf(context: PageContext, shard: number) {
  const said = await searchHandoffs(context, { shard }, 1)
  const tracked = context.services.reader.handoffs.list().filter(one => one.shard === shard)
  const configs = [...tracked, ...(said?.value?.handoffs ?? [])].map(({ config }) => config)
  return { config: configs.length === 0 ? null : Math.max(...configs), said }
}

function Heading(model: HandoffModel) {
  const { config, shard } = model
  return (
    <div class="heading-row">
      <h1>{titleOf(model)}</h1>
      <p class="buttons">
        <a href={`/shards/${shard}`}>Its size, load and keys</a>
        {config !== null && <a href={`/configs/${config}`}>{`Configuration ${config}`}</a>}
        {config !== null && (
          <a href={`/configs?show=handoffs&shard=${shard}`}>All moves of this shard</a>
        )}
      </p>
    </div>
  )
}

function Handoff({
  config,
  moving,
  moves,
  spans,
  said: found,
  address,
}: HandoffModel & { readonly address: Address }) {
  return (
    <>
      <Moves moves={moves} />
      {moving === null || (moving.phase === 'arrived' && spans.length > 0) ? null : (
        <Panel title="Status reported by the groups">
          <HandoffList moving={[moving]} />
        </Panel>
      )}
      {found !== null && <ArchiveNote result={found} />}
      {found?.problem && (
        <p>Without the archive, the phases and the size of a finished handoff are unknown.</p>
      )}
      {spans.length > 0 ? <Waterfall spans={spans} address={address} /> : null}
      {spans.length === 0 && found?.problem === null ? (
        <Notice level="note">
          {config === null
            ? 'No handoff of this shard is recorded. Once it moves, its phases are shown here.'
            : 'The archive has no spans for this handoff. Each side exports its span when it finishes, and old spans expire.'}
        </Notice>
      ) : null}
    </>
  )
}

function Summary({ spans }: { readonly spans: readonly ArchivedSpan[] }) {
  const values = (name: string) => spans.flatMap(({ attributes }) => attributes[name] ?? [])
  const largest = (name: string): number => Math.max(0, ...values(name).map(Number))
  const [pause, total] = [pauseOf(spans), lengthOf(spans)]
  const duration = durationFormat(total)
  const waited =
    pause === null
      ? '; how long clients waited is not known'
      : `; clients waited for ${duration(pause)}`
  const isCancelled = values(ATTR.outcome).includes('cancelled')
  const sides = new Set(values(ATTR.side))
  const size =
    values(ATTR.shardBytes).length === 0
      ? 'A shard of unknown size'
      : `${plural(largest(ATTR.keys), 'key')} (${bytes(largest(ATTR.shardBytes))})`
  return (
    <p class="trace-summary">
      <b>
        {isCancelled
          ? `Cancelled after ${duration(total)}.`
          : `Took ${sides.size < 2 ? 'at least ' : ''}${duration(total)}${waited}.`}
      </b>
      {` ${size} from group ${largest(ATTR.from)} to group ${largest(ATTR.to)}.`}
      {sides.size < 2 && ' The archive has the span of only one side.'}
    </p>
  )
}

function Waterfall({
  spans,
  address,
}: Pick<HandoffModel, 'spans'> & { readonly address: Address }) {
  const start = Math.min(...spans.map(({ startMicros }) => startMicros))
  const duration = durationFormat(lengthOf(spans))
  return (
    <>
      <Summary spans={spans} />
      <Panel title="Phases" note={timed(`from ${time(start / 1000)} UTC; notches mark events`)}>
        <SpanFigure spans={spans} address={address} />
      </Panel>
      <Panel title="Events">
        <Table label="Events" head={[['After', 'num'], 'Side', 'Node', 'What']}>
          {eventsOf(spans).map(({ at, side, node, text }) => (
            <tr>
              <td class="num">{duration(at - start)}</td>
              <td>{visible(sideText(side))}</td>
              <td>{visible(node)}</td>
              <td class="wrap">{visible(text)}</td>
            </tr>
          ))}
        </Table>
      </Panel>
    </>
  )
}

const EVENT_TEXTS: Readonly<Record<string, string>> = {
  planned: 'handoff planned: the source keeps serving during the copy',
  frozen: 'the shard is frozen: client requests start to wait',
  awaited: 'the destination is waiting for the shard',
  chunk: 'chunk transferred',
  installed: 'shard committed by a quorum: the destination now serves it',
  acknowledged: 'the destination confirmed that it serves the shard',
  released: 'the source released its copy',
  cancelled: 'the move was cancelled: the source keeps the shard',
  swept: 'the source finished deleting its copy',
}

function eventsOf(spans: readonly ArchivedSpan[]) {
  const all = spans.flatMap(({ node, attributes, events }) =>
    events.map(event => {
      const keys = event.attributes[ATTR.keys]
      const words = Object.hasOwn(EVENT_TEXTS, event.name)
        ? (EVENT_TEXTS[event.name] ?? '')
        : event.name
      const amount =
        event.name === 'chunk' && typeof keys === 'number' ? `: ${plural(keys, 'key')}` : ''
      return {
        at: event.atMicros,
        side: String(attributes[ATTR.side] ?? ''),
        node,
        text: words + amount,
      }
    }),
  )
  return all.sort((one, other) => one.at - other.at)
}
