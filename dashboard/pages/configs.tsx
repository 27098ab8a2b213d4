// Configurations with the handoffs that they caused: the history, one configuration with its
// progress, and the comparison of two.

import { cancellationText, replicaChanges } from '../../ops/cluster-state/change-details.ts'
import type { Names } from '../../ops/cluster-state/names.ts'
import { lengthOf } from '../../ops/cluster-state/time-scale.ts'
import { HISTORY_MAX } from '../../server/base/limits.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import type { HandoffsAnswer } from '../../server/telemetry/otlp/archive-responses.ts'
import { configTraceId } from '../../server/telemetry/otlp/span-model.ts'
import { hasRole } from '../auth/gate.ts'
import type { ArchiveResult } from '../model/archive-result.ts'
import type { ClusterView } from '../model/cluster-view.ts'
import { type ConfigDiff, diffOf } from '../model/config-diff.ts'
import { groupsOf, isOutgoing } from '../model/groups.ts'
import { type Arrivals, arrivalsOf, type TrackedHandoff } from '../model/handoff-tracker.ts'
import { type CancelResult, cancelResultOf, type Move, movesOf } from '../model/moves.ts'
import { clusterOf } from '../model/node-status.ts'
import { causeText } from '../model/observations.ts'
import { wholeParam } from '../model/params.ts'
import { ignoredOf, type SearchFields, searchOf } from '../model/search.ts'
import { ARCHIVED_RANGE, rangeOf } from '../model/time-range.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { ArchiveNote } from '../views/archive-note.tsx'
import { DiffTable, MapAt, Slider, UndoLink } from '../views/config-views.tsx'
import { micros, plural, ranges, time, whole } from '../views/format.ts'
import { HandoffList } from '../views/handoff-list.tsx'
import { HandoffSearch, HandoffTable } from '../views/handoff-table.tsx'
import { visible } from '../views/html.ts'
import { Empty, GroupTag, Notice, Panel, Table, Time } from '../views/layout.tsx'
import { Cancellation, isListedWhole, Moves } from '../views/moves.tsx'
import { Offer } from '../views/offer.tsx'
import { type Address, Paged } from '../views/paged.tsx'
import { plainCause, plainReason, plainReplicaChange } from '../views/plain-words.ts'
import { Ignored } from '../views/search-fields.tsx'
import { searchHandoffs } from './handoffs.tsx'

/** Each source group records its cancelled moves in a configuration of its own. */
const CANCEL_RESULTS_MAX = 100
const PAGE = 25
/** The page size above 1,000 shards, where each configuration is large. */
const PAGE_LARGE = 5

type Line = {
  readonly config: ConfigView
  readonly diff: ConfigDiff | null
  readonly changes: readonly string[]
}
type HistoryModel = {
  readonly latest: number
  readonly lines: readonly Line[]
  readonly older: number | null
  readonly newer: number | null
}

type ConfigsModel = HistoryModel & {
  readonly moves: readonly Move[]
  /** The filters of a search for handoffs, whose results replace the history. */
  readonly search: SearchFields | null
  readonly archived: ArchiveResult<HandoffsAnswer> | null
}

/** How many of the newest handoffs are read for the durations in the history. */
const HANDOFFS_SUMMARIZED = 128

