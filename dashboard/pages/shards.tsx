// The shard map, the busiest shards and keys, and a page for each shard. Key names are fetched with
// the viewer's token, and are never recorded.

import type { BalancerReport } from '../../ops/cluster-state/balancer.ts'
import { keysOf } from '../../ops/cluster-state/node-status.ts'
import { readTop, type Top } from '../../ops/cluster-state/top.ts'
import { SHARD_EXACT_KEYS } from '../../server/base/limits.ts'
import {
  emptyStats,
  FIGURES,
  figureText,
  TOP_LIMIT,
} from '../../server/telemetry/keys/key-report.ts'
import { type GroupView, groupsOf } from '../model/groups.ts'
import { isResponding } from '../model/node-status.ts'
import { wholeParam } from '../model/params.ts'
import { type Cell, cellsOf } from '../model/shard-cells.ts'
import { readLoad, scrapedLoad } from '../model/shard-load.ts'
import { Missing, type PageContext, page } from '../page.ts'
import { BalancerPanel, BalancerState, balancerIn } from '../views/balancer-panel.tsx'
import { bytes, plural } from '../views/format.ts'
import { Empty, GroupTag, Panel, Table } from '../views/layout.tsx'
import { Offer } from '../views/offer.tsx'
import { NAMED_MAX, shardMap } from '../views/shard-map.ts'
import { FIGURE_TITLES, NO_REPORT, TopKeys } from '../views/top-keys.tsx'

type ShardsModel = {
  readonly top: Top
  readonly owners: readonly number[]
  readonly cells: readonly Cell[]
  readonly balancer: BalancerReport | null
}

type ShardModel = {
  readonly shard: number
  /** The shard's owner in the latest configuration; 0 if it has none. */
  readonly gid: number
  readonly isPinned: boolean
  readonly isServed: boolean
  readonly state: string
  readonly size: { readonly keys: number; readonly bytes: number } | null
  readonly top: Top
}

/** The map of more shards fills the screen, and would hide the hot keys that findings link to. */
const MAP_FIRST_MAX = 256
const NODE_TIMEOUT_MS = 1_500
const NO_CONFIG = new Missing(503, 'No configuration is loaded yet: check the shardmasters.')

export const shardsPage = page<ShardsModel>({
  path: '/shards',
  role: 'reader',
  section: 'shards',
  title: () => 'Shards',
  async load(context) {
    const view = await context.services.reader.current()
    const groups = groupsOf(view).filter(({ assigned, held }) => assigned.length + held.length > 0)
    const owners = view.config?.shards ?? []
    const balancer = balancerIn(context.services.reader.fleet)
    const load =
      owners.length > NAMED_MAX ? scrapedLoad(context.services.reader) : readLoad(context)
    const [top, rates] = await Promise.all([topOf(context, groups), load])
    return { top, owners, cells: cellsOf(owners, groups, rates), balancer }
  },
  json: ({ top, balancer }) => ({ ...top, balancer }),
  view: ({ owners }, { services }, part) => (
    <>
      <h1>Shards</h1>
      {owners.length <= MAP_FIRST_MAX && part('map')}
      <BalancerPanel fleet={services.reader.fleet}>{part('balancer')}</BalancerPanel>
      {part('keys')}
      {part('shards')}
      <form class="row" method="get" action="/shards/find">
        <label>
          Any other shard
          <input name="shard" type="number" min={0} max={Math.max(0, owners.length - 1)} required />
        </label>
        <button type="submit">Open</button>
      </form>
      {owners.length > MAP_FIRST_MAX && part('map')}
    </>
  ),
  parts: {
    keys: ({ top }) => <TopKeys top={top} hasShardColumn={true} />,
    map: ({ cells }) => (
      <Panel
        title="Placement"
        note={cells.length === 0 ? 'no configuration is loaded yet' : plural(cells.length, 'shard')}
      >
        {shardMap({ cells, href: shard => `/shards/${shard}` })}
      </Panel>
    ),
    shards: model => <Busiest {...model} />,
    balancer: (_model, { services }) => (
      <BalancerState fleet={services.reader.fleet} nowMs={services.nowMs()} />
    ),
  },
})

export const shardPage = page<ShardModel>({
  path: '/shards/{shard}',
  role: 'reader',
  section: 'shards',
  title: ({ shard }) => `Shard ${shard}`,
  isReloading: true,
  async load(context) {
    const { services, params, query } = context
    const view = await services.reader.current()
    if (view.config === null) return NO_CONFIG
    const { shards, pinned = [] } = view.config
    // A form without scripts can only put the number into the query.
    const given = params.shard === 'find' ? query.get('shard') : params.shard
    const shard = wholeParam(given, 0, shards.length - 1)
    if (shard === null) return new Missing(404, `Shards are numbered 0 to ${shards.length - 1}.`)
    const gid = shards[shard] ?? 0
    const groups = groupsOf(view).filter(
      group => group.gid === gid || group.held.some(one => one.shard === shard),
    )
    const top = await topOf(context, groups, shard)
    return { shard, gid, isPinned: pinned.includes(shard), ...placementOf(shard, gid, groups), top }
  },
  view: (model, _context, part) => (
    <>
      <h1>{`Shard ${model.shard}`}</h1>
      {part('facts')}
      {part('keys')}
      <Links {...model} />
    </>
  ),
  parts: {
    facts: model => <ShardDetails {...model} />,
    keys: ({ top }) => <TopKeys top={top} hasShardColumn={false} />,
  },
})

