// All nodes, worst first, with the figures that findings are based on.

import type { Finding } from '../../ops/health/verdict.ts'
import { groupName, groupsOf } from '../model/groups.ts'
import { rankNodes } from '../model/node-ranking.ts'
import { type NodeRow, nodeRows } from '../model/node-rows.ts'
import { isResponding } from '../model/node-status.ts'
import { wholeParam } from '../model/params.ts'
import { Missing, page } from '../page.ts'
import { Findings } from '../views/findings.tsx'
import { whole } from '../views/format.ts'
import { Panel } from '../views/layout.tsx'
import { NodeColumns, NodeTable } from '../views/node-table.tsx'

type NodesModel = {
  readonly at: number
  /** Null: all groups. */
  readonly gid: number | null
  readonly total: number
  readonly responding: number
  readonly findings: readonly Finding[]
  readonly nodes: readonly NodeRow[]
}

/** The table is sent again with every poll. */
const NODES_SHOWN = 200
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
    const { health } = services.reader
    const { findings, notes } = await health.current()
    const ranked = rankNodes(view.nodes, groups, health.replicas(view), [
      ...findings,
      ...notes,
    ]).filter(({ group }) => gid === null || group?.gid === gid)
    const urls = new Set(ranked.map(({ node }) => node.url))
    return {
      at: view.at,
      gid,
      total: ranked.length,
      responding: ranked.filter(({ node }) => isResponding(node)).length,
      findings: findings.filter(
        ({ level, nodes }) => level === 'unknown' || nodes.some(url => urls.has(url)),
      ),
      nodes: nodeRows(ranked.slice(0, NODES_SHOWN), services),
    }
  },
  view: (model, _context, part) => (
    <>
      <h1>{titleOf(model)}</h1>
      {part('findings')}
      {(model.gid !== null || model.total > NODES_SHOWN) && <GroupFilter gid={model.gid} />}
      {part('nodes')}
      <NodeColumns />
    </>
  ),
  parts: {
    findings: ({ findings }) => {
      const more = { text: 'The overview lists further findings.', href: '/' }
      return (
        <Findings
          findings={findings.slice(0, FINDINGS_SHOWN)}
          notes={findings.length > FINDINGS_SHOWN ? [more] : []}
        />
      )
    },
    nodes: ({ nodes, total, responding, at }) => (
      <Panel
        title={`${whole(responding)} of ${whole(total)} respond`}
        note={total > nodes.length ? `the worst ${nodes.length}` : 'worst first'}
        class="nodes"
      >
        <NodeTable rows={nodes} at={at} />
      </Panel>
    ),
  },
})

function titleOf({ gid }: NodesModel): string {
  return gid === null ? 'Nodes' : `Nodes: ${groupName(gid)}`
}

function GroupFilter({ gid }: { readonly gid: number | null }) {
  return (
    <form class="row" method="get" action="/nodes">
      <label>
        Group (empty: all)
        <input name="gid" type="number" min={0} value={gid ?? ''} />
      </label>
      <button type="submit">Show</button>
    </form>
  )
}