export const configs = page<ConfigsModel>({
  path: '/configs',
  role: 'monitor',
  section: 'configs',
  title: () => 'Configurations',
  // Without `show`, `to` is the number of a configuration. A search by configuration or shard finds
  // few handoffs, so the remembered range does not narrow it.
  range: query => (query.get('show') === 'handoffs' && isRanged(query) ? ARCHIVED_RANGE : null),
  async load(context) {
    const { services, session, query } = context
    const view = await services.reader.current()
    const moves = movesOf(services.reader.handoffs.list(), view)
    if (query.get('show') === 'handoffs' && hasRole(session, 'reader')) {
      const search = searchOf(query, services.nowMs())
      const history = { latest: view.config?.num ?? 0, lines: [], older: null, newer: null }
      return { ...history, moves, search, archived: await searchHandoffs(context, search) }
    }
    const [history, archived] = await Promise.all([
      loadHistory(context),
      searchHandoffs(context, {}, HANDOFFS_SUMMARIZED),
    ])
    return history instanceof Missing ? history : { ...history, moves, search: null, archived }
  },
  json: ({ latest, lines, older, newer, moves, archived }) => ({
    ...{ latest, older, newer, moves },
    configs: lines.map(({ config: { shards: _, ...config }, diff }) => ({ ...config, diff })),
    handoffs: archived?.value?.handoffs ?? null,
  }),
  view: ({ latest, search }, { services, session, query }, part) => (
    <>
      <div class="heading-row">
        <h1>Configurations</h1>
        <p class="buttons">
          {search !== null && <a href="/configs">All configurations</a>}
          <a href={`/configs/${latest}`}>Browse the history</a>
          <a class="button" href="/reconfigure">
            Reconfigure
          </a>
        </p>
      </div>
      {part('moves')}
      {search !== null && <Ignored fields={ignoredOf(query, services.nowMs())} />}
      {part('history')}
      <div class="filters">
        {hasRole(session, 'reader') && <HandoffSearch query={query} />}
        <CompareForm latest={latest} />
      </div>
    </>
  ),
  parts: {
    moves: ({ moves }, { services }) =>
      moves.length === 0 ? (
        <p class="trace-summary">{noMovesText(services.reader.view)}</p>
      ) : (
        <Moves moves={moves} />
      ),
    history: (model, { session, services, query }) =>
      model.search === null || model.archived === null ? (
        <History {...model} names={services.reader.names} canUndo={hasRole(session, 'admin')} />
      ) : (
        <HandoffTable
          found={model.archived}
          fields={model.search}
          range={rangeOf(query, services.nowMs(), ARCHIVED_RANGE)}
        />
      ),
  },
})

function noMovesText(view: ClusterView): string {
  const silent = groupsOf(view).filter(
    ({ gid, isMember, answering }) => gid > 0 && isMember && answering === 0,
  )
  if (silent.length === 0) return 'No handoffs in progress.'
  const gids = ranges(silent.map(({ gid }) => gid))
  return `No handoff is reported, but ${silent.length === 1 ? `group ${gids} does` : `groups ${gids} do`} not respond.`
}

function isRanged(query: URLSearchParams): boolean {
  return !(query.get('config') || query.get('shard')) || query.has('from') || query.has('to')
}

async function loadHistory(context: PageContext): Promise<HistoryModel | Missing> {
  const { config: latest } = await context.services.reader.current()
  if (latest === null)
    return new Missing(
      503,
      'Cannot read the configuration from any shardmaster. Check the shardmasters on the Nodes page.',
    )
  const count = latest.shards.length > 1_000 ? PAGE_LARGE : PAGE
  const top = Math.min(latest.num, wholeParam(context.query.get('to'), 0, latest.num) ?? latest.num)
  const { found, above } = await historyPage(context, top, count + 1)
  const lines = found.slice(0, count).map((config, index) => {
    const before = found[index + 1]
    return {
      config,
      diff: before === undefined ? null : diffOf(before, config),
      changes: replicaChanges(config, before),
    }
  })
  return {
    latest: latest.num,
    lines,
    older: found[count]?.num ?? null,
    newer: top < latest.num ? Math.min(latest.num, above) : null,
  }
}

function CompareForm({ latest }: { readonly latest: number }) {
  return (
    <form class="row" method="get" action="/configs/compare">
      <label>
        Compare
        <input name="a" inputmode="numeric" required value={Math.max(0, latest - 1)} size={6} />
      </label>
      <label>
        with
        <input name="b" inputmode="numeric" required value={latest} size={6} />
      </label>
      <button type="submit">Compare</button>
    </form>
  )
}

/** How long a configuration's handoffs took, and the longest pause; unknown unless all were read. */
function HandoffCells({
  diff,
  moves,
  archived,
}: Pick<ConfigsModel, 'moves' | 'archived'> & Pick<Line, 'diff'>) {
  const active = moves.find(({ open }) => open.some(({ config }) => config === diff?.to))
  const finished = archived?.value?.handoffs.filter(({ config }) => config === diff?.to) ?? []
  const isComplete = finished.length > 0 && finished.length === diff?.moved.length
  const pauses = finished.flatMap(({ pauseMicros }) => pauseMicros ?? [])
  const took = micros(isComplete ? lengthOf(finished) : null)
  return (
    <>
      <td class="num">
        {active === undefined ? took : active.isStuck ? <b class="warn">stuck</b> : 'in progress'}
      </td>
      <td class="num">
        {micros(isComplete && pauses.length === finished.length ? Math.max(...pauses) : null)}
      </td>
    </>
  )
}

