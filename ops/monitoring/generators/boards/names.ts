// Gives series the names that the dashboard and the logs use, such as `kv1-m2` and `shardmasters`.
// Metrics carry only ids, so a query is extended with each label of NAMINGS that its panel shows.

import type { Board, Panel, Query } from '../board.ts'
import { inCluster } from '../query.ts'

const IDS = 'role, group, replica'
const PEER_IDS = 'role, group, peer'
/** A node without --name reports its listen address, which may be the same on all machines. */
const RUNNING = inCluster('node_info', 'name!~".*:[0-9]+"')
/** A dead node reports no name, so it keeps its last one for a while. */
const RECENT = `last_over_time(${RUNNING}[6h]) and on (instance, ${IDS}) ${inCluster('up')}`
const ADDRESSES = `label_join(${inCluster('up')} ^ 0, "name", " ", "role", "instance")`
const LIVE_NAMES = firstOf(RUNNING, ADDRESSES)
const ALL_NAMES = firstOf(RUNNING, RECENT, ADDRESSES)

/** Label → the expression that adds it. None of them drops a series or changes a value. */
const NAMINGS: Readonly<Record<string, (expr: string, panel: Panel) => string>> = {
  name: (expr, { kind }) => {
    const named = `(${expr}) * on (${IDS}) group_left (name) ${kind === 'lines' ? LIVE_NAMES : ALL_NAMES}`
    // A table also has rows that concern no node, and shows the highest values first.
    return kind === 'table' ? `sort_desc(${named} or on (${IDS}) (${expr}))` : named
  },
  peer_name: expr => {
    const named = `(${expr}) * on (${PEER_IDS}) group_left (name) label_join(${ALL_NAMES}, "peer", "", "replica")`
    // A replica that is being removed is a peer and no scrape target.
    const numbered = `label_join(${expr}, "peer_name", "/", "group", "peer")`
    return `label_join(${named}, "peer_name", "", "name") or on (${PEER_IDS}) ${numbered}`
  },
  group_name: expr => groupNamed(expr, { from: 'group', to: 'group_name' }),
  probed_name: expr => groupNamed(expr, { from: 'probed_group', to: 'probed_name' }),
  program: expr =>
    `label_replace(label_replace(${expr}, "program", "$1", "process", "([a-z]+)-.*"), "program", "kv$1", "process", "shardkv-([0-9]+)-.*")`,
}

export function withNames(board: Board): Board {
  const named = (panel: Panel): Panel => ({
    ...panel,
    queries: panel.queries.map(query => namedQuery(query, panel)),
  })
  return { ...board, rows: board.rows.map(row => ({ ...row, panels: row.panels.map(named) })) }
}

function namedQuery(query: Query, panel: Panel): Query {
  const expr = Object.entries(NAMINGS)
    .filter(([label]) => query.legend.includes(`{{${label}}}`) || panel.columns?.includes(label))
    .reduce((inner, [, naming]) => naming(inner, panel), query.expr)
  return { ...query, expr }
}

/** One series of value 1 per replica. One that has moved may be a target at two addresses. */
function firstOf(...sources: readonly string[]): string {
  return `topk by (${IDS}) (1, ${sources.join(` or on (${IDS}) `)})`
}

function groupNamed(expr: string, { from, to }: Readonly<Record<'from' | 'to', string>>): string {
  const numbered = `label_replace(${expr}, "${to}", "group $1", "${from}", "(.+)")`
  return `label_replace(${numbered}, "${to}", "shardmasters", "${from}", "0")`
}
