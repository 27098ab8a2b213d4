// The numbered configurations: the time line, each one by itself with how far its shards are, and any
// two side by side.

import { cancellationText, replicaChanges } from '../../ops/views/change-details.ts'
import { HISTORY_MAX } from '../../server/base/limits.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { type ConfigDiff, diffOf } from '../model/config-diff.ts'
import { groupsOf, isOutgoing } from '../model/groups.ts'
import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import { causeText } from '../model/observations.ts'
import { wholeParam } from '../model/params.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { DiffTable, MapAt, Slider } from '../views/config-views.tsx'
import { plural, time, whole } from '../views/format.ts'
import { HandoffList } from '../views/handoff-list.tsx'
import { visible } from '../views/html.ts'
import { GroupTag, Notice, Panel, Table, Time } from '../views/layout.tsx'

const PAGE = 25
/** Configurations of very many shards are large, and each line needs the one before as well. */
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

export const configs = page<HistoryModel>({
  path: '/configs',
  role: 'monitor',
  section: 'configs',
  title: () => 'Configurations',
  isReloading: true,
  async load(context) {
    const { config: latest } = await context.services.reader.current()
    if (latest === null)
      return new Missing(
        503,
        'Cannot read the configuration from any shardmaster. Check the shardmasters on the Groups page.',
      )
    const count = latest.shards.length > 1_000 ? PAGE_LARGE : PAGE
    const top = Math.min(
      latest.num,
      wholeParam(context.query.get('to'), 0, latest.num) ?? latest.num,
    )
    const { found, above } = await downFrom(context, top, count + 1)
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
  },
  json: ({ latest, lines, older, newer }) => ({
    latest,
    older,
    newer,
    configs: lines.map(({ config: { shards: _, ...config }, diff }) => ({ ...config, diff })),
  }),
  view: (model, _context, part) => (
    <>
      <h1>Configurations</h1>
      <form class="row" method="get" action="/configs/compare">
        <label>
          Compare
          <input
            name="a"
            inputmode="numeric"
            required
            value={Math.max(0, model.latest - 1)}
            size={6}
          />
        </label>
        <label>
          with
          <input name="b" inputmode="numeric" required value={model.latest} size={6} />
        </label>
        <button type="submit">Compare</button>
        <a href={`/configs/${model.latest}`}>Browse the history</a>
      </form>
      {part('history')}
    </>
  ),
  parts: { history: model => <History {...model} /> },
})