/** Reads the busiest keys and shards, skipping the nodes that are known to be down. */
async function topOf(
  { services, session }: PageContext,
  groups: readonly GroupView[],
  shard?: number,
): Promise<Top> {
  const nodes = groups.flatMap(({ gid, replicas }) => (gid === 0 ? [] : replicas))
  const call = {
    connections: services.connections,
    token: session.token,
    timeoutMs: NODE_TIMEOUT_MS,
  }
  const urls = nodes.filter(isResponding).map(({ url }) => url)
  const top = await readTop(urls, { limit: TOP_LIMIT, shard }, call)
  const down = nodes
    .filter(node => !isResponding(node))
    .map(({ url }) => ({ url, error: 'it does not respond' }))
  return { ...top, missing: [...top.missing, ...down] }
}

function placementOf(
  shard: number,
  owner: number,
  groups: readonly GroupView[],
): Pick<ShardModel, 'isServed' | 'state' | 'size'> {
  const copies = groups.flatMap(group =>
    group.held.filter(one => one.shard === shard).map(one => ({ ...one, group })),
  )
  const inPhase = (wanted: string) => copies.find(({ phase }) => phase === wanted)
  const copy = inPhase('serving') ?? inPhase('leaving')
  const size = copy === undefined ? null : { keys: keysOf(copy), bytes: copy.bytes }
  const unavailable = (why: string) => ({ isServed: false, state: `unavailable: ${why}`, size })
  if (owner === 0) return unavailable('no group owns it')
  if (copy === undefined) {
    return unavailable(
      `no replica of group ${inPhase('awaited')?.peer ?? owner} reports that it has the shard`,
    )
  }
  const { gid, leader, voting, majority } = copy.group
  if (copy.isSuspended) return unavailable('it is suspended until a recovery has finished')
  if (copy.isLost) return unavailable('its data was lost; restore or reopen it')
  if (voting < majority) return unavailable(`group ${gid} has lost its majority`)
  if (leader === null) return unavailable(`group ${gid} has no leader`)
  if (copy.phase === 'leaving')
    return unavailable(`group ${gid} is handing it over to group ${copy.peer}`)
  const move = gid === owner ? '' : ` of group ${gid}, until it has moved to group ${owner}`
  return { isServed: true, state: `served by ${leader.name}${move}`, size }
}

function ShardDetails({ gid, isPinned, isServed, state, size, top }: ShardModel) {
  const { reads, writes } = top.shards[0] ?? emptyStats()
  const about = size !== null && size.keys >= SHARD_EXACT_KEYS ? 'about ' : ''
  return (
    <Panel title="Placement and load">
      <dl class="facts">
        <dt>Group</dt>
        <dd>
          <GroupTag gid={gid} />
          {isPinned ? ' pinned: joins, leaves and balancing do not move it' : ''}
        </dd>
        <dt>State</dt>
        <dd class={isServed ? '' : 'bad'}>{state}</dd>
        <dt>Size</dt>
        <dd>
          {size === null ? 'unknown' : `${about}${plural(size.keys, 'key')}, ${bytes(size.bytes)}`}
        </dd>
        <dt>Load</dt>
        <dd>
          {top.nodes === 0
            ? 'unknown'
            : `${figureText(reads)} reads and ${figureText(writes)} writes per second${top.missing.length > 0 ? ' on the nodes that respond' : ''}`}
        </dd>
      </dl>
    </Panel>
  )
}

function Links({ shard, gid, isPinned }: ShardModel) {
  const pin = `/reconfigure/plan?op=move&gid=${gid}&shard=${shard}&pin=${isPinned ? 'no' : 'yes'}`
  return (
    <p>
      <a href={`/requests?shard=${shard}`}>Slow and failed requests</a>
      {' · '}
      <a href={`/configs?show=handoffs&shard=${shard}`}>Past moves</a>
      {gid !== 0 ? (
        <Offer>
          {' · '}
          <a href={`/reconfigure?shard=${shard}`}>Move this shard</a>
          {' · '}
          <a href={pin}>{isPinned ? 'Unpin it' : 'Pin it'}</a>
          {' · '}
          <a href="/reconfigure/plan?op=balance&by=load&pin=yes">Plan a balance by load</a>
        </Offer>
      ) : null}
    </p>
  )
}

function Busiest({ top, owners }: ShardsModel) {
  const figures = FIGURES.map(name => [FIGURE_TITLES[name], 'num'] as const)
  return (
    <Panel title="Busiest shards" note={`last ${top.seconds} s, sampled`}>
      {top.shards.length === 0 ? (
        <Empty>{top.nodes === 0 ? NO_REPORT : 'No operations.'}</Empty>
      ) : (
        <Table label="Busiest shards" head={['Shard', 'Group', ...figures]}>
          {top.shards.map(row => (
            <tr>
              <th scope="row">
                <a href={`/shards/${row.shard}`}>{row.shard}</a>
              </th>
              <td>
                <GroupTag gid={owners[row.shard] ?? 0} />
              </td>
              {FIGURES.map(name => (
                <td class="num">{figureText(row[name])}</td>
              ))}
            </tr>
          ))}
        </Table>
      )}
    </Panel>
  )
}