const HISTORY_HEAD = [
  ['Number', 'num'],
  'Decided',
  'What',
  'Who',
  'Reason',
  'Groups',
  ['Moved', 'num'],
  ['Took', 'num'],
  ['Longest pause', 'num'],
] as const

function History(props: ConfigsModel & Named & { readonly canUndo: boolean }) {
  const { lines, older, newer, moves, archived, canUndo, names } = props
  return (
    <Panel title="History" note="a number opens its handoffs" class="config-history">
      {archived !== null && <ArchiveNote result={archived} />}
      <Table label="Configurations" head={canUndo ? [...HISTORY_HEAD, 'Undo'] : HISTORY_HEAD}>
        {lines.map(({ config, diff, changes }) => (
          <tr>
            <th scope="row" class="num">
              <a href={`/configs/${config.num}`}>{config.num}</a>
            </th>
            <td>
              <Time ms={config.at} text={time(config.at)} />
            </td>
            <td class="wrap">
              {changes.length > 0 ? changesText(changes, names) : changeSummary(config)}
            </td>
            <td>{visible(text(config.cause.actor))}</td>
            <td class="wrap">{visible(plainReason(text(config.cause.reason)))}</td>
            <td>
              <Groups config={config} shown={GROUPS_SHOWN} />
            </td>
            <td class="num">
              {diff === null ? (
                ''
              ) : (
                <a href={`/configs/${diff.from}..${diff.to}`}>
                  {plural(diff.moved.length, 'shard')}
                </a>
              )}
            </td>
            <HandoffCells diff={diff} moves={moves} archived={archived} />
            {canUndo && <td>{config.num > 0 && <UndoLink num={config.num} />}</td>}
          </tr>
        ))}
      </Table>
      <p class="buttons">
        {newer === null ? null : <a href={`/configs?to=${newer}`}>Newer</a>}
        {older === null ? null : <a href={`/configs?to=${older}`}>Older</a>}
      </p>
    </Panel>
  )
}

type Named = { readonly names: Names }

function changesText(changes: readonly string[], names: Names): string {
  return visible(changes.map(change => plainReplicaChange(change, names)).join(', '))
}

const GROUPS_SHOWN = 12

function Groups({
  config,
  shown = Number.POSITIVE_INFINITY,
}: {
  readonly config: ConfigView
  readonly shown?: number
}) {
  const gids = Object.keys(config.groups).map(Number)
  return (
    <>
      {gids.slice(0, shown).map(gid => (
        <>
          <GroupTag gid={gid} />{' '}
        </>
      ))}
      {gids.length > shown && (
        <a href={`/configs/${config.num}`}>{`and ${gids.length - shown} more`}</a>
      )}
    </>
  )
}

function changeSummary({ cause, num }: ConfigView): string {
  if (cause.op === 'move') return `shard ${text(cause.shard)} to group ${text(cause.gid)}`
  if (Array.isArray(cause.moves)) return plural(cause.moves.length, 'shard')
  if (cause.op === 'join' || cause.op === 'leave') return `group ${text(cause.gid)} ${cause.op}s`
  if (cause.op === 'rebuild') return 'shardmasters rebuilt'
  if (cause.op === 'recover' || cause.op === 'abandon')
    return `group ${text(cause.gid)} ${cause.op}ed`
  if (cause.op === 'rollback') return `group ${text(cause.gid)} was rolled back`
  if (cause.op === 'reopen') return 'lost shards begin empty'
  if (cause.op === 'address') return `replicas of group ${text(cause.gid)}`
  return num === 0 ? 'initial configuration' : (cancellationText(cause) ?? text(cause.op))
}

function text(value: unknown): string {
  return typeof value === 'string' || typeof value === 'number' ? String(value) : ''
}

