// Turns a board into the JSON that Grafana imports, with the foundation SDK's typed builders. The
// data source and the admin dashboard's URL are variables, so the JSON suits any installation.

import type * as common from '@grafana/grafana-foundation-sdk/common'
import * as sdk from '@grafana/grafana-foundation-sdk/dashboard'
import { DataqueryBuilder, PromQueryFormat } from '@grafana/grafana-foundation-sdk/prometheus'
import type { Board, Panel, Query, Row } from './board.ts'
import { panelBuilder } from './panel-builder.ts'

const WIDTH = 24
const ROW_HEIGHT = 1
const DATASOURCE: common.DataSourceRef = { type: 'prometheus', uid: `\${datasource}` }
/** The data source of grafana/provisioning. */
const PROVISIONED = { text: 'Shardglass', value: 'shardglass-prometheus' }
export const TAG = 'shardglass'

/** Builds the Grafana dashboard for a board. `address` is the base URL of the admin dashboard. */
export function dashboardOf(board: Board, address: string): sdk.Dashboard {
  const builder = new sdk.DashboardBuilder(board.title)
    .uid(`shardglass-${board.name}`)
    .description(board.description)
    .tags([TAG])
    .time({ from: 'now-1h', to: 'now' })
    .refresh('10s')
    .tooltip(sdk.DashboardCursorSync.Crosshair)
    .timezone('browser')
    .links(boardLinks())
    .variables(variables(address))
    .annotations(annotations())
  return withoutMenus({ ...builder.build(), panels: layOut(board) })
}

/** The SDK hides every link and annotation in a menu; this makes them visible. */
function withoutMenus(dashboard: sdk.Dashboard): sdk.Dashboard {
  // Match the value too, because legends also have a `placement`, which must stay.
  const isMenu = (key: string, value: unknown) => key === 'placement' && value === 'inControlsMenu'
  return JSON.parse(
    JSON.stringify(dashboard, (key, value) => (isMenu(key, value) ? undefined : value)),
  )
}

/** Lays out rows top to bottom and panels left to right, with ascending ids. */
function layOut(board: Board): (sdk.Panel | sdk.RowPanel)[] {
  const found: (sdk.Panel | sdk.RowPanel)[] = []
  let y = 0
  let id = 1
  for (const row of board.rows) {
    const at = { x: 0, y, w: WIDTH, h: ROW_HEIGHT }
    found.push(new sdk.RowBuilder(row.title).id(id++).gridPos(at).build())
    y += ROW_HEIGHT
    for (const { panel, position } of positionsOf(row, y)) {
      found.push(panelOf(panel, position, id++))
      y = Math.max(y, position.y + position.h)
    }
  }
  return found
}

type Positioned = { readonly panel: Panel; readonly position: sdk.GridPos }

function positionsOf(row: Row, top: number): readonly Positioned[] {
  const positions: Positioned[] = []
  let [x, y, tallest] = [0, top, 0]
  for (const panel of row.panels) {
    const h = panel.height ?? (panel.kind === 'number' ? 3 : 8)
    if (x + panel.width > WIDTH) [x, y, tallest] = [0, y + tallest, 0]
    positions.push({ panel, position: { x, y, w: panel.width, h } })
    x += panel.width
    tallest = Math.max(tallest, h)
  }
  return [...new Set(positions.map(({ position }) => position.y))].flatMap(lineY =>
    stretched(positions.filter(({ position }) => position.y === lineY)),
  )
}

/** Widens the panels of one line in proportion, so that the line has no gap. */
function stretched(line: readonly Positioned[]): readonly Positioned[] {
  const scale = WIDTH / line.reduce((sum, { panel }) => sum + panel.width, 0)
  return line.map(({ panel, position }) => {
    const x = Math.round(position.x * scale)
    const w = Math.round((position.x + position.w) * scale) - x
    return { panel, position: { ...position, x, w } }
  })
}

function panelOf(panel: Panel, position: sdk.GridPos, id: number): sdk.Panel {
  const isTable = panel.kind === 'table'
  return panelBuilder(panel)
    .id(id)
    .title(panel.title)
    .description(`**${panel.question}** ${panel.description}`)
    .datasource(DATASOURCE)
    .gridPos(position)
    .links(panelLinks(panel))
    .targets(panel.queries.map((query, index) => target(query, { index, panel, isTable })))
    .build()
}

function target(
  query: Query,
  { index, panel, isTable }: { index: number; panel: Panel; isTable: boolean },
): DataqueryBuilder {
  const builder = new DataqueryBuilder()
    .refId(String.fromCharCode(65 + index))
    .datasource(DATASOURCE)
    .expr(query.expr)
    .legendFormat(query.legend)
  if (query.hasExemplars) builder.exemplar(true)
  if (panel.kind === 'heat') builder.format(PromQueryFormat.Heatmap)
  if (isTable) return builder.format(PromQueryFormat.Table).instant()
  return panel.kind === 'number' ? builder.instant() : builder.range()
}