function History({ lines, older, newer }: HistoryModel) {
  return (
    <Panel title="Timeline" note="newest first">
      <Table
        label="Configurations"
        head={[
          ['Number', 'num'],
          'Decided (UTC)',
          'What',
          'Who',
          'Reason',
          'Groups',
          ['Moved', 'num'],
        ]}
      >
        {lines.map(({ config, diff, changes }) => (
          <tr>
            <th scope="row" class="num">
              <a href={`/configs/${config.num}`}>{config.num}</a>
            </th>
            <td>
              <Time ms={config.at} text={time(config.at)} />
            </td>
            <td class="wrap">{changes.length > 0 ? visible(changes.join(', ')) : what(config)}</td>
            <td>{visible(text(config.cause.actor))}</td>
            <td class="wrap">{visible(text(config.cause.reason))}</td>
            <td>
              <Groups config={config} />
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

const TAGS = 12

function Groups({ config }: { readonly config: ConfigView }) {
  const gids = Object.keys(config.groups).map(Number)
  return (
    <>
      {gids.slice(0, TAGS).map(gid => (
        <>
          <GroupTag gid={gid} />{' '}
        </>
      ))}
      {gids.length > TAGS ? `and ${gids.length - TAGS} more` : ''}
    </>
  )
}

function what({ cause, num }: ConfigView): string {
  if (cause.op === 'move') return `shard ${text(cause.shard)} to group ${text(cause.gid)}`
  if (Array.isArray(cause.moves)) return plural(cause.moves.length, 'shard')
  if (cause.op === 'join' || cause.op === 'leave') return `group ${text(cause.gid)} ${cause.op}s`
  if (cause.op === 'rebuild') return 'shardmasters rebuilt'
  if (cause.op === 'recover' || cause.op === 'abandon')
    return `group ${text(cause.gid)} ${cause.op}ed`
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
  /** Groups that had not adopted it when last asked; null: it is not the latest. */
  readonly behind: readonly number[] | null
  /** Groups of which no majority responds at the addresses of the latest configuration. */
  readonly silent: readonly string[]
  readonly changes: readonly string[]
  readonly unsettled: number
  readonly safe: readonly string[]
}

export const configPage = page<ConfigModel>({
  path: '/configs/{num}',
  fits: ({ num = '' }) => num === 'at' || !/\D/.test(num),
  role: 'monitor',
  section: 'configs',
  title: ({ config }) => `Configuration ${config.num}`,
  async load(context) {
    const num = wholeParam(numberOf(context), 0, Number.MAX_SAFE_INTEGER)
    if (num === null) return new Missing(404, 'The configuration number must be 0 or greater.')
    const view = await context.services.reader.current()
    const [config, before] = await byNumber(context, num === 0 ? [0] : [num, num - 1])
    // For a number beyond the latest, a shardmaster tells the latest.
    if (config?.num !== num) return new Missing(404, `There is no configuration ${num}.`)
    const latest = Math.max(config.num, view.config?.num ?? 0)
    const groups = groupsOf(view)
    const isLatest = num === latest
    const members = groups.filter(({ gid, isMember }) => gid > 0 && isMember)
    return {
      config,
      latest,
      diff: before === undefined ? null : diffOf(before, config),
      moving: context.services.reader.handoffs.list(num),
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
  view: (model, _context, part) => (
    <>
      <h1>{`Configuration ${model.config.num}`}</h1>
      <Slider num={model.config.num} latest={model.latest} />
      {part('progress')}
      <Facts {...model} />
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
    </>
  ),
  parts: { progress: model => <Progress {...model} /> },
})

function Facts({ config, diff, changes }: ConfigModel) {
  return (
    <Panel title="Cause">
      <dl class="facts">
        <dt>What</dt>
        <dd>{visible(causeText(config))}</dd>
        {changes.length === 0 ? null : (
          <>
            <dt>Replicas</dt>
            <dd>{visible(changes.join(', '))}</dd>
          </>
        )}
        <dt>Decided</dt>
        <dd>
          <Time ms={config.at} text={`${time(config.at)} UTC`} />
        </dd>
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

function Progress({ config, moving, behind, silent, unsettled, safe }: ConfigModel) {
  const open = moving.filter(({ phase }) => phase !== 'arrived')
  return (
    <>
      {silent.map(name => (
        <Notice level="bad">{`No majority of ${name} responds at these addresses. Start the replicas there, or correct the addresses on the group's page.`}</Notice>
      ))}
      {behind === null || silent.length > 0 ? null : (
        <Settled behind={behind} unsettled={unsettled} num={config.num} />
      )}
      {safe.map(name => (
        <Notice level="note">{`${name} has left and no longer holds any shards: it is safe to stop its processes.`}</Notice>
      ))}
      {moving.length === 0 ? null : (
        <Panel
          title="Handoffs"
          note={`${whole(moving.length - open.length)} of ${whole(moving.length)} arrived`}
        >
          <progress
            class="wide"
            max={moving.length}
            value={moving.length - open.length}
            aria-label="shards that arrived"
          />
          <HandoffList moving={moving.slice(0, MOVING_SHOWN)} />
        </Panel>
      )}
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
      <Notice level="note">{`${plural(behind.length, 'group has', 'groups have')} not adopted configuration ${num} yet: ${behind.slice(0, 20).join(', ')}.`}</Notice>
    )
  }
  if (unsettled > 0)
    return (
      <Notice level="note">{`${plural(unsettled, 'shard is', 'shards are')} in transit.`}</Notice>
    )
  return <Notice level="ok">Settled: every shard is where this configuration puts it.</Notice>
}

/** `/configs/5`; the slider asks for `/configs/at?num=5`. */
function numberOf({ params, query }: PageContext): string | null | undefined {
  return params.num === 'at' ? query.get('num') : params.num
}

type CompareModel = {
  readonly before: ConfigView
  readonly after: ConfigView
  readonly diff: ConfigDiff
}

/** `/configs/3..7`; the form asks for `/configs/compare?a=3&b=7`. */
export const comparePage = page<CompareModel>({
  path: '/configs/{pair}',
  fits: ({ pair = '' }) => pair === 'compare' || pair.includes('..'),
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
        <Panel title={`At ${before.num}`} note={visible(causeText(before))}>
          <MapAt config={before} diff={null} />
        </Panel>
        <Panel title={`At ${after.num}`} note={visible(causeText(after))}>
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
  const [before, after] = await byNumber(context, [low ?? 0, high ?? 0])
  if (before === undefined || after === undefined)
    return new Missing(404, 'One of these configurations does not exist.')
  return { before, after, diff: diffOf(before, after) }
}

/** As many as there are, in the order of the numbers. */
async function byNumber(
  { services, session }: PageContext,
  nums: readonly number[],
): Promise<readonly ConfigView[]> {
  const { configs: cache } = services.clients.of(session.token)
  for (const known of services.reader.view.recent) cache.put(known)
  const found = await Promise.all(nums.map(num => cache.get(num)))
  return found.filter(config => config !== null)
}

/** Newest first, across the gaps that rebuilds have left. `above`: the top of the page before. */
async function downFrom(
  context: PageContext,
  top: number,
  count: number,
): Promise<{ readonly found: readonly ConfigView[]; readonly above: number }> {
  const nums = Array.from({ length: Math.min(count, top + 1) }, (_, index) => top - index)
  const found = await byNumber(context, nums)
  if (found.length === nums.length) return { found, above: top + count - 1 }
  const all = await context.services.clients
    .of(context.session.token)
    .shardmasters.history(HISTORY_MAX)
  const older = all.filter(({ num }) => num <= top)
  const above = all[Math.max(0, all.length - older.length - count + 1)]?.num ?? top
  return { found: older.length > found.length ? older.slice(0, count) : found, above }
}