type ConfigModel = {
  readonly config: ConfigView
  readonly latest: number
  readonly diff: ConfigDiff | null
  readonly moving: readonly TrackedHandoff[]
  /** Null unless the dashboard has lately seen one of the handoffs in progress. */
  readonly arrivals: Arrivals | null
  /** Groups that have not adopted this configuration; null unless it is the latest. */
  readonly behind: readonly number[] | null
  /** Groups of which no majority responds at the addresses of the latest configuration. */
  readonly silent: readonly string[]
  readonly changes: readonly string[]
  readonly unsettled: number
  /** Groups that have left and may be stopped. */
  readonly safe: readonly string[]
  readonly moves: readonly Move[]
  /** The finished handoffs; null if no shard moved, or the role may not read traces. */
  readonly archived: ArchiveResult<HandoffsAnswer> | null
  /** Set if this configuration requests a cancellation. */
  readonly cancellation: CancelResult | null
  /** The trace of the change and its handoffs; null for 0, or until a node names the cluster. */
  readonly traceId: string | null
}

export const configPage = page<ConfigModel>({
  path: '/configs/{num}',
  patterns: { num: 'at|[0-9]+' },
  role: 'monitor',
  section: 'configs',
  title: ({ config }) => `Configuration ${config.num}`,
  async load(context) {
    const num = wholeParam(numberOf(context), 0, Number.MAX_SAFE_INTEGER)
    if (num === null) return new Missing(404, 'The configuration number must be 0 or greater.')
    const view = await context.services.reader.current()
    const [config, before] = await fetchConfigs(context, num === 0 ? [0] : [num, num - 1])
    // For a number beyond the latest, a shardmaster returns the latest configuration.
    if (config?.num !== num) return new Missing(404, `There is no configuration ${num}.`)
    const latest = Math.max(config.num, view.config?.num ?? 0)
    const groups = groupsOf(view)
    const isLatest = num === latest
    const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
    const diff = before === undefined ? null : diffOf(before, config)
    const handoffs = context.services.reader.handoffs.list()
    const hasHandoffs = diff !== null && diff.moved.length > 0 && config.cause.op !== 'cancelled'
    const cluster = clusterOf(view.nodes)
    const moving = handoffs.filter(one => one.config === num)
    return {
      ...{ config, latest, diff },
      traceId: cluster === null || num === 0 ? null : configTraceId(cluster, num),
      moves: movesOf(handoffs, view).filter(({ open }) => open.some(one => one.config === num)),
      archived: hasHandoffs ? await searchHandoffs(context, { config: num }) : null,
      cancellation:
        config.cause.op === 'cancel'
          ? cancelResultOf(config, await configsAfter(context, num, latest), { handoffs, groups })
          : null,
      moving,
      arrivals: diff === null || moving.length === 0 ? null : arrivalsOf(diff, moving, view),
      behind: isLatest
        ? members.filter(({ configNum }) => (configNum ?? 0) < num).map(({ gid }) => gid)
        : null,
      silent: groups
        .filter(({ isMember, answering, majority }) => isLatest && isMember && answering < majority)
        .map(({ name }) => name),
      changes: replicaChanges(config, before),
      unsettled: new Set(
        groups
          .flatMap(({ held }) => held.filter(one => one.phase === 'awaited' || isOutgoing(one)))
          .map(({ shard }) => shard),
      ).size,
      safe: groups
        .filter(({ hasLeft, isSafeToStop }) => hasLeft && isSafeToStop)
        .map(({ name }) => name),
    }
  },
  view: (model, { services }, part) => (
    <>
      <div class="heading-row">
        <h1>{`Configuration ${model.config.num}`}</h1>
        {model.config.num > 0 && <UndoLink num={model.config.num} isButton />}
      </div>
      <Slider num={model.config.num} latest={model.latest} />
      {part('progress')}
      <Cause {...model} names={services.reader.names} />
      <Panel
        title="Shard map"
        note={model.diff === null ? undefined : `outlined shards moved in this configuration`}
      >
        <MapAt config={model.config} diff={model.diff} />
      </Panel>
      {model.diff === null ? null : (
        <Panel title="Changes">
          <DiffTable diff={model.diff} />
        </Panel>
      )}
      {part('handoffs')}
    </>
  ),
  parts: {
    progress: model => <Progress {...model} />,
    handoffs: (model, { services, query }) => {
      const address = { path: `/configs/${model.config.num}`, query }
      return (
        <>
          <OpenHandoffs {...model} address={address} />
          <FinishedHandoffs {...model} address={address} now={services.nowMs()} />
        </>
      )
    },
  },
})