/** Links to the panel's page in the admin dashboard, and to its alerts in the runbook. */
function panelLinks(panel: Panel): sdk.DashboardLinkBuilder[] {
  const entries = (panel.alerts ?? []).map(alert => `/runbook#${alert.toLowerCase()}`)
  return [
    externalLink('Open in the admin dashboard', `\${pages}${withInterval(panel.page)}`),
    ...entries.map(path => externalLink(`Runbook: ${path.split('#')[1]}`, `\${pages}${path}`)),
  ]
}

/** Passes Grafana's time range on to pages that search traces. */
function withInterval(page: string): string {
  if (!page.startsWith('/traces')) return page
  const interval = `from=\${__from:date:iso}&to=\${__to:date:iso}`
  return `${page}${page.includes('?') ? '&' : '?'}${interval}`
}

function boardLinks(): sdk.DashboardLinkBuilder[] {
  const others = new sdk.DashboardLinkBuilder('Shardglass')
    .type(sdk.DashboardLinkType.Dashboards)
    .tags([TAG])
    .includeVars(true)
    .keepTime(true)
  const runbook = externalLink('Runbook', `\${pages}/runbook`)
  return [others, externalLink('Admin dashboard', `\${pages}/`), runbook]
}

function externalLink(title: string, url: string): sdk.DashboardLinkBuilder {
  return new sdk.DashboardLinkBuilder(title)
    .type(sdk.DashboardLinkType.Link)
    .url(url)
    .targetBlank(true)
}

function variables(address: string): Parameters<sdk.DashboardBuilder['variables']>[0] {
  const all = { text: 'All', value: '$__all' }
  const narrowed = (name: string, label: string, query: string): sdk.QueryVariableBuilder =>
    labelVariable(name, label, query).multi(true).includeAll(true).allValue('.*').current(all)
  const pages = new sdk.TextBoxVariableBuilder('pages')
    .label('Admin dashboard URL')
    .description('Base URL for links to the admin dashboard.')
    .defaultValue(address)
    .current({ text: address, value: address })
  return [
    new sdk.DatasourceVariableBuilder('datasource')
      .label('Prometheus')
      .type('prometheus')
      .current(PROVISIONED),
    labelVariable('cluster', 'Cluster', 'label_values(up{role=~"shardmaster|shardkv"}, cluster)'),
    narrowed('machine', 'Machine', NODES).regex(MACHINE_OF_NODE),
    narrowed('role', 'Role', 'label_values(up{cluster="$cluster"}, role)'),
    narrowed('group', 'Group', `label_values(${IN_ROLE}, group)`),
    narrowed('replica', 'Replica', `label_values(${IN_ROLE}, replica)`),
    pages,
  ]
}

/**
 * The source of the group and replica choices. `up` also exists for dead processes, so those can
 * still be selected.
 */
const IN_ROLE = 'up{cluster="$cluster", role=~"$role"}'

const NODES =
  'query_result(max by (instance, name) (last_over_time(shardglass_node_info{cluster="$cluster"}[$__range])))'
/** A machine is selected by its host, and shown by the name that its nodes carry, if they do. */
const MACHINE_OF_NODE =
  '/instance="(?<value>[^"]+?)(?::[0-9]+)?"(?:, ?name="(?:kv[0-9]+|shardmaster)-(?<text>[^"]+))?/'

function labelVariable(name: string, label: string, query: string): sdk.QueryVariableBuilder {
  return new sdk.QueryVariableBuilder(name)
    .label(label)
    .datasource(DATASOURCE)
    .query({ query, refId: `variable-${name}` })
    .definition(query)
    .refresh(sdk.VariableRefresh.OnTimeRangeChanged)
    .sort(sdk.VariableSort.NumericalAsc)
}

function annotations(): sdk.AnnotationQueryBuilder[] {
  return [
    annotation({
      name: 'Configurations',
      color: 'blue',
      expr: CONFIGURATION_CHANGES,
      text: 'A new configuration was decided: a group joined or left, or a shard was moved.',
    }),
    annotation({
      name: 'Leaders',
      color: 'orange',
      expr: LEADER_CHANGES,
      text: 'Group {{group}} has a new leader.',
    }),
  ]
}

/** Annotation queries: each has a result at the moments to mark on every panel. */
const CONFIGURATION_CHANGES =
  'changes(max(shardglass_master_config_number{cluster="$cluster"})[1m:10s]) > 0'
const LEADER_CHANGES =
  'max by (group) (increase(shardglass_paxos_leader_changes_total{cluster="$cluster"}[1m])) > 0'

function annotation(fields: {
  readonly name: string
  readonly color: string
  readonly expr: string
  readonly text: string
}): sdk.AnnotationQueryBuilder {
  return new sdk.AnnotationQueryBuilder()
    .name(fields.name)
    .datasource(DATASOURCE)
    .enable(true)
    .iconColor(fields.color)
    .expr(fields.expr)
    .step('10s')
    .titleFormat(fields.name)
    .textFormat(fields.text)
}
