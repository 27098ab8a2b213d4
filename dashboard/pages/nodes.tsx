// The groups with their nodes, worst first, and the measurements that findings are based on.

import type { Finding } from '../../ops/monitoring/alerts/findings/verdict.ts'
import type { DefragRun } from '../model/defragmenter.ts'
import { type GroupView, groupName, groupsOf } from '../model/groups.ts'
import { type RankedNode, rankNodes } from '../model/node-ranking.ts'
import { type NodeRow, nodeRows } from '../model/node-rows.ts'
import { isResponding } from '../model/node-status.ts'
import { wholeParam } from '../model/params.ts'
import { type Store, storesOf } from '../model/stores.ts'
import { Missing, page } from '../page.ts'
import { Findings } from '../views/findings.tsx'
import { plural, whole } from '../views/format.ts'
import { GroupTable } from '../views/group-table.tsx'
import { visible } from '../views/html.ts'
import { Empty, Panel } from '../views/layout.tsx'
import { NodeColumns, NodeTable } from '../views/node-table.tsx'
import { SPACE_ID, SpacePanel, SpaceState } from '../views/space-panel.tsx'

type NodesModel = {
  readonly at: number
  /** The filters; null selects all. */
  readonly gid: number | null
  readonly machine: string | null
  readonly total: number
  readonly responding: number
  readonly findings: readonly Finding[]
  /** The worst nodes, for the JSON form. */
  readonly nodes: readonly NodeRow[]
  /** The nodes that get a row on the page. */
  readonly expanded: readonly NodeRow[]
  readonly groups: readonly GroupView[]
  readonly stores: readonly Store[]
  /** The latest defragmentation that was started on this dashboard. */
  readonly defragmentation: DefragRun | null
}

/** The table is sent again with every poll, so its size is bounded. */
const NODES_MAX = 200
/** With more nodes, a healthy group takes one line. */
const NODES_AT_A_GLANCE = 40
const GROUPS_EXPANDED = 20
const FINDINGS_SHOWN = 3

export const nodesPage = page<NodesModel>({
  path: '/nodes',
  role: 'monitor',
  section: 'nodes',
  title: titleOf,
  isReloading: true,
  async load({ services, query }) {
    const view = await services.reader.current()
    const groups = groupsOf(view)
    const gid = wholeParam(query.get('gid'), 0, Number.MAX_SAFE_INTEGER)
    if (query.get('gid') && !groups.some(group => group.gid === gid))
      return new Missing(404, 'There is no such group.')
    const { health, names } = services.reader
    const machine = query.get('machine')?.trim() || null
    const { findings, notes } = await health.current()
    const ranked = rankNodes(view.nodes, groups, health.replicas(view), [...findings, ...notes])
      .filter(({ group }) => gid === null || group?.gid === gid)
      .filter(({ node }) => machine === null || names.machine(node.url) === machine)
    if (machine !== null && ranked.length === 0)
      return new Missing(404, 'No such node runs on that machine.')
    const selected = new Set(ranked.map(({ group }) => group))
    const urls = new Set(ranked.map(({ node }) => node.url))
    return {
      at: view.at,
      gid,
      machine,
      total: ranked.length,
      responding: ranked.filter(({ node }) => isResponding(node)).length,
      findings: findings.filter(
        ({ level, nodes, symptoms }) =>
          level === 'unknown' ||
          [...nodes, ...symptoms.flatMap(one => one.nodes)].some(url => urls.has(url)),
      ),
      nodes: nodeRows(ranked.slice(0, NODES_MAX), services),
      expanded: nodeRows(toExpand(ranked), services),
      groups: groups.filter(group => selected.has(group)),
      stores: storesOf(services.reader, { gid, machine }),
      defragmentation: services.defragmenter.run,
    }
  },
  json: ({ expanded: _rows, groups: _groups, stores, ...model }) => ({
    ...model,
    stores: stores.slice(0, NODES_MAX),
  }),
  view: (model, _context, part) => (
    <>
      <div class="title-row">
        <h1>{titleOf(model)}</h1>
        <div class="buttons">
          <a class="button" href={`#${SPACE_ID}`}>
            Disk space
          </a>
          <a class="button" href="/upgrade">
            Releases and upgrade
          </a>
        </div>
      </div>
      {part('findings')}
      <Filters {...model} />
      {part('nodes')}
      <NodeColumns />
      <SpacePanel {...model}>{part('space')}</SpacePanel>
    </>
  ),
  parts: {
    space: ({ stores, defragmentation }) => <SpaceState stores={stores} run={defragmentation} />,
    findings: ({ findings }) => {
      const more = { text: 'The overview lists further findings.', href: '/' }
      return (
        <Findings
          findings={findings.slice(0, FINDINGS_SHOWN)}
          notes={findings.length > FINDINGS_SHOWN ? [more] : []}
        />
      )
    },
    nodes: ({ expanded, groups, total, responding, at }, { services }) => {
      const others = groups.filter(({ gid }) => !expanded.some(row => row.gid === gid))
      return (
        <>
          <Panel
            title={`${whole(responding)} of ${whole(total)} respond`}
            note={
              total > expanded.length ? 'groups that need attention, worst first' : 'worst first'
            }
            class="nodes"
          >
            {expanded.length === 0 ? (
              <Empty>No node needs attention.</Empty>
            ) : (
              <NodeTable rows={expanded} groups={groups} at={at} />
            )}
          </Panel>
          {others.length > 0 && (
            <Panel
              title={plural(others.length, expanded.length === 0 ? 'group' : 'other group')}
              note="open one for its nodes"
            >
              <GroupTable groups={others} reader={services.reader} at={at} />
            </Panel>
          )}
        </>
      )
    },
  },
})

/** The nodes that get a row: all of a short list, or else those of the worst groups in trouble. */
function toExpand(ranked: readonly RankedNode[]): readonly RankedNode[] {
  if (ranked.length <= NODES_AT_A_GLANCE) return ranked
  const troubled = ranked.filter(
    ({ node, problems }) => problems.length > 0 || !isResponding(node) || !node.status?.isReady,
  )
  const worst = [...new Set(troubled.map(({ group }) => group))].slice(0, GROUPS_EXPANDED)
  return ranked.filter(({ group }) => worst.includes(group)).slice(0, NODES_MAX)
}

function titleOf({ gid, machine }: NodesModel): string {
  const title = machine === null ? 'Nodes' : `Nodes on ${visible(machine)}`
  return gid === null ? title : `${title}: ${groupName(gid)}`
}

function Filters({ gid, machine, total }: NodesModel) {
  if (gid === null && machine === null && total <= NODES_AT_A_GLANCE) return null
  return (
    <form class="row" method="get" action="/nodes">
      <label>
        Group
        <input name="gid" inputmode="numeric" size={6} placeholder="all" value={gid ?? ''} />
      </label>
      <label>
        Machine
        <input name="machine" size={14} placeholder="all" value={machine ?? ''} />
      </label>
      <button type="submit">Show</button>
    </form>
  )
}