function Cause({ config, diff, changes, names }: ConfigModel & Named) {
  return (
    <Panel title="Cause">
      <dl class="facts">
        <dt>What</dt>
        <dd>{visible(plainCause(causeText(config)))}</dd>
        {changes.length === 0 ? null : (
          <>
            <dt>Replicas</dt>
            <dd>{changesText(changes, names)}</dd>
          </>
        )}
        <dt>Decided</dt>
        <dd>{config.at > 0 ? <Time ms={config.at} text={`${time(config.at)} UTC`} /> : '–'}</dd>
        <dt>Moved</dt>
        <dd>{diff === null ? '–' : plural(diff.moved.length, 'shard')}</dd>
        <dt>Groups</dt>
        <dd>
          <Groups config={config} />
        </dd>
      </dl>
    </Panel>
  )
}

const MOVING_SHOWN = 100

type Addressed = { readonly address: Address }

/** The handoffs in progress, if `Moves` lists only some. */
function OpenHandoffs({ moves, moving, address }: ConfigModel & Addressed) {
  if (isListedWhole(moves)) return null
  const open = moving.filter(({ phase }) => phase !== 'arrived')
  return (
    <Panel title="All handoffs in progress">
      <Paged
        name="handoffs"
        rows={open}
        size={MOVING_SHOWN}
        address={address}
        view={shown => <HandoffList moving={shown} />}
      />
    </Panel>
  )
}

/** Without the archive's spans, lists the handoffs that the dashboard itself saw finish. */
function FinishedHandoffs({
  config,
  archived,
  moving,
  address,
  now,
}: ConfigModel & Addressed & { readonly now: number }) {
  const arrived = moving.filter(({ phase }) => phase === 'arrived')
  if (archived?.value?.handoffs.length) {
    const range = rangeOf(new URLSearchParams(), now, ARCHIVED_RANGE)
    return <HandoffTable found={archived} fields={{ config: config.num }} range={range} />
  }
  return (
    <>
      {archived !== null && <ArchiveNote result={archived} />}
      {archived?.problem === null && config.num > 1 && moving.length === 0 && (
        <Empty>
          The archive has no handoff of this configuration: its spans may have expired, or not have
          arrived yet.
        </Empty>
      )}
      {arrived.length > 0 && (
        <Panel title="Finished handoffs" note="only those that the dashboard saw in progress">
          <Paged
            name="arrivals"
            rows={arrived}
            size={MOVING_SHOWN}
            address={address}
            view={shown => <HandoffList moving={shown} label="Shards that arrived" />}
          />
        </Panel>
      )}
    </>
  )
}

function Progress(props: ConfigModel) {
  const { config, arrivals, behind, silent, unsettled, safe, moves, cancellation } = props
  return (
    <>
      {cancellation !== null && <Cancellation {...cancellation} />}
      {silent.map(name => (
        <Notice level="bad">{`No majority of ${name} responds at these addresses. Start the replicas there, or correct the addresses on the group's page.`}</Notice>
      ))}
      {behind === null || silent.length > 0 ? null : (
        <Settled behind={behind} unsettled={unsettled} num={config.num} />
      )}
      {safe.map(name => (
        <Notice level="note">{`${name} has left and no longer holds any shards: it is safe to stop its processes, unless agents run them and do so.`}</Notice>
      ))}
      {props.traceId !== null && (
        <Offer>
          <p class="trace-summary">
            <a href={`/traces/${props.traceId}`}>Trace of this change</a>
          </p>
        </Offer>
      )}
      {arrivals === null || arrivals.total === 0 ? null : (
        <Panel
          title="Handoffs"
          note={`${whole(arrivals.arrived)} of ${whole(arrivals.total)} arrived`}
        >
          <progress
            class="wide"
            max={arrivals.total}
            value={arrivals.arrived}
            aria-label="shards that arrived"
          />
        </Panel>
      )}
      <Moves moves={moves} />
    </>
  )
}

function Settled({
  behind,
  unsettled,
  num,
}: {
  readonly behind: readonly number[]
  readonly unsettled: number
  readonly num: number
}) {
  if (behind.length > 0) {
    return (
      <Notice level="note">{`${plural(behind.length, 'group has', 'groups have')} not adopted configuration ${num} yet: ${ranges(behind)}.`}</Notice>
    )
  }
  if (unsettled > 0)
    return (
      <Notice level="note">{`${plural(unsettled, 'shard is', 'shards are')} in transit.`}</Notice>
    )
  return <Notice level="ok">Settled: every shard is where this configuration puts it.</Notice>
}

/** The number in `/configs/5`, or in the slider's `/configs/at?num=5`. */
function numberOf({ params, query }: PageContext): string | null | undefined {
  return params.num === 'at' ? query.get('num') : params.num
}

type CompareModel = {
  readonly before: ConfigView
  readonly after: ConfigView
  readonly diff: ConfigDiff
}

/** Serves `/configs/3..7`, and the form's `/configs/compare?a=3&b=7`. */
export const comparePage = page<CompareModel>({
  path: '/configs/{pair}',
  patterns: { pair: 'compare|[^/.]*[.][.][^/]*' },
  role: 'monitor',
  section: 'configs',
  title: ({ diff }) => `Configurations ${diff.from} and ${diff.to}`,
  load: async context =>
    (await comparison(context)) ??
    new Missing(404, 'Specify two configurations, for example 3..7.'),
  json: ({ diff }) => diff,
  view: ({ before, after, diff }) => (
    <>
      <h1>{`Configurations ${diff.from} and ${diff.to}`}</h1>
      <Panel title="Difference" note={`${plural(diff.moved.length, 'shard')} moved`}>
        <DiffTable diff={diff} />
      </Panel>
      <div class="halves">
        <Panel title={`At ${before.num}`} note={visible(plainCause(causeText(before)))}>
          <MapAt config={before} diff={null} />
        </Panel>
        <Panel title={`At ${after.num}`} note={visible(plainCause(causeText(after)))}>
          <MapAt config={after} diff={diff} />
        </Panel>
      </div>
    </>
  ),
})

async function comparison(context: PageContext): Promise<CompareModel | Missing | null> {
  const text = context.params.pair ?? ''
  const match = /^(\d{1,15})\.\.(\d{1,15})$/.exec(
    text === 'compare' ? `${context.query.get('a')}..${context.query.get('b')}` : text,
  )
  if (match === null) return null
  const [low, high] = [Number(match[1]), Number(match[2])].sort((one, other) => one - other)
  const [before, after] = await fetchConfigs(context, [low ?? 0, high ?? 0])
  if (before === undefined || after === undefined)
    return new Missing(404, 'One of these configurations does not exist.')
  return { before, after, diff: diffOf(before, after) }
}

/** Fetches these configurations in order, omitting those that do not exist. */
export async function fetchConfigs(
  { services, session }: PageContext,
  nums: readonly number[],
): Promise<readonly ConfigView[]> {
  const { configs: cache } = services.clients.of(session.token)
  for (const known of services.reader.view.recent) cache.put(known)
  const found = await Promise.all(nums.map(num => cache.get(num)))
  return found.filter(config => config !== null)
}

/** Fetches the configurations that may record the result of a cancellation requested in `num`. */
function configsAfter(
  context: PageContext,
  num: number,
  latest: number,
): Promise<readonly ConfigView[]> {
  const length = Math.min(latest - num, CANCEL_RESULTS_MAX)
  return fetchConfigs(
    context,
    Array.from({ length }, (_, index) => num + 1 + index),
  )
}

/**
 * Fetches `count` configurations from `top` downwards, skipping the gaps that rebuilds leave in the
 * numbers. `above` is the first number of the next newer page.
 */
async function historyPage(
  context: PageContext,
  top: number,
  count: number,
): Promise<{ readonly found: readonly ConfigView[]; readonly above: number }> {
  const nums = Array.from({ length: Math.min(count, top + 1) }, (_, index) => top - index)
  const found = await fetchConfigs(context, nums)
  if (found.length === nums.length) return { found, above: top + count - 1 }
  const all = await context.services.clients
    .of(context.session.token)
    .shardmasters.history(HISTORY_MAX)
  const older = all.filter(({ num }) => num <= top)
  const above = all[Math.max(0, all.length - older.length - count + 1)]?.num ?? top
  return { found: older.length > found.length ? older.slice(0, count) : found, above }
}
